//! Who may change which files.

use ecconfigd_settings::Settings;

use crate::PolicyRejection;
use crate::change::{can_match, rule_matches};

/// Authorizes an account to change the files at these paths of the repository.
///
/// # Errors
/// [`PolicyRejection::NotAWriter`] if the last `writers` stanza that matches a file does not list the account.
pub fn check(
    settings: &Settings,
    subcluster: &str,
    account: &str,
    paths: &[String],
) -> Result<(), PolicyRejection> {
    for path in paths {
        let last =
            settings.writers.iter().rfind(|(pattern, _)| rule_matches(pattern, subcluster, path));
        if let Some((pattern, rule)) =
            last.filter(|(_, rule)| !rule.accounts.iter().any(|it| it == account))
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

/// Whether the subcluster can have a file that the account may not change.
pub(crate) fn restrict(settings: &Settings, subcluster: &str, account: &str) -> bool {
    let mut of_others =
        settings.writers.iter().filter(|(_, rule)| !rule.accounts.iter().any(|it| it == account));
    of_others.any(|(pattern, _)| can_match(pattern, subcluster))
}
