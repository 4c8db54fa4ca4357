//! Who has to accept the new files of an update before they count: the check, and then the mail server.

use super::Error;
use super::confirmation::Confirmation;
use super::session::Session;
use super::tree_check::TreeCheck;
use super::working_copy::{Judges, TreeJudge, WorkingCopy};

/// The judges of this node.
pub struct Acceptance<'a> {
    check: Option<TreeCheck<'a>>,
    confirmation: Option<Confirmation<'a>>,
}

impl<'a> Acceptance<'a> {
    /// Finds out who can judge the next update. `has_reloaded` tells whether the mail server reloads after an update,
    /// and has done so after the last one. If not, it is not asked.
    ///
    /// # Errors
    /// If the settings of the node are invalid or cannot be read.
    pub fn prepare(
        session: &'a Session,
        working_copy: &WorkingCopy,
        has_reloaded: bool,
    ) -> Result<Self, Error> {
        let check = TreeCheck::of(session, working_copy)?;
        let confirmation = match has_reloaded {
            true => Confirmation::prepare(session, working_copy)?,
            false => None,
        };
        Ok(Self { check, confirmation })
    }

    /// Does an update with these judges.
    pub fn judging<T>(&self, update: impl FnOnce(Judges<'_>) -> T) -> T {
        let mut live: Vec<&dyn TreeJudge> = Vec::new();
        let mut hidden: Option<&dyn TreeJudge> = None;
        match &self.check {
            Some(check) if check.is_live() => live.push(check),
            Some(check) => hidden = Some(check),
            None => {}
        }
        if let Some(confirmation) = &self.confirmation {
            live.push(confirmation);
        }
        update(Judges { hidden, live: &live })
    }

    /// Whether the mail server is asked about the new files.
    pub fn asks_mail_server(&self) -> bool {
        self.confirmation.is_some()
    }

    /// Whether the mail server has reloaded the new files and is healthy.
    pub fn is_confirmed(&self) -> bool {
        self.confirmation.as_ref().is_some_and(Confirmation::is_confirmed)
    }
}
