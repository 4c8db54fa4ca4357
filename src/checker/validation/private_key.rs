//! Reports private keys that a change commits in clear text.

use std::collections::HashSet;

use ecconfigd_base::print::shell_quoted;
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span, decode};
use ecconfigd_momentum::masking::{contains_private_key, private_key_ranges};
use ecconfigd_settings::{ValidationAction, ValidationSettings};

use super::FileDiagnostic;

/// Maximum size of a file that is searched for private keys, in bytes.
pub const MAX_KEY_SEARCH: usize = 4 << 20;

/// Reports the first private key in `new` that the previous version of the file does not have. This applies to every
/// file, because DKIM keys often have no extension. `old` is only called for a file with a key.
pub fn new_private_key(
    path: &str,
    old: impl FnOnce() -> Option<Vec<u8>>,
    new: &[u8],
    policy: &ValidationSettings,
) -> Option<FileDiagnostic> {
    if policy.ignores(path) || !contains_private_key(new) {
        return None;
    }
    let severity = match policy.private_keys {
        ValidationAction::Reject => Severity::Error,
        ValidationAction::Warn if policy.warnings != ValidationAction::Off => Severity::Warning,
        ValidationAction::Warn | ValidationAction::Off => return None,
    };
    let old = old().unwrap_or_default();
    let (new, _) = decode(new);
    let known: HashSet<&[u8]> =
        private_key_ranges(&old).into_iter().map(|range| &old[range]).collect();
    let mut lines = private_key_ranges(new.as_bytes()).into_iter();
    let line = lines.find(|range| !known.contains(new[range.clone()].as_bytes()))?;
    let message = "private key in clear text, which every account can read";
    let span = Span { start: line.start, end: line.end };
    let argument = shell_quoted(path.as_bytes());
    let diagnostic =
        Diagnostic { severity, ..Diagnostic::warning(span, Code::PrivateKey, message) }
            .with_help(format!("to store the file encrypted, run `eccfg secret add {argument}`"));
    Some(FileDiagnostic { file: path.to_owned(), diagnostic })
}

#[cfg(test)]
mod tests {
    use ecconfigd_settings::Settings;

    use super::*;
    use crate::{Report, human};

    #[test]
    fn only_a_new_key_is_reported_and_it_is_not_quoted() {
        let key = |line: &str| format!("-----BEGIN PRIVATE KEY-----\n{}\n", line.repeat(16));
        let report = |policy: &str, old: &str, new: &str| {
            let settings =
                Settings::parse(format!("validation {{ {policy} }}").as_bytes()).unwrap();
            let policy = settings.validation.of("west");
            let found = new_private_key("dkim/s1", || Some(old.into()), new.as_bytes(), policy);
            human(&Report::from(Vec::from_iter(found)), &|_| Some(new.into()))
        };
        let old = key("Old0");
        let new = key("New0");
        let text = report("warnings = refuse", &old, &new);
        assert!(text.starts_with("warning[private-key]") && !text.contains("New0"), "{text}");
        assert!(text.contains("`eccfg secret add dkim/s1`"), "{text}");
        assert!(report("private_keys = refuse warnings = off", "", &new).starts_with("error"));
        assert_eq!(report("private_keys = refuse", &old, &format!("# Comment\n{old}")), "");
        assert_eq!(report("private_keys = off", "", &new), "");
    }
}
