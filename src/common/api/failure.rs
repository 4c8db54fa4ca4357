//! A failed command on a node, stored as fields so that each view can choose what to show.

use std::fmt;

use ecconfigd_base::message::shorten;
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

// Size limits for a stored or reported failure. Text is measured in bytes.
const MAX_REVISIONS: usize = 2;
const MAX_NOTES: usize = 2;
const MAX_NOTE: usize = 200;
const MAX_NAME: usize = 64;
const MAX_OUTPUT: usize = 4 << 10;
const MAX_OUTPUT_LINES: usize = 100;
const MAX_EXCERPT: usize = 600;
const MAX_EXCERPT_LINES: usize = 10;

const ELLIPSIS: &str = "...";
const HIDDEN: &str = "the output is hidden, because it may contain secrets";

/// The step of an update that failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FailureStage {
    /// `ECCFG_CHECK`, which runs before the mail server reads the files.
    Check,
    /// `ECCFG_RELOAD`.
    Reload,
    /// `ECCFG_HEALTH`, which runs after the reload.
    Health,
    /// The SMTP probe, or `ECCFG_PROBE_COMMAND`.
    Probe,
    /// `ECCFG_HOOK`, which runs last.
    Hook,
    /// No particular step, or one from a later version.
    #[default]
    #[serde(other)]
    Unknown,
}

/// One revision of a release. Displays as `revision 14` or `global revision 3`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct SubclusterRevision {
    /// The node's subcluster, or `global`.
    pub subcluster: String,
    /// The revision number.
    pub revision: u64,
}

impl SubclusterRevision {
    /// Describes a release, such as `revision 14 with global revision 3`. `None` if the release is empty.
    pub fn describe<'a>(release: impl IntoIterator<Item = &'a Self>) -> Option<String> {
        let names: Vec<String> = release.into_iter().map(Self::to_string).collect();
        (!names.is_empty()).then(|| names.join(" with "))
    }
}

impl fmt::Display for SubclusterRevision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.subcluster == GLOBAL { "global " } else { "" };
        write!(f, "{prefix}revision {}", self.revision)
    }
}

