//! Compares the `writers` and `approval` rules with the cluster: its subclusters, files and accounts.

use std::collections::{HashMap, HashSet};
use std::fmt;

use ecconfigd_api::Release;
use ecconfigd_base::time::time_zone;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::config::{Code, Diagnostic};
use ecconfigd_repository::Error;
use ecconfigd_settings::{RuleSurvey, SETTINGS_FILE, Settings};
use ecconfigd_validation::{FileDiagnostic, Files};

use super::AnalysisCache;
use super::site_files::{RevisionTree, SiteFiles};
use crate::secrets::SubclusterKeys;

/// What the rules and the validation depend on outside the repositories.
pub trait ClusterFacts: Sync {
    /// The sorted names of the nodes that have a key for this subcluster.
    fn registered_nodes(&self, subcluster: &str) -> Vec<String>;

    /// The profiles that the nodes of this subcluster have reported with their keys, by name. `None` for a node without
    /// a mail server. Blocks while it asks the other members.
    fn reported_profiles(&self, subcluster: &str) -> HashMap<String, Option<NodeProfile>>;

    /// The keys for the secrets of a subcluster. It does not wait for those that this server lacks.
    fn secret_keys(&self, subcluster: &str) -> SubclusterKeys;

    /// The release that all nodes of a subcluster are assigned. For `global`, its revision that is stable everywhere.
    fn released(&self, subcluster: &str) -> Option<Release>;

    /// Whether a revision is known to have been stable together with the files that the other repository has now, unless
    /// `other_half` names that one. A revision of `global` has to have been so in every subcluster. Blocks.
    fn was_stable(&self, subcluster: &str, commit: Id, other_half: Option<&str>) -> bool;

    /// See [`ecconfigd_state::State::has_safe_defaults`].
    fn has_safe_defaults(&self) -> bool;

    /// See [`ecconfigd_policy::ConfigChange::administrators`]. Empty until the cluster format is raised.
    fn settings_administrators(&self) -> Vec<String>;

    /// Whether an administrator has this account name.
    fn has_administrator(&self, account: &str) -> bool;

    /// See [`ecconfigd_state::State::rules_generation`]. Read it before the settings, so that they are not older.
    fn rules_generation(&self) -> u64;
}

impl fmt::Debug for dyn ClusterFacts + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterFacts")
    }
}

/// The problems that the cluster has with the `changed` settings and did not have `before`.
pub(super) fn problems_in(
    cluster: &dyn ClusterFacts,
    before: &Settings,
    changed: &Settings,
) -> Vec<FileDiagnostic> {
    let was_listed = |account: &str| {
        before.writers.iter().any(|(_, rule)| rule.accounts.iter().any(|name| name == account))
    };
    let mut found =
        changed.account_warnings(|name| !cluster.has_administrator(name) && !was_listed(name));
    // A zone that has become unreadable must not block other changes to the settings.
    let old_zones: HashSet<&String> = before.time_zones.iter().map(|(name, _)| name).collect();
    for (name, span) in changed.time_zones.iter().filter(|(name, _)| !old_zones.contains(name)) {
        if time_zone(name).is_none() {
            found.push(
                Diagnostic::error(
                    *span,
                    Code::InvalidSetting,
                    format!("unknown time zone {name:?}"),
                )
                .with_help("to list the zones, run `timedatectl list-timezones` on a server"),
            );
        }
    }
    for span in changed.format_2_options.iter().filter(|_| !cluster.has_safe_defaults()) {
        let error =
            Diagnostic::error(*span, Code::InvalidSetting, "this option needs cluster format 2");
        found.push(error.with_help(
            "to see which members need an upgrade, run `ecconfigd members` on a server",
        ));
    }
    found.into_iter().map(in_settings).collect()
}

fn in_settings(diagnostic: Diagnostic) -> FileDiagnostic {
    FileDiagnostic { file: SETTINGS_FILE.to_owned(), diagnostic }
}

/// The paths of a revision's files, relative to its repository.
pub(super) fn paths_of(
    revision: RevisionTree<'_>,
    cache: &AnalysisCache,
) -> Result<Vec<String>, Error> {
    Ok(SiteFiles::list(Some(revision), None, cache)?.paths())
}

/// The warnings of a complete survey.
pub(super) fn warnings_of(survey: &RuleSurvey<'_>) -> Vec<FileDiagnostic> {
    survey.warnings().into_iter().map(in_settings).collect()
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::config::Severity;

    use super::*;

    struct OneAdministrator;

    impl ClusterFacts for OneAdministrator {
        fn rules_generation(&self) -> u64 {
            0
        }

        fn registered_nodes(&self, _: &str) -> Vec<String> {
            Vec::new()
        }

        fn reported_profiles(&self, _: &str) -> HashMap<String, Option<NodeProfile>> {
            HashMap::new()
        }

        fn secret_keys(&self, _: &str) -> SubclusterKeys {
            SubclusterKeys::default()
        }

        fn released(&self, _: &str) -> Option<Release> {
            None
        }

        fn was_stable(&self, _: &str, _: Id, _: Option<&str>) -> bool {
            false
        }

        fn has_safe_defaults(&self) -> bool {
            false
        }

        fn settings_administrators(&self) -> Vec<String> {
            Vec::new()
        }

        fn has_administrator(&self, account: &str) -> bool {
            account == "admin"
        }
    }

    #[test]
    fn new_option_is_rejected_until_the_format_is_raised() {
        for (text, expected) in [
            ("probe { revert = no }", &[Severity::Error][..]),
            (r#"probe "west" { revert = yes }"#, &[Severity::Error]),
            ("probe { starttls = yes }", &[]),
        ] {
            let changed = Settings::parse(text.as_bytes()).unwrap();
            let found = problems_in(&OneAdministrator, &Settings::default(), &changed);
            assert_eq!(
                Vec::from_iter(found.iter().map(|found| found.diagnostic.severity)),
                expected
            );
        }
    }

    #[test]
    fn new_rules_must_suit_the_accounts() {
        let severities = |before: &str, changed: &str| {
            let [before, changed] =
                [before, changed].map(|text| Settings::parse(text.as_bytes()).unwrap());
            let found = problems_in(&OneAdministrator, &before, &changed);
            Vec::from_iter(found.iter().map(|found| found.diagnostic.severity))
        };
        let typo = r#"writers "*" { accounts = ( admin amdin ) }"#;
        let explicit = r#"writers "*" { subcluster = west  accounts = ( admin ) }"#;
        assert_eq!(severities("", typo), [Severity::Warning]);
        assert!(severities("", explicit).is_empty() && severities(typo, typo).is_empty());
    }
}
