//! A log entry and its result. `tests/formats` pins both.

use std::collections::BTreeMap;

use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, InlinePack};
use ecconfigd_state::{
    AuditEvent, Authority, ChangeOptions, ChangeTransition, ClusterTime, LogRequest, Rejection,
    RequestId, SubclusterChange,
};
use serde::{Deserialize, Serialize};

use crate::Error;

/// What a use case supplies with a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// Who sent the request, and what authorized it.
    pub authority: Authority,
    /// Audit events that do not follow from the command. See [`ecconfigd_state::describe`].
    pub intent: Vec<AuditEvent>,
    /// Set if the request was received by another member, or has been submitted before.
    pub id: Option<RequestId>,
    /// What the author has asked for, if the command moves `boot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub options: Option<Box<ChangeOptions>>,
    /// What happens to the proposals and scheduled changes whose branches the command moves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transitions: Vec<ChangeTransition>,
}

impl From<Authority> for Submission {
    fn from(authority: Authority) -> Self {
        Self { authority, intent: Vec::new(), id: None, options: None, transitions: Vec::new() }
    }
}

impl Submission {
    /// For what no user has requested.
    pub fn by_server() -> Self {
        Authority::server().into()
    }

    /// Adds an event to the intent.
    pub fn with(mut self, event: AuditEvent) -> Self {
        self.intent.push(event);
        self
    }
}

/// A request, with the data that members need to apply it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) request: LogRequest,
    /// The command's small packs, by name. A large pack is sent to the members ahead of the entry.
    pub(crate) packs: BTreeMap<String, InlinePack>,
    /// When the leader appended the entry; the default until then.
    pub(crate) time: ClusterTime,
}

/// For openraft's diagnostics. It omits the command, which may contain password hashes.
impl std::fmt::Display for Proposal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "request {}", self.request.id.nonce)
    }
}

impl Proposal {
    pub(crate) fn new(request: LogRequest) -> Self {
        Self { request, packs: BTreeMap::new(), time: ClusterTime::default() }
    }

    /// The inline pack for one of the command's changes, if any.
    pub(crate) fn inline_pack(&self, change: &SubclusterChange) -> Option<&InlinePack> {
        self.packs.get(change.pack()?)
    }

    /// The packs that the command refers to but the entry does not contain.
    pub(crate) fn large_packs(&self) -> impl Iterator<Item = &str> {
        let referenced =
            self.request.command.subcluster_changes().iter().filter_map(SubclusterChange::pack);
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
