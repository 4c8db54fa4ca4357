//! Decides whether a change needs approval, and who may give it.

use ecconfigd_base::glob;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_settings::{SETTINGS_FILE, Settings};

use crate::change::{can_match, rule_matches};
use crate::{ChangeSource, ConfigChange, PolicyRejection};

/// The prefix of the branches that hold proposals.
pub const PROPOSALS: &str = "refs/heads/proposals/";

/// These files define the rules and the cluster membership, so write access to one implies access to everything.
const CRITICAL_FILES: [&str; 3] = [SETTINGS_FILE, "global/msgc_server.conf", "global/mbus.conf"];

/// Rejects a change that would go live with fewer approvals than one of its files needs.
pub(crate) fn check(
    settings: &Settings,
    change: &ConfigChange<'_>,
    paths: &[String],
) -> Result<(), PolicyRejection> {
    let approvals = match change.source {
        _ if change.is_proposal => return Ok(()),
        ChangeSource::Approved(proposal) => proposal.approved_by.len(),
        ChangeSource::Push | ChangeSource::Server => 0,
    };
    match paths.iter().find(|path| required(settings, change.subcluster, path) > approvals) {
        None => Ok(()),
        Some(path) => Err(PolicyRejection::NeedsApproval {
            path: path.clone(),
            pushed: matches!(change.source, ChangeSource::Push).then_some(change.commit),
        }),
    }
}

/// The number of approvals from other administrators that a change to `path` requires.
pub fn required(settings: &Settings, subcluster: &str, path: &str) -> usize {
    let matching = rules(settings, subcluster)
        .filter(|(pattern, _)| rule_matches(glob::covers, pattern, subcluster, path));
    matching.map(|(_, required)| required as usize).max().unwrap_or_default()
}

/// The number of approvals that a proposal requires: at least one, even if no file is protected.
pub fn required_for_proposal(settings: &Settings, subcluster: &str, paths: &[String]) -> usize {
    paths.iter().map(|path| required(settings, subcluster, path)).fold(1, usize::max)
}

/// Whether any path in the subcluster could require approval.
pub(crate) fn protects(settings: &Settings, subcluster: &str) -> bool {
    rules(settings, subcluster).any(|(pattern, _)| can_match(pattern, subcluster))
}

/// The protected patterns, each with the approvals that it requires.
fn rules<'a>(
    settings: &'a Settings,
    subcluster: &str,
) -> impl Iterator<Item = (&'a str, u32)> + use<'a> {
    let own = settings.approval.explicit_for(subcluster).into_iter().flat_map(|stanza| {
        let patterns =
            stanza.paths.iter().map(String::as_str).chain(stanza.paths.is_empty().then_some("*"));
        patterns.map(|pattern| (pattern, stanza.required))
    });
    let strictest =
        settings.approval.explicit().map(|stanza| stanza.required).max().unwrap_or_default();
    own.chain(CRITICAL_FILES.map(|file| (file, strictest))).filter(|(_, required)| *required > 0)
}

/// A change that awaits approval.
#[derive(Clone, Debug)]
pub struct ChangeProposal {
    /// The branch name, without the [`PROPOSALS`] prefix.
    pub name: String,
    /// The tip of the branch.
    pub commit: Id,
    /// The accounts that pushed to the branch. Empty if there is no record of who pushed the tip.
    pub proposed_by: Vec<String>,
    /// The accounts that approved the tip, excluding the proposers.
    pub approved_by: Vec<String>,
}

impl ChangeProposal {
    /// Authorizes an administrator to approve the commit `reviewed`. `author` is the author of the tip, and `files` is
    /// the number of files that the proposal changes.
    ///
    /// # Errors
    /// If the proposal is the account's own, has changed since the review, has no known proposer, or is empty.
    pub fn authorize_approval(
        &self,
        account: &str,
        reviewed: Id,
        author: &str,
        files: usize,
    ) -> Result<(), PolicyRejection> {
        let proposal = self.name.clone();
        if self.commit != reviewed {
            Err(PolicyRejection::ProposalMoved { proposal })
        } else if self.proposed_by.is_empty() {
            Err(PolicyRejection::UnknownProposer { proposal })
        } else if self.proposed_by.iter().any(|proposer| proposer == account)
            || author.eq_ignore_ascii_case(account)
        {
            Err(PolicyRejection::OwnProposal { proposal, account: account.to_owned() })
        } else if files == 0 {
            Err(PolicyRejection::EmptyProposal { proposal })
        } else {
            Ok(())
        }
    }

    /// The command that deletes the branch, provided that its tip has not moved.
    pub fn deletion(&self) -> RefCommand {
        RefCommand { name: format!("{PROPOSALS}{}", self.name), old: self.commit, new: Id::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn approvals(settings: &str, subcluster: &str, path: &str) -> usize {
        required(&Settings::parse(settings.as_bytes()).unwrap(), subcluster, path)
    }

    #[test]
    fn equivalent_patterns_protect_the_same_path() {
        for pattern in [
            "west",
            "west/",
            "west/*",
            "default/*.conf",
            "west/default",
            "./default",
            "*",
            "*/[a-c].con?",
        ] {
            let settings = format!("approval {{ paths = ( \"{pattern}\" ) }}");
            assert_eq!(approvals(&settings, "west", "default/a.conf"), 1, "{pattern}");
        }
        assert_eq!(approvals("approval { paths = ( \"wes\" \"global/*\" ) }", "west", "a.conf"), 0);
        assert_eq!(approvals("approval { paths = ( \"a/lua/*\" ) }", "west", "a/lua"), 1);
        assert_eq!(approvals("approval { paths = ( \"a[1]/*\" ) }", "west", "a[1]/b"), 1);
        assert_eq!(approvals("approval { }", "west", "a.conf"), 1);
    }

    #[test]
    fn settings_and_membership_files_require_the_most_approvals() {
        let settings = "approval \"west\" { required = 2 }\napproval \"global\" { required = 0 }";
        let files = ["ecconfigd.conf", "msgc_server.conf", "mbus.conf", "a.conf"];
        assert_eq!(files.map(|file| approvals(settings, "global", file)), [2, 2, 2, 0]);
        assert_eq!(approvals(settings, "east", "ecconfigd.conf"), 0);
        assert_eq!(approvals("", "global", "ecconfigd.conf"), 0);
    }
}
