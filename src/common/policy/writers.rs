//! Decides who may change which files.

use std::collections::BTreeSet;

use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{RulePattern, SETTINGS_NAME, Settings};

use crate::PolicyRejection;

/// Stands for the subclusters that no stanza names, including future ones. Only a wildcard matches it.
const ANY_OTHER_SUBCLUSTER: &str = "\0";

/// A `writers` stanza, as it concerns one account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WritersRule<'a> {
    /// The position among the `writers` stanzas.
    pub index: usize,
    pub pattern: RulePattern<'a>,
    pub accounts: &'a [String],
    /// Whether the stanza lists the account. If not, it is a restriction.
    pub is_grant: bool,
}

/// The stanzas in order of precedence, which is the reverse of the file.
fn rules<'a>(settings: &'a Settings, account: &'a str) -> impl Iterator<Item = WritersRule<'a>> {
    settings.writers.iter().enumerate().rev().map(move |(index, (text, stanza))| WritersRule {
        index,
        pattern: RulePattern { text, subcluster: stanza.subcluster.as_deref() },
        accounts: &stanza.accounts,
        is_grant: stanza.accounts.iter().any(|name| name == account),
    })
}

/// The stanza that decides whether the account may change the file. Without one, it may.
pub(crate) fn deciding_rule<'a>(
    settings: &'a Settings,
    subcluster: &str,
    account: &'a str,
    path: &str,
) -> Option<WritersRule<'a>> {
    // An ambiguous pattern is read narrowly as a grant and widely as a restriction, so that doubt never gives access.
    rules(settings, account).find(|rule| {
        if rule.is_grant {
            rule.pattern.grants(subcluster, path, &settings.subclusters)
        } else {
            rule.pattern.restricts(subcluster, path)
        }
    })
}

/// Authorizes an account to change these repository paths.
///
/// # Errors
/// [`PolicyRejection::NotAWriter`] if the last `writers` stanza that applies to a file does not list the account.
pub fn check(
    settings: &Settings,
    subcluster: &str,
    account: &str,
    paths: &[String],
) -> Result<(), PolicyRejection> {
    for path in paths {
        let rule = deciding_rule(settings, subcluster, account, path);
        if let Some(rule) = rule.filter(|rule| !rule.is_grant) {
            return Err(PolicyRejection::NotAWriter {
                account: account.to_owned(),
                path: path.clone(),
                pattern: rule.pattern.text.to_owned(),
                writers: rule.accounts.to_vec(),
            });
        }
    }
    Ok(())
}

/// Authorizes an account to change the settings file, with which it could remove any stanza that restricts it.
///
/// # Errors
/// [`PolicyRejection::ProtectedSettings`] if the stanzas leave the file to other accounts.
pub(crate) fn check_settings(
    settings: &Settings,
    administrators: &[String],
    account: &str,
) -> Result<(), PolicyRejection> {
    let writers = settings_writers(settings, administrators);
    if writers.is_empty() || writers.contains(account) {
        return Ok(());
    }
    Err(PolicyRejection::ProtectedSettings {
        account: account.to_owned(),
        writers: writers.into_iter().map(str::to_owned).collect(),
    })
}

/// The administrators whom no stanza restricts, except before one that grants them the settings file. Somebody has to
/// be able to change the rules, so if there are none, those of the first stanza may. Empty if no stanza lists any.
fn settings_writers<'a>(settings: &'a Settings, administrators: &[String]) -> BTreeSet<&'a str> {
    let is_unrestricted = |account: &&str| {
        rules(settings, account)
            .find(|rule| {
                !rule.is_grant || rule.pattern.grants(GLOBAL, SETTINGS_NAME, &settings.subclusters)
            })
            .is_none_or(|rule| rule.is_grant)
    };
    let is_allowed = |account: &&str| {
        deciding_rule(settings, GLOBAL, account, SETTINGS_NAME).is_none_or(|rule| rule.is_grant)
    };
    let listed = settings.writers.iter().map(|(_, stanza)| {
        stanza.accounts.iter().filter(|name| administrators.contains(name)).map(String::as_str)
    });
    let unrestricted = listed.clone().flatten().filter(is_unrestricted).collect();
    let by_stanza = listed.map(|accounts| accounts.filter(is_allowed).collect());
    [unrestricted]
        .into_iter()
        .chain(by_stanza)
        .find(|all: &BTreeSet<_>| !all.is_empty())
        .unwrap_or_default()
}

/// The restrictions that could apply in the subcluster, and that no later grant of all its files overrides.
fn restrictions<'a>(
    settings: &'a Settings,
    subcluster: &'a str,
    account: &'a str,
) -> impl Iterator<Item = RulePattern<'a>> {
    rules(settings, account)
        .take_while(move |rule| !(rule.is_grant && rule.pattern.grants_all(subcluster)))
        .filter(move |rule| !rule.is_grant && rule.pattern.can_restrict(subcluster))
        .map(|rule| rule.pattern)
}

/// Whether [`check`] could reject any path in the subcluster.
pub(crate) fn can_deny(settings: &Settings, subcluster: &str, account: &str) -> bool {
    restrictions(settings, subcluster, account).next().is_some()
}

/// Whether the account lacks write access to the whole subcluster. A rule for `east/*` does not count in `west` if
/// `east` is a subcluster, although it would apply to a directory with that name.
pub(crate) fn restricts(settings: &Settings, subcluster: &str, account: &str) -> bool {
    restrictions(settings, subcluster, account)
        .any(|pattern| !pattern.is_for_other_subcluster(subcluster, &settings.subclusters))
}