/// A command that failed during a node's last update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeFailure {
    /// The step that ran the command.
    pub stage: FailureStage,
    /// The new revisions that the node rejected. Empty if it kept the files.
    pub revisions: Vec<SubclusterRevision>,
    /// The variable that sets the command, such as `ECCFG_RELOAD`, or the name of a built-in one. Empty if no command
    /// failed.
    pub command: String,
    /// The exit status, or `None` if the command was killed or could not be started. It can be 0, because the mail
    /// server reports some errors only in its output.
    pub exit_status: Option<i32>,
    /// The signal that killed the command.
    pub signal: Option<i32>,
    /// The timeout in seconds, if eccfg killed the command for exceeding it.
    pub timeout: Option<u64>,
    /// Standard output followed by standard error, split into lines.
    pub output: Vec<String>,
    /// Whether the node has secrets. A program may have cut or changed one, so that the node could not mask it in
    /// `output`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_quote_secrets: bool,
    /// What else the node knows, such as uncommitted edits that may be the cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl NodeFailure {
    /// Summarizes the failure, such as `revision 14 failed its health check`.
    pub fn summary(&self) -> String {
        let Some(release) = SubclusterRevision::describe(&self.revisions) else {
            return self.stage_summary().to_owned();
        };
        match self.stage {
            FailureStage::Check => format!("{release} failed its configuration check"),
            FailureStage::Reload => format!("{release} failed to load"),
            FailureStage::Health => format!("{release} failed its health check"),
            FailureStage::Probe => format!("{release} failed its SMTP probe"),
            FailureStage::Hook => format!("{release} failed in ECCFG_HOOK"),
            FailureStage::Unknown => format!("{release} failed"),
        }
    }

    fn stage_summary(&self) -> &'static str {
        match self.stage {
            FailureStage::Check => "configuration check failed",
            FailureStage::Reload => "reload failed",
            FailureStage::Health => "health check failed",
            FailureStage::Probe => "SMTP probe failed",
            FailureStage::Hook => "ECCFG_HOOK failed",
            FailureStage::Unknown => "update failed",
        }
    }

    /// How the command ended, such as `exited with status 1`.
    pub fn outcome(&self) -> String {
        if let Some(status) = self.exit_status {
            format!("exited with status {status}")
        } else if let Some(signal) = self.signal {
            format!("was killed by signal {signal}")
        } else if let Some(seconds) = self.timeout {
            format!("timed out after {seconds} s")
        } else {
            "could not be run".to_owned()
        }
    }

    /// The command's output, followed by the command and its outcome unless the output already explains the failure.
    pub fn details(&self) -> Vec<String> {
        let is_explained = self.exit_status.is_some() && !self.output.is_empty();
        let mut details = self.output.clone();
        if !is_explained && !self.command.is_empty() {
            details.push(format!("{} {}", self.command, self.outcome()));
        }
        details.extend_from_slice(&self.notes);
        details
    }

    /// The failure as everybody may see it.
    pub fn without_secrets(&self) -> Self {
        let mut public = Self { may_quote_secrets: false, ..self.clone() };
        if self.may_quote_secrets && !self.output.is_empty() {
            public.output.clear();
            public.notes.insert(0, HIDDEN.to_owned());
        }
        public
    }

    /// Whether a command has printed `output`. The replies to the SMTP probe are public.
    pub fn has_command_output(&self) -> bool {
        !self.command.is_empty() && !self.output.is_empty()
    }

    /// The summary and the cause.
    pub fn one_line(&self) -> String {
        format!("{}: {}", self.summary(), self.cause())
    }

    /// Whether [`Self::without_secrets`] has removed the output.
    pub fn has_hidden_output(&self) -> bool {
        self.notes.iter().any(|note| note == HIDDEN)
    }

    /// The details on one line. Such lines reach every reader, so they are [without secrets](Self::without_secrets).
    pub fn cause(&self) -> String {
        self.without_secrets()
            .details()
            .iter()
            .map(|line| line.trim())
            .collect::<Vec<_>>()
            .join("; ")
    }

    /// The command, its outcome and the last line of its output.
    pub fn last_line(&self) -> String {
        let last = self.truncated().output.pop().map(|line| format!(": {line}"));
        format!("{} {}{}", self.command, self.outcome(), last.unwrap_or_default())
    }

    /// The stage and the cause on one line, for a view that already names the revision.
    pub fn reason(&self) -> String {
        format!("{}: {}", self.stage_summary(), self.cause())
    }

    /// A copy that is small enough to store and report, without control characters, private keys or passwords. `...`
    /// marks each omission.
    pub fn truncated(&self) -> Self {
        self.limited_to(MAX_OUTPUT, MAX_OUTPUT_LINES)
    }

    /// Like [`Self::truncated`], with only the start of the output, for rollouts and messages.
    pub fn excerpt(&self) -> Self {
        self.limited_to(MAX_EXCERPT, MAX_EXCERPT_LINES)
    }

    /// The first line is shortened if necessary. Later ones are kept whole or omitted.
    fn limited_output(&self, max_bytes: usize, max_lines: usize) -> Vec<String> {
        let mut output = Vec::new();
        let mut remaining = max_bytes;
        // Masked as one text, because a private key spans several lines.
        let lines: String = self.output.iter().map(|line| printable_line(line) + "\n").collect();
        for (index, line) in mask(&lines).lines().enumerate() {
            if index > 0 && (index == max_lines || line.len() > remaining) {
                output.push(ELLIPSIS.to_owned());
                break;
            }
            output.push(shorten_to_bytes(line, remaining));
            remaining = remaining.saturating_sub(line.len());
        }
        output
    }

    fn limited_to(&self, max_bytes: usize, max_lines: usize) -> Self {
        let revisions =
            self.revisions.iter().take(MAX_REVISIONS).map(|rejected| SubclusterRevision {
                subcluster: shorten_to_bytes(&printable_line(&rejected.subcluster), MAX_NAME),
                revision: rejected.revision,
            });
        let notes = self
            .notes
            .iter()
            .take(MAX_NOTES)
            .map(|note| shorten_to_bytes(&printable_line(note), MAX_NOTE));
        Self {
            revisions: revisions.collect(),
            command: shorten_to_bytes(&printable_line(&self.command), MAX_NAME),
            output: self.limited_output(max_bytes, max_lines),
            notes: notes.collect(),
            ..*self
        }
    }
}

