//! A log entry and its result. `tests/formats` pins both.

use std::collections::BTreeMap;

use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, InlinePack};
use ecconfigd_state::{Command, Rejection, SubclusterChange};
use serde::{Deserialize, Serialize};

use super::pending::NO_TICKET;
use crate::Error;

/// A command, with the data that members need to apply it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) command: Command,
    /// The command's small packs, by name. A large pack is sent to the members ahead of the entry.
    pub(crate) packs: BTreeMap<String, InlinePack>,
    /// Identifies the request that waits for the result on the submitting member (`pending`).
    pub(crate) ticket: u64,
}

impl Proposal {
    pub(crate) fn new(command: Command) -> Self {
        Self { command, packs: BTreeMap::new(), ticket: NO_TICKET }
    }

    /// The inline pack for one of the command's changes, if any.
    pub(crate) fn inline_pack(&self, change: &SubclusterChange) -> Option<&InlinePack> {
        self.packs.get(change.pack()?)
    }

    /// The packs that the command refers to but the entry does not contain.
    pub(crate) fn large_packs(&self) -> impl Iterator<Item = &str> {
        let referenced =
            self.command.subcluster_changes().iter().filter_map(SubclusterChange::pack);
        referenced.filter(|pack| !self.packs.contains_key(*pack))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum CommandResult {
    /// One element per subcluster change.
    Applied(Vec<Applied>),
    Rejected(Rejection),
    /// The only member failed to apply the command. A waiting request receives the cause (`pending`).
    Failed,
}

impl CommandResult {
    pub(crate) fn into_result(self) -> Result<Vec<Applied>, Error> {
        match self {
            Self::Applied(applied) => Ok(applied),
            Self::Rejected(rejection) => Err(rejection.into()),
            Self::Failed => Err(Error::Repository(repository::Error::Corrupt(
                "cannot write the change to the repository; see the server's log".into(),
            ))),
        }
    }
}
