//! Authorizes a change to the live configuration, or a proposal: first writers, then approval.

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{ActiveSettings, SETTINGS_NAME, Settings};

use crate::approval::{self, ChangeProposal};
use crate::{PolicyRejection, writers};

/// Where the commits of a change come from.
#[derive(Clone, Copy, Debug)]
pub enum ChangeSource<'a> {
    /// Pushed by the account.
    Push,
    /// Created by the server on the account's behalf.
    Server,
    /// Taken from an approved proposal.
    Approved(&'a ChangeProposal),
}

/// A request to update `boot` or a proposal branch.
#[derive(Clone, Copy, Debug)]
pub struct ConfigChange<'a> {
    /// The name of the subcluster.
    pub subcluster: &'a str,
    /// The requesting account.
    pub account: &'a str,
    /// Where the commits come from.
    pub source: ChangeSource<'a>,
    /// Whether the target is a proposal branch, in which case nothing goes live yet.
    pub is_proposal: bool,
    /// The new tip of the branch.
    pub commit: Id,
    /// The administrators of `global`, to some of whom the `writers` stanzas leave the settings file. Without any, only
    /// the stanzas that match the file protect it.
    pub administrators: &'a [String],
}

impl ConfigChange<'_> {
    /// Whether to authorize every new commit instead of only the net change. A commit that a later one reverts is
    /// still a revision, and a node could be held at it.
    pub fn authorizes_each_commit(&self, active: &ActiveSettings) -> bool {
        matches!(self.source, ChangeSource::Push)
            && !self.is_proposal
            && (active.is_locked()
                || is_restricted(&active.settings, self.subcluster, self.account))
    }

    /// Ensures that only authorized commits become revisions. `appended` is the number of commits on the first-parent
    /// path from the new tip to the current revision, or `None` if that path does not lead there.
    ///
    /// # Errors
    /// If revisions would be renumbered, which can turn any commit of a merged branch into a revision. Also if a change
    /// that is authorized only as a whole would add several revisions.
    pub fn authorize_revisions(&self, appended: Option<usize>) -> Result<(), PolicyRejection> {
        match (appended, self.source) {
            (None, _) => Err(PolicyRejection::Renumbers),
            (Some(0 | 1), _) | (_, ChangeSource::Push) => Ok(()),
            (Some(count), _) => Err(PolicyRejection::SeveralRevisions { count }),
        }
    }

    /// Authorizes the change. `paths` are the [changed files](Self::authorizes_each_commit).
    ///
    /// # Errors
    /// The first rule that the change violates.
    pub fn authorize(
        &self,
        active: &ActiveSettings,
        paths: &[String],
    ) -> Result<(), PolicyRejection> {
        // The rules name files, so they would let anybody add commits without any, which every node stores forever.
        if paths.is_empty() && self.authorizes_each_commit(active) {
            return Err(PolicyRejection::ChangesNoFile);
        }

        let is_settings_path = |path: &String| path.split('/').next() == Some(SETTINGS_NAME);
        // Locked settings must not block the commit that repairs them.
        let changes_only_settings = self.subcluster == GLOBAL && paths.iter().all(is_settings_path);
        if !changes_only_settings {
            check_unlocked(active)?;
        }

        let settings = &active.settings;
        let changes_settings = self.subcluster == GLOBAL && paths.iter().any(is_settings_path);
        let check_writer = |account: &str| {
            writers::check(settings, self.subcluster, account, paths)?;
            if changes_settings {
                writers::check_settings(settings, self.administrators, account)?;
            }
            Ok(())
        };
        match self.source {
            // The rules may be newer than the proposal.
            ChangeSource::Approved(proposal) => {
                for proposer in &proposal.proposed_by {
                    check_writer(proposer)?;
                }
            }
            ChangeSource::Push | ChangeSource::Server => check_writer(self.account)?,
        }

        approval::check(settings, self, paths)
    }
}

/// Whether both settings authorize the same changes.
pub fn have_same_rules(first: &ActiveSettings, second: &ActiveSettings) -> bool {
    let left = &first.settings;
    let right = &second.settings;
    first.is_locked() == second.is_locked()
        && left.cluster.allows_shared_password == right.cluster.allows_shared_password
        && left.cluster.keys_access_all_subclusters == right.cluster.keys_access_all_subclusters
        && left.approval == right.approval
        && left.writers == right.writers
}

/// Whether any rule could keep this account's password from changing a file in the subcluster.
pub(crate) fn is_protected(active: &ActiveSettings, subcluster: &str, account: &str) -> bool {
    active.is_locked() || is_restricted(&active.settings, subcluster, account)
}