pub(crate) fn printable_line(text: &str) -> String {
    text.replace(['\t', '\n'], " ").chars().map(printable_char).collect()
}

pub(crate) fn shorten_to_bytes(text: &str, max_bytes: usize) -> String {
    shorten(text, text[..text.floor_char_boundary(max_bytes)].chars().count())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(output: &[&str]) -> NodeFailure {
        NodeFailure {
            stage: FailureStage::Health,
            command: "ECCFG_HEALTH".into(),
            exit_status: Some(1),
            output: output.iter().map(ToString::to_string).collect(),
            ..NodeFailure::default()
        }
    }

    #[test]
    fn summary_names_the_rejected_revisions() {
        let revisions = [("west", 14), ("global", 3)]
            .map(|(name, revision)| SubclusterRevision { subcluster: name.into(), revision });
        let rejected = NodeFailure { revisions: revisions.into(), ..failure(&[]) };
        assert_eq!(
            rejected.summary(),
            "revision 14 with global revision 3 failed its health check"
        );
        assert_eq!(failure(&[]).summary(), "health check failed");
    }

    #[test]
    fn reason_names_the_command_only_if_its_output_is_not_enough() {
        assert_eq!(failure(&["a", " b"]).reason(), "health check failed: a; b");
        assert_eq!(failure(&[]).cause(), "ECCFG_HEALTH exited with status 1");
        let hung = NodeFailure { exit_status: None, timeout: Some(5), ..failure(&[]) };
        assert_eq!(hung.cause(), "ECCFG_HEALTH timed out after 5 s");
    }

    #[test]
    fn output_that_may_quote_secrets_is_only_in_the_details() {
        let failure = NodeFailure { may_quote_secrets: true, ..failure(&["hunter2"]) }.truncated();
        assert_eq!(failure.details(), ["hunter2"]);
        assert_eq!(failure.cause(), format!("ECCFG_HEALTH exited with status 1; {HIDDEN}"));
        assert_eq!(failure.without_secrets().last_line(), "ECCFG_HEALTH exited with status 1");
    }

    #[test]
    fn keys_and_passwords_are_not_reported() {
        let key = "Key0".repeat(16);
        let reported = failure(&["pwd=word", "-----BEGIN PRIVATE KEY-----", &key]).truncated();
        assert_eq!(reported.cause(), "pwd=********; -----BEGIN PRIVATE KEY-----; ********");
    }

    #[test]
    fn truncation_is_bounded_marked_and_idempotent() {
        let long = "word ".repeat(2000);
        let wide = "\u{8a9e} ".repeat(2000);
        for (output, lines, last) in [
            (vec!["line"; 500], MAX_OUTPUT_LINES + 1, ELLIPSIS),
            (vec![&*long], 1, " word..."),
            (vec![&*wide], 1, ELLIPSIS),
            (vec!["line", &*long], 2, ELLIPSIS),
            (vec!["a\x1b[2J"], 1, "a\u{fffd}[2J"),
        ] {
            let truncated = failure(&output).truncated();
            assert_eq!(truncated.output.len(), lines);
            assert!(truncated.output[lines - 1].ends_with(last), "{truncated:?}");
            assert!(truncated.output.concat().len() <= MAX_OUTPUT + ELLIPSIS.len());
            assert_eq!(truncated.truncated(), truncated);
            assert!(truncated.excerpt().output.concat().len() <= MAX_EXCERPT + ELLIPSIS.len());
        }
    }
}
