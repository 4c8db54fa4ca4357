//! Reports private keys and passwords that a change commits in clear text.

use std::collections::HashSet;
use std::ops::Range;

use ecconfigd_base::print::shell_quoted;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span, decode};
use ecconfigd_momentum::masking::{password_ranges, private_key_ranges};
use ecconfigd_settings::{SETTINGS_NAME, ValidationAction, ValidationSettings};

use super::FileDiagnostic;
use crate::site::risks::acknowledged_codes;

/// Maximum size of a file that gets these diagnostics, in bytes. The server rejects a private key in any file.
pub const MAX_KEY_SEARCH: usize = 4 << 20;

/// Whether `new` has a line of a private key that `old` lacks.
pub fn has_new_private_key(old: &[u8], new: &[u8]) -> bool {
    new_ranges(private_key_ranges, old, new).next().is_some()
}

/// What `find` finds in `new`, unless it finds the same text in `old`.
fn new_ranges<'a>(
    find: impl Fn(&[u8]) -> Vec<Range<usize>>,
    old: &'a [u8],
    new: &'a [u8],
) -> impl Iterator<Item = Range<usize>> {
    let known: HashSet<&[u8]> = find(old).into_iter().map(|range| &old[range]).collect();
    find(new).into_iter().filter(move |range| !known.contains(&new[range.clone()]))
}

/// Reports the first private key in `new` that the previous version of the file does not have, or else the first such
/// password. This applies to every file, because DKIM keys often have no extension. `old` is only called for a file
/// with either.
pub fn new_clear_text(
    path: &str,
    old: impl FnOnce() -> Option<Vec<u8>>,
    new: &[u8],
    policy: &ValidationSettings,
) -> Option<FileDiagnostic> {
    let has_key = !private_key_ranges(new).is_empty();
    let is_credential = !has_key && is_file_of_credentials(path, new);
    if !has_key && !is_credential && password_ranges(new).is_empty() {
        return None;
    }
    let old = old().unwrap_or_default();
    let [old, new] = [&old, new].map(|content| decode(content).0);
    let argument = shell_quoted(path.as_bytes());
    let key = new_key(&old, &new, policy).map(|key| {
        key.with_help(format!("to store the file encrypted, run `eccfg secret add {argument}`"))
    });
    // The server reads its settings, so they cannot be a secret.
    let is_checked = !policy.ignores(path)
        && policy.warnings != ValidationAction::Off
        && path.split_once('/') != Some((GLOBAL, SETTINGS_NAME));
    let by_name = || {
        // A message that names the file is shown without an excerpt, which could not be masked.
        let message = format!("{path} may have passwords or a key, which every account can read");
        let help = format!("to store the file encrypted, run `eccfg secret add {argument}`");
        Diagnostic::warning(Span::default(), Code::Password, message).with_help(help)
    };
    let password = || {
        let found = (is_credential && has_new_entry(&old, &new)).then(by_name);
        let found = found.or_else(|| new_password(&old, &new));
        found.filter(|_| is_checked)
    };
    Some(FileDiagnostic { file: path.to_owned(), diagnostic: key.or_else(password)? })
}

/// A table of passwords or a bare seed shows what it is only by its name. In DER, a key starts with a version number, and a
/// certificate does not.
fn is_file_of_credentials(path: &str, content: &[u8]) -> bool {
    let word = path.rsplit(['/', '.', '_', '-']).next().unwrap_or(path).to_lowercase();
    let words = ["passwd", "password", "passwords", "netrc", "key", "private"];
    words.contains(&word.as_str())
        || matches!(
            content,
            [0x30, _, 2, 1, ..] | [0x30, 0x81, _, 2, 1, ..] | [0x30, 0x82, _, _, 2, 1, ..]
        )
}

fn has_new_entry(old: &str, new: &str) -> bool {
    let known: HashSet<&str> = old.lines().map(str::trim).collect();
    let mut lines = new.lines().map(str::trim);
    lines.any(|line| !line.is_empty() && !line.starts_with('#') && !known.contains(line))
}

fn new_key(old: &str, new: &str, policy: &ValidationSettings) -> Option<Diagnostic> {
    let severity = match policy.private_keys {
        ValidationAction::Reject => Severity::Error,
        ValidationAction::Warn if policy.warnings != ValidationAction::Off => Severity::Warning,
        ValidationAction::Warn | ValidationAction::Off => return None,
    };
    let Range { start, end } =
        new_ranges(private_key_ranges, old.as_bytes(), new.as_bytes()).next()?;
    let message = "private key in clear text, which every account can read";
    Some(Diagnostic {
        severity,
        ..Diagnostic::warning(Span { start, end }, Code::PrivateKey, message)
    })
}

