//! Decides who may change which files.

use ecconfigd_base::glob;
use ecconfigd_settings::Settings;

use crate::PolicyRejection;
use crate::change::{can_match, rule_matches};

/// Authorizes an account to change these repository paths.
///
/// # Errors
/// [`PolicyRejection::NotAWriter`] if the last `writers` stanza that matches a file does not list the account.
pub fn check(
    settings: &Settings,
    subcluster: &str,
    account: &str,
    paths: &[String],
) -> Result<(), PolicyRejection> {
    // `?` and `[` may be literal, as in stanzas written by a takeover, so they can deny access but never grant it.
    let matchers: [fn(&str, &str) -> bool; 2] = [glob::covers, glob::covers_star_only];
    for (path, covers) in paths.iter().flat_map(|path| matchers.map(|covers| (path, covers))) {
        let last = settings
            .writers
            .iter()
            .rfind(|(pattern, _)| rule_matches(covers, pattern, subcluster, path));
        if let Some((pattern, rule)) =
            last.filter(|(_, rule)| !rule.accounts.iter().any(|name| name == account))
        {
            return Err(PolicyRejection::NotAWriter {
                account: account.to_owned(),
                path: path.clone(),
                pattern: pattern.clone(),
                writers: rule.accounts.to_vec(),
            });
        }
    }
    Ok(())
}

/// Whether any path in the subcluster could be off limits to the account.
pub(crate) fn restricts(settings: &Settings, subcluster: &str, account: &str) -> bool {
    let mut excluding = settings
        .writers
        .iter()
        .filter(|(_, rule)| !rule.accounts.iter().any(|name| name == account));
    excluding.any(|(pattern, _)| can_match(pattern, subcluster))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn may_change(text: &str, path: &str) -> bool {
        check(&Settings::parse(text.as_bytes()).unwrap(), "west", "postmaster", &[path.to_owned()])
            .is_ok()
    }

    #[test]
    fn only_a_star_or_a_literal_name_overrides_an_earlier_restriction() {
        let text = r#"writers "*" { accounts = ( admin ) }
            writers "lists/*" { accounts = ( postmaster ) }
            writers "mta[1]" { accounts = ( postmaster ) }
            writers "lists/secret?" { accounts = ( admin ) }"#;
        assert!(may_change(text, "lists/a") && may_change(text, "mta[1]/a"));
        assert!(!may_change(text, "mta1/a") && !may_change(text, "lists/secret1"));
    }
}