/// Whether a rule could keep the account from changing a file in any present or future subcluster.
pub(crate) fn restricts_anywhere(settings: &Settings, account: &str) -> bool {
    let named = rules(settings, account).filter(|rule| !rule.is_grant);
    let named = named.filter_map(|rule| rule.pattern.subcluster);
    let subclusters: BTreeSet<&str> = named.chain([GLOBAL, ANY_OTHER_SUBCLUSTER]).collect();
    subclusters.into_iter().any(|subcluster| can_deny(settings, subcluster, account))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rules, after one that reserves all files for `admin`.
    fn settings(rules: &str) -> Settings {
        let text = format!("writers \"*\" {{ accounts = ( admin ) }}\n{rules}");
        let mut settings = Settings::parse(text.as_bytes()).unwrap();
        settings.subclusters = ["default", "east", "global", "west"].map(String::from).into();
        settings
    }

    /// `file` is a subcluster and a path.
    fn may_change(rules: &str, file: &str) -> bool {
        let (subcluster, path) = file.split_once(':').unwrap();
        check(&settings(rules), subcluster, "postmaster", &[path.to_owned()]).is_ok()
    }

    #[test]
    fn only_a_star_or_a_literal_name_overrides_an_earlier_restriction() {
        let text = r#"writers "lists/*" { accounts = ( postmaster ) }
            writers "mta[1]" { accounts = ( postmaster ) }
            writers "lists/secret?" { accounts = ( admin ) }"#;
        assert!(may_change(text, "west:lists/a") && may_change(text, "west:mta[1]/a"));
        assert!(!may_change(text, "west:mta1/a") && !may_change(text, "west:lists/secret1"));
    }

    #[test]
    fn every_stanza_protects_the_settings_and_none_locks_everybody_out() {
        // Each stanza is a pattern and its accounts.
        for (stanzas, expected) in [
            ("", "admin east west"),
            ("relay.txt admin", "admin"),
            ("relay.txt nobody", "admin east west"),
            ("* admin west, *.key admin", "admin"),
            ("west/* admin west, east/* admin east", "admin"),
            ("relay.txt admin, global/ecconfigd.conf west", "west"),
            ("west/* west, east/* east", "west"),
            ("west/* west, global admin, east/* east", "admin"),
        ] {
            let stanzas = stanzas.split(", ").filter_map(|stanza| stanza.split_once(' '));
            let text = Vec::from_iter(stanzas.map(|(pattern, accounts)| {
                format!("writers \"{pattern}\" {{ accounts = ( {accounts} ) }}")
            }));
            let mut settings = Settings::parse(text.join("\n").as_bytes()).unwrap();
            settings.subclusters = ["east", "global", "west"].map(String::from).into();
            let all = ["admin", "east", "west"].map(String::from);
            let mut allowed = all.to_vec();
            allowed.retain(|account| check_settings(&settings, &all, account).is_ok());
            assert_eq!(allowed.join(" "), expected, "{text:?}");
        }
    }

    #[test]
    fn grant_takes_the_narrow_reading() {
        for (stanza, granted, denied) in [
            (r#""default/*" {"#, "default:mta1/a", "west:default/a"),
            (r#""default/a" {"#, "default:default/a", "west:default/a"),
            (r#""def*" {"#, "default:a", "west:default/a"),
            (r#""west/*" {"#, "west:default/a", "east:west/a"),
            (r#""lists/*" {"#, "east:lists/a", "global:lists/a"),
            (r#""west/a/b/*" {"#, "west:a/b", "west:a"),
            (r#""*" { subcluster = west"#, "west:a", "east:west/a"),
            (r#""default/*" { subcluster = default"#, "default:default/a", "default:mta1/a"),
            (r#""default/*" { subcluster = "*""#, "west:default/a", "default:mta1/a"),
        ] {
            let text = format!("writers {stanza} accounts = ( postmaster ) }}");
            assert!(may_change(&text, granted) && !may_change(&text, denied), "{text}");
        }
    }

    #[test]
    fn restriction_takes_the_wide_reading_unless_it_names_the_subcluster() {
        let west = r#"writers "*" { subcluster = west  accounts = ( postmaster ) }"#;
        for (rule, is_allowed) in [
            (r#"writers "default/*" { accounts = ( admin ) }"#, false),
            (r#"writers "*" { subcluster = default  accounts = ( admin ) }"#, true),
        ] {
            let text = format!("{west} {rule}");
            assert_eq!(may_change(&text, "west:default/a"), is_allowed);
            assert_eq!(restricts(&settings(&text), "west", "postmaster"), !is_allowed);
        }
    }

    #[test]
    fn writer_of_a_whole_subcluster_is_unrestricted_only_there() {
        for (later, is_restricted) in [
            ("east/*", false),
            ("global", false),
            ("mta1/*", true),
            ("west/a", true),
            ("*.key", true),
        ] {
            let settings = settings(&format!(
                r#"writers "west" {{ accounts = ( admin postmaster ) }}
                writers "{later}" {{ accounts = ( admin ) }}"#
            ));
            assert_eq!(restricts(&settings, "west", "postmaster"), is_restricted, "{later}");
            assert!(restricts(&settings, "east", "postmaster"));
            assert!(restricts_anywhere(&settings, "postmaster"));
            assert!(!restricts_anywhere(&settings, "admin"));
        }
        let everywhere = settings(r#"writers "*" { subcluster = "*"  accounts = ( postmaster ) }"#);
        assert!(!restricts_anywhere(&everywhere, "postmaster"));
    }
}