pub(crate) fn check_unlocked(active: &ActiveSettings) -> Result<(), PolicyRejection> {
    match &active.problem {
        Some(problem) if active.is_locked() => {
            Err(PolicyRejection::SettingsLocked(problem.clone()))
        }
        _ => Ok(()),
    }
}

/// Whether a `writers` or `approval` rule could restrict this account anywhere in the subcluster.
fn is_restricted(settings: &Settings, subcluster: &str, account: &str) -> bool {
    writers::can_deny(settings, subcluster, account) || approval::protects(settings, subcluster)
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::file_history::CommittedFile;

    use super::*;

    fn active(text: &str) -> ActiveSettings {
        let version = Ok::<_, ()>((Id::ZERO, CommittedFile::Content(text.into())));
        ActiveSettings::select([version].into_iter()).unwrap()
    }

    fn authorize(
        text: &str,
        source: ChangeSource<'_>,
        subcluster: &str,
        paths: &[&str],
    ) -> Result<(), PolicyRejection> {
        let change = ConfigChange {
            subcluster,
            account: "admin",
            source,
            is_proposal: false,
            commit: Id::ZERO,
            administrators: &[],
        };
        let paths: Vec<String> = paths.iter().map(|path| path.to_string()).collect();
        change.authorize(&active(text), &paths)
    }

    #[test]
    fn invalid_settings_block_everything_except_their_repair() {
        let text = "approval { }\ninvalid {";
        let is_locked = |subcluster, paths: &[&str]| {
            let result = authorize(text, ChangeSource::Push, subcluster, paths);
            matches!(result, Err(PolicyRejection::SettingsLocked(_)))
        };
        assert!(is_locked("west", &["a.conf"]) && is_locked("west", &["ecconfigd.conf"]));
        assert!(is_locked(GLOBAL, &["ecconfigd.conf", "mbus.conf"]));
        let repair = ["ecconfigd.conf", "ecconfigd.conf/a"];
        assert_eq!(authorize(text, ChangeSource::Push, GLOBAL, &repair), Ok(()));
        assert!(crate::authorize_deletion(&active(text), "west", "admin").is_err());
    }

    #[test]
    fn settings_repair_cannot_hide_changes_in_earlier_commits() {
        let change = ConfigChange {
            subcluster: GLOBAL,
            account: "admin",
            source: ChangeSource::Push,
            is_proposal: false,
            commit: Id::ZERO,
            administrators: &[],
        };
        assert!(change.authorizes_each_commit(&active("invalid {")));
        assert!(!change.authorizes_each_commit(&active("")));
    }

    #[test]
    fn rules_cannot_be_avoided_by_changing_no_file() {
        let push = |settings| authorize(settings, ChangeSource::Push, "west", &[]);
        assert_eq!(push("approval { required = 1 }"), Err(PolicyRejection::ChangesNoFile));
        assert_eq!(push(""), Ok(()));
    }

    #[test]
    fn revisions_are_only_appended() {
        let push = ConfigChange {
            subcluster: "west",
            account: "admin",
            source: ChangeSource::Push,
            is_proposal: false,
            commit: Id::ZERO,
            administrators: &[],
        };
        assert_eq!(push.authorize_revisions(None), Err(PolicyRejection::Renumbers));
        assert_eq!(push.authorize_revisions(Some(2)), Ok(()));
        let whole = ConfigChange { source: ChangeSource::Server, ..push };
        assert!(whole.authorize_revisions(Some(1)).is_ok());
        assert!(whole.authorize_revisions(Some(2)).is_err());
    }

    #[test]
    fn proposal_requires_approvals_and_authorized_proposers() {
        let proposal = ChangeProposal {
            name: "a".into(),
            commit: Id::ZERO,
            proposed_by: vec!["postmaster".into()],
            approved_by: vec!["admin".into()],
            extra_approvals: 0,
        };
        let approve =
            |text| authorize(text, ChangeSource::Approved(&proposal), "west", &["a.conf"]);
        assert_eq!(approve("approval { } writers \"*\" { accounts = ( postmaster ) }"), Ok(()));
        assert!(matches!(
            approve("approval { required = 2 }"),
            Err(PolicyRejection::NeedsApproval { .. })
        ));
        let rejection = approve("writers \"*\" { accounts = ( admin ) }");
        assert!(matches!(rejection, Err(PolicyRejection::NotAWriter { .. })));
        let of_program = ChangeProposal { extra_approvals: 1, ..proposal.clone() };
        let approve =
            |text| authorize(text, ChangeSource::Approved(&of_program), "west", &["a.conf"]);
        assert!(approve("approval { }").is_err() && approve("").is_ok());
    }
}
