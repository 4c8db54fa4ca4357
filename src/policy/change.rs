//! Authorizes a change of the live configuration, or a proposal for one: writers, then signatures, then approval.

use ecconfigd_base::glob;
use ecconfigd_git::commit_signature::CommitSignature;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{ActiveSettings, SETTINGS_NAME, Settings};

use crate::approval::{self, ChangeProposal};
use crate::{PolicyRejection, signatures, writers};

/// Where the commits of a change come from.
#[derive(Clone, Copy, Debug)]
pub enum ChangeSource<'a> {
    /// The account has pushed them.
    Push,
    /// The server has created them for the account. They need no signature, unless they could change the rules.
    Server,
    /// They are those of a proposal that has its approvals.
    Approved(&'a ChangeProposal),
}

/// A request to move `boot` or the branch of a proposal.
#[derive(Clone, Copy, Debug)]
pub struct ConfigChange<'a> {
    /// The name of the subcluster.
    pub subcluster: &'a str,
    /// The account that sends the request.
    pub account: &'a str,
    /// Where the commits come from.
    pub source: ChangeSource<'a>,
    /// Whether the branch is that of a proposal, so that nothing goes live yet.
    pub is_proposal: bool,
    /// The new value of the branch.
    pub commit: Id,
}

impl ConfigChange<'_> {
    /// Whether the files of every new commit count, and not only the net change. A commit whose change a later one
    /// undoes is still a revision, at which a node could be held.
    pub fn counts_every_commit(&self, active: &ActiveSettings) -> bool {
        matches!(self.source, ChangeSource::Push)
            && !self.is_proposal
            && (active.is_locked()
                || is_restricted(&active.settings, self.subcluster, self.account))
    }

    /// The commit that must be signed, together with its ancestors that are not live yet.
    pub fn signed_commit(&self, settings: &Settings) -> Option<Id> {
        match self.source {
            _ if !settings.cluster.requires_signatures => None,
            ChangeSource::Server if self.subcluster != GLOBAL => None,
            ChangeSource::Push | ChangeSource::Server => Some(self.commit),
            ChangeSource::Approved(proposal) => Some(proposal.commit),
        }
    }

    /// Authorizes the change. `paths` are the files that [count](Self::counts_every_commit), and `signed` the commits
    /// that [must be signed](Self::signed_commit).
    ///
    /// # Errors
    /// The first rule that the change violates.
    pub fn authorize(
        &self,
        active: &ActiveSettings,
        paths: &[String],
        signed: impl IntoIterator<Item = (Id, CommitSignature)>,
    ) -> Result<(), PolicyRejection> {
        let is_of_settings = |path: &String| path.split('/').next() == Some(SETTINGS_NAME);
        if self.subcluster != GLOBAL || !paths.iter().all(is_of_settings) {
            check_unlocked(active)?;
        }
        let settings = &active.settings;
        let check_writer =
            |account: &str| writers::check(settings, self.subcluster, account, paths);
        match self.source {
            // The rules may be newer than the proposal.
            ChangeSource::Approved(proposal) => {
                proposal.proposed_by.iter().try_for_each(|it| check_writer(it))?
            }
            ChangeSource::Push | ChangeSource::Server => check_writer(self.account)?,
        }
        for (commit, signature) in signed {
            signatures::check(settings, commit, &signature)?;
        }
        approval::check(settings, self, paths)
    }
}

/// Authorizes an administrator to delete a subcluster. Its nodes would follow whatever is copied to its name later.
///
/// # Errors
/// If any rule can protect a file of the subcluster from this account.
pub fn authorize_deletion(
    active: &ActiveSettings,
    subcluster: &str,
    account: &str,
) -> Result<(), PolicyRejection> {
    check_unlocked(active)?;
    let settings = &active.settings;
    match settings.cluster.requires_signatures || is_restricted(settings, subcluster, account) {
        true => Err(PolicyRejection::ProtectedSubcluster { subcluster: subcluster.to_owned() }),
        false => Ok(()),
    }
}

fn check_unlocked(active: &ActiveSettings) -> Result<(), PolicyRejection> {
    let problem = active.problem.as_ref().filter(|_| active.is_locked());
    problem.map_or(Ok(()), |problem| Err(PolicyRejection::SettingsLocked(problem.clone())))
}

/// Whether the subcluster can have a file that this account may not change alone.
fn is_restricted(settings: &Settings, subcluster: &str, account: &str) -> bool {
    writers::restrict(settings, subcluster, account) || approval::protects(settings, subcluster)
}

/// Whether the pattern of a rule matches a path of the repository. People write paths as a working copy has them, or
/// with the subcluster in front. Both count, so that no rule is without effect because of that.
pub(crate) fn rule_matches(
    covers: fn(&str, &str) -> bool,
    pattern: &str,
    subcluster: &str,
    path: &str,
) -> bool {
    // A link in the place of a directory determines all files below it.
    let is_above = |path: &str| {
        let pattern = glob::normalize(pattern);
        pattern.strip_prefix(path).is_some_and(|rest| rest.starts_with('/'))
    };
    let matches = |path: &str| covers(pattern, path) || is_above(path);
    matches(&format!("{subcluster}/{path}")) || subcluster != GLOBAL && matches(path)
}

/// False only if the pattern matches no file of the subcluster.
pub(crate) fn can_match(pattern: &str, subcluster: &str) -> bool {
    subcluster == GLOBAL || pattern.split('/').next() != Some(GLOBAL)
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
        };
        let paths: Vec<String> = paths.iter().map(|path| path.to_string()).collect();
        change.authorize(&active(text), &paths, [])
    }

    #[test]
    fn without_valid_settings_only_their_repair_is_authorized() {
        let text = "approval { }\nmistake {";
        let is_locked = |subcluster, paths: &[&str]| {
            let result = authorize(text, ChangeSource::Push, subcluster, paths);
            matches!(result, Err(PolicyRejection::SettingsLocked(_)))
        };
        assert!(is_locked("west", &["a.conf"]) && is_locked("west", &["ecconfigd.conf"]));
        assert!(is_locked(GLOBAL, &["ecconfigd.conf", "mbus.conf"]));
        let repair = ["ecconfigd.conf", "ecconfigd.conf/a"];
        assert_eq!(authorize(text, ChangeSource::Push, GLOBAL, &repair), Ok(()));
        assert!(authorize_deletion(&active(text), "west", "admin").is_err());
    }

    #[test]
    fn a_repair_of_the_settings_cannot_hide_other_changes_in_earlier_commits() {
        let change = ConfigChange {
            subcluster: GLOBAL,
            account: "admin",
            source: ChangeSource::Push,
            is_proposal: false,
            commit: Id::ZERO,
        };
        assert!(change.counts_every_commit(&active("mistake {")));
        assert!(!change.counts_every_commit(&active("")));
    }

    #[test]
    fn a_proposal_needs_its_approvals_and_proposers_who_are_still_writers() {
        let proposal = ChangeProposal {
            name: "a".into(),
            commit: Id::ZERO,
            proposed_by: vec!["postmaster".into()],
            approved_by: vec!["admin".into()],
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
    }
}
