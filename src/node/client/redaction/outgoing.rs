//! The only forms in which a node's report and files can be sent.

use std::cell::LazyCell;

use ecconfigd_api::NodeReport;

use super::Redactor;
use crate::sanitize;

/// Maximum patch size in bytes. Every patch stays in the history of the `running` branch forever.
const MAX_PATCH: usize = 256 << 10;

/// A node's report without its secrets.
pub struct RedactedReport(NodeReport);

impl RedactedReport {
    /// Redacts each text, and only then shortens it. `redactor` is not called for a report without texts.
    pub fn new(mut report: NodeReport, redactor: impl FnOnce() -> Redactor) -> Self {
        let redactor = LazyCell::new(redactor);
        // The patterns name every field, so that a new one does not compile until it is classified here.
        let NodeReport {
            error,
            restart,
            edited,
            differs,
            probe,
            warning,
            set_aside,
            // Their texts are the output of programs, which is redacted where it is read.
            failure: _,
            traffic: _,
            // Servers look these up, and none comes from the files or the output of a program.
            node: _,
            subcluster: _,
            version: _,
            search_path: _,
            main_file: _,
            installed_names: _,
            // These have no text.
            instance: _,
            health_age: _,
            restart_for: _,
            agent: _,
        } = &mut report;
        let lines = [error, restart, edited, differs, probe, warning, set_aside];
        for line in lines.into_iter().flatten() {
            *line = sanitize(&redactor.redact_secrets(line.as_bytes()));
        }
        Self(report)
    }

    pub(crate) fn to_json(&self) -> Vec<u8> {
        self.0.to_json()
    }
}

/// The content of a file for the `running` branch, without the node's secrets.
pub struct RedactedFile(Vec<u8>);

impl RedactedFile {
    /// Redacts a configuration, including its private keys and password options.
    pub fn configuration(content: &[u8], redactor: &Redactor) -> Self {
        Self(redactor.redact(content))
    }

    /// Redacts a patch whose private keys and password options are already masked, and then truncates it.
    pub fn patch(patch: &[u8], redactor: &Redactor) -> Self {
        let mut patch = redactor.redact_secrets(patch);
        if patch.len() > MAX_PATCH {
            patch.truncate(MAX_PATCH);
            patch.extend(b"\nPatch truncated. To see all of it, run `eccfg diff` on the node.\n");
        }
        Self(patch)
    }

    /// The redacted content.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "hunter2  with\tspaces";

    fn body(text: &str, redactor: Redactor) -> String {
        let line = || Some(text.to_owned());
        let report = NodeReport {
            error: line(),
            restart: line(),
            edited: line(),
            differs: line(),
            probe: line(),
            warning: line(),
            ..NodeReport::default()
        };
        String::from_utf8(RedactedReport::new(report, || redactor).to_json()).unwrap()
    }

    #[test]
    fn secret_is_removed_from_every_text_wherever_that_is_cut() {
        for padding in 0..650 {
            let text = format!("{} {SECRET} and more", "x".repeat(padding));
            let body = body(&text, Redactor::new(&[SECRET.into()], &[]));
            assert!(!body.contains("hunt"), "{body}");
        }
        assert_eq!(body(SECRET, Redactor::default()).matches("hunter2").count(), 6);
    }

    #[test]
    fn text_is_withheld_if_the_secrets_are_unknown() {
        let body = body(SECRET, Redactor::withholding_everything());
        assert!(body.contains("withheld") && !body.contains("hunt"), "{body}");
    }
}