fn new_password(old: &str, new: &str) -> Option<Diagnostic> {
    let is_acknowledged = |range: &Range<usize>| {
        let mut lines =
            new[..range.start].rsplit('\n').take(2).chain(new[range.end..].lines().take(1));
        lines.any(|line| {
            let comment = line.find("eccfg:").map_or("", |start| &line[start..]);
            acknowledged_codes(comment).any(|code| code == Code::Password)
        })
    };
    let mut passwords = new_ranges(password_ranges, old.as_bytes(), new.as_bytes());
    let Range { start, end } = passwords.find(|range| !is_acknowledged(range))?;
    let message = "password in clear text, which every account can read";
    // The servers cannot validate a secret, so the main file should not become one.
    let help = "put it in a file of its own, and run `eccfg secret add FILE`";
    Some(Diagnostic::warning(Span { start, end }, Code::Password, message).with_help(help))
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
            let found = new_clear_text("dkim/s1", || Some(old.into()), new.as_bytes(), policy);
            human(&Report::from(Vec::from_iter(found)), &|_| Some(new.into()))
        };
        let old = key("Old0");
        let new = key("New0");
        let text = report("private_keys = warn warnings = refuse", &old, &new);
        assert!(text.starts_with("warning[private-key]") && !text.contains("New0"), "{text}");
        assert!(text.contains("`eccfg secret add dkim/s1`"), "{text}");
        assert!(report("private_keys = refuse warnings = off", "", &new).starts_with("error"));
        assert_eq!(report("private_keys = refuse", &old, &format!("# Comment\n{old}")), "");
        assert_eq!(report("private_keys = off", "", &new), "");
        assert!(report("ignore = ( \"dkim/*\" )", "", &new).starts_with("error"));
    }

    #[test]
    fn new_entry_in_a_file_of_credentials_is_a_risk_and_is_not_quoted() {
        let settings = Settings::default();
        let content = b"# relays\nsmtp.example.net relay:plum-Kettle\n";
        let report = |path: &str, old: Option<&[u8]>| {
            let policy = settings.validation.of("west");
            let found = new_clear_text(path, || old.map(Vec::from), content, policy);
            human(&Report::from(Vec::from_iter(found)), &|_| Some(content.into()))
        };
        for path in ["postfix/sasl_passwd", "dkim/s1.private", ".netrc", "a/TLS.KEY"] {
            let text = report(path, None);
            assert!(text.starts_with("warning[password]") && !text.contains("plum"), "{text}");
        }
        assert_ne!(report("postfix/sasl_passwd", Some(b"# relays\n")), "");
        assert_eq!(report("postfix/sasl_passwd", Some(b"smtp.example.net relay:plum-Kettle")), "");
        assert_eq!(report("tls.key.age", None) + &report("keys/turkey", None), "");
        assert!(is_file_of_credentials("tls.der", b"\x30\x82\x04\xbd\x02\x01\x00\x30"));
        assert!(!is_file_of_credentials("tls.der", b"\x30\x82\x03\x0d\x30\x82\x01\xf5"));
    }

    #[test]
    fn only_a_new_password_without_a_comment_is_a_risk() {
        let settings = Settings::default();
        let is_risk = |old: &str, new: &str| {
            let policy = settings.validation.of("west");
            let found = new_clear_text("a.conf", || Some(old.into()), new.as_bytes(), policy);
            found.is_some_and(|found| found.is_risk())
        };
        let line = "Outbound_SMTP_Auth_Pass = \"plum-Kettle\"";
        assert!(is_risk("", line));
        assert!(is_risk(&line.replace("plum", "pear"), line));
        assert!(!is_risk(line, &format!("Max_Retries = 3\n{line}")));
        assert!(!is_risk("", &format!("# eccfg: allow password\n{line}")));
        assert!(!is_risk("", &format!("{line} # eccfg: allow password (a test account)\n")));
        assert!(is_risk("", &format!("# eccfg: allow password\nMax_Retries = 3\n{line}")));
        assert!(!is_risk("", "shared_node_password = off"));
    }
}
