//! Decides whether a change needs approval.

use std::cmp::Reverse;

use ecconfigd_git::protocol::Id;
pub use ecconfigd_git::refs::PROPOSALS;
use ecconfigd_settings::{RulePattern, SETTINGS_FILE, Settings};

use crate::tokens::TokenLimits;
use crate::{ChangeSource, ConfigChange, PolicyRejection};

/// These files define the rules and the cluster membership, so write access to one implies access to everything.
const CRITICAL_FILES: [&str; 3] = [SETTINGS_FILE, "global/msgc_server.conf", "global/mbus.conf"];

/// Rejects a change that would go live with fewer approvals than one of its files needs.
pub(crate) fn check(
    settings: &Settings,
    change: &ConfigChange<'_>,
    paths: &[String],
) -> Result<(), PolicyRejection> {
    if change.is_proposal {
        return Ok(());
    }
    let approvals = match change.source {
        ChangeSource::Approved(proposal) => {
            proposal.approved_by.len().saturating_sub(proposal.extra_approvals)
        }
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
    deciding_rule(settings, subcluster, path).map_or(0, |rule| rule.required as usize)
}

/// The strictest rule that protects the file, if any does.
pub(crate) fn deciding_rule<'a>(
    settings: &'a Settings,
    subcluster: &str,
    path: &str,
) -> Option<ApprovalRule<'a>> {
    let matching =
        rules(settings, subcluster).filter(|rule| rule.pattern.restricts(subcluster, path));
    // Of equally strict rules, this reports the first. `max_by_key` would report the last.
    matching.min_by_key(|rule| Reverse(rule.required))
}

/// How many approvals a protected file needs besides those of its rule. `token` is the one that has submitted the
/// change, if any has. Any approver may have run a program, and would then approve their own change.
pub fn extra_approvals(token: Option<TokenLimits<'_>>) -> usize {
    let is_program = token.is_some_and(|token| !token.is_login);
    if is_program { 1 } else { 0 }
}

/// The number of approvals that a proposal or a scheduled change requires, if its strictest rule requires `by_rules`.
/// `extra` is [`ChangeProposal::extra_approvals`]. A proposal needs one even if no file is protected.
pub fn required_for_proposal(by_rules: usize, extra: usize, is_scheduled: bool) -> usize {
    match by_rules {
        0 if is_scheduled => 0,
        0 => 1,
        _ => by_rules + extra,
    }
}

/// Whether any path in the subcluster could require approval.
pub(crate) fn protects(settings: &Settings, subcluster: &str) -> bool {
    rules(settings, subcluster).any(|rule| rule.pattern.can_restrict(subcluster))
}

/// A protected pattern.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ApprovalRule<'a> {
    /// The name of the stanza that sets `required`.
    pub stanza: Option<&'a str>,
    pub pattern: RulePattern<'a>,
    pub required: u32,
}

/// The patterns of the subcluster's stanza, followed by [`CRITICAL_FILES`].
fn rules<'a>(
    settings: &'a Settings,
    subcluster: &str,
) -> impl Iterator<Item = ApprovalRule<'a>> + use<'a> {
    let rule = |stanza, text, required| ApprovalRule {
        stanza,
        pattern: RulePattern::unqualified(text),
        required,
    };
    let own =
        settings.approval.explicit_for(subcluster).into_iter().flat_map(move |(name, stanza)| {
            // A stanza without paths protects every file.
            let all_files = stanza.paths.is_empty().then_some("*");
            let patterns = stanza.paths.iter().map(String::as_str).chain(all_files);
            patterns.map(move |pattern| rule(name, pattern, stanza.required))
        });

    // With fewer approvals for these files, the strictest rule could be removed more easily than it is met.
    let strictest = settings.approval.stanzas().max_by_key(|(_, stanza)| stanza.required);
    let critical = strictest.into_iter().flat_map(move |(name, stanza)| {
        CRITICAL_FILES.map(|file| rule(name, file, stanza.required))
    });
    own.chain(critical).filter(|rule| rule.required > 0)
}

/// A change to one subcluster that awaits approval: a proposal, or one half of a joint proposal.
#[derive(Clone, Debug)]
pub struct ChangeProposal {
    /// The branch name, without the [`PROPOSALS`] prefix.
    pub name: String,
    /// The tip of the branch.
    pub commit: Id,
    /// The accounts that pushed to the branch. Empty if there is no record of who pushed the tip.
    pub proposed_by: Vec<String>,
    /// The accounts whose approvals [count](crate::proposal::ProposalFacts::tally).
    pub approved_by: Vec<String>,
    /// How many approvals a protected file needs [besides](extra_approvals) those of its rule.
    pub extra_approvals: usize,
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
    fn named_stanza_inherits_the_number_but_not_the_paths() {
        let settings = r#"approval { required = 2  paths = ( "*/relay.conf" ) }
            approval "bank" { }
            approval "west" { paths = ( "lists" ) }"#;
        assert_eq!(
            ["bank", "west", "east"].map(|name| approvals(settings, name, "a.conf")),
            [2, 0, 0]
        );
        assert_eq!(approvals(settings, "west", "lists/a"), 2);
    }

    #[test]
    fn settings_and_membership_files_require_the_most_approvals() {
        let settings = "approval \"west\" { required = 2 }\napproval \"global\" { required = 0 }";
        let files = ["ecconfigd.conf", "msgc_server.conf", "mbus.conf", "a.conf"];
        assert_eq!(files.map(|file| approvals(settings, "global", file)), [2, 2, 2, 0]);
        assert_eq!(approvals(settings, "east", "ecconfigd.conf"), 0);
        assert_eq!(approvals("", "global", "ecconfigd.conf"), 0);
    }

    #[test]
    fn program_needs_one_more_approval() {
        let program = TokenLimits {
            account: "ci",
            name: "deploy",
            is_login: false,
            permissions: &BTreeSet::new(),
            creator: None,
        };
        assert_eq!(extra_approvals(Some(program)), 1);
        assert_eq!(extra_approvals(Some(TokenLimits { is_login: true, ..program })), 0);
        assert_eq!(extra_approvals(None), 0);
    }
}
