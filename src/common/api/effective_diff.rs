//! The effective values that a change alters: the result of `eccfg diff --effective`, and its short form.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of changes, and of notes, in the short form.
const MAX_SHORT_CHANGES: usize = 5;
const MAX_SHORT_NOTES: usize = 3;
/// The lines that stanzas get however many values change, so that neither kind crowds out the other.
const MIN_SHORT_STANZAS: usize = 2;

/// What a change means to the mail servers. Passwords and private keys are masked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EffectiveDiff {
    /// The changed values, ordered by option.
    pub changes: Vec<ValueChange>,
    /// The stanzas that were added, removed or moved. Those for domains, hosts and peers appear only in `changes`.
    pub stanzas: Vec<StanzaChange>,
    /// The number of further changes and stanzas that are not listed.
    pub omitted: usize,
    /// What could not be compared.
    pub notes: Vec<DiffNote>,
}

/// One value that replaces another, wherever that happens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ValueChange {
    /// The option's name in lower case.
    pub option: String,
    /// The previous value.
    pub before: ComparedValue,
    /// The new value.
    pub after: ComparedValue,
    /// The items that a list gains and loses, or how the sharing of a throttle changes.
    pub detail: Option<String>,
    /// The bindings, endpoints, pathways or other stanzas. `None` for the top level.
    pub scopes: Option<AffectedNames>,
    /// The domains, hosts or peers, if the option can depend on them.
    pub targets: Option<AffectedNames>,
    /// The nodes.
    pub nodes: AffectedNames,
    /// Whether some combinations of these scopes, targets and nodes do not have this change.
    pub has_exceptions: bool,
}

/// One side of a [`ValueChange`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ComparedValue {
    /// The value, shortened if it is long. `None` if the option is not set and has no known default.
    pub value: Option<String>,
    /// `FILE:LINE` of the first statement that provides the value. `None` for a default.
    pub location: Option<String>,
    /// Whether the same value comes from elsewhere for some of the scopes, targets or nodes.
    pub has_other_locations: bool,
}

/// A set of bindings, domains, nodes or the like.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedNames {
    /// A short phrase, such as `998 bindings` or `all nodes`.
    pub text: String,
    /// The size of the set.
    pub count: usize,
    /// The first members. Among targets, `*` stands for all that no stanza with this option matches.
    pub names: Vec<String>,
}

/// A stanza that some nodes gain or lose, or a binding or pathway that changes its group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StanzaChange {
    /// `added`, `removed` or `moved`.
    pub change: String,
    /// The stanza with those around it. For a move, this is its new place.
    pub stanza: String,
    /// The previous place of a moved stanza.
    pub from: Option<String>,
    /// The first statements of an added stanza.
    pub options: Vec<String>,
    /// The nodes.
    pub nodes: AffectedNames,
}

/// A reason why the mail server may behave differently in ways that are not listed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DiffNote {
    /// `limit`, `unreadable`, `node`, `file`, `uncertain` or `unchanged_unreadable`.
    pub code: String,
    /// The explanation, on one line.
    pub text: String,
}

impl DiffNote {
    /// The code of a note about text that is unknown both before and after the change.
    pub const UNCHANGED: &str = "unchanged_unreadable";
}

impl EffectiveDiff {
    /// Whether any value or stanza is known to change.
    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty() || !self.stanzas.is_empty()
    }

    /// The short form: a few lines that say how many were left out. It is empty if no value is known to change, so
    /// it never claims that a change has no effect.
    pub fn summary(&self) -> Vec<String> {
        if !self.has_changes() {
            return Vec::new();
        }

        let stanza_lines =
            MAX_SHORT_CHANGES.saturating_sub(self.changes.len()).max(MIN_SHORT_STANZAS);
        let stanzas = self.stanzas.iter().take(stanza_lines).map(StanzaChange::line);
        let changes =
            self.changes.iter().map(|change| format!("{} {}", change.line(), change.extent()));
        let mut lines: Vec<_> = stanzas.chain(changes).take(MAX_SHORT_CHANGES).collect();
        let rest = self.changes.len() + self.stanzas.len() + self.omitted - lines.len();
        if rest > 0 {
            lines.push(format!("and {rest} more"));
        }

        let notes: Vec<_> =
            self.notes.iter().filter(|note| note.code != DiffNote::UNCHANGED).collect();
        lines.extend(notes.iter().take(MAX_SHORT_NOTES).map(|note| note.text.clone()));
        let rest = notes.len().saturating_sub(MAX_SHORT_NOTES);
        if rest > 0 {
            lines.push(format!("further notes: {rest}"));
        }

        lines
    }
}

impl ComparedValue {
    fn describe(&self) -> String {
        match &self.value {
            None => "not set".to_owned(),
            Some(value) if self.location.is_none() => format!("{value} (default)"),
            Some(value) => value.clone(),
        }
    }
}

impl ValueChange {
    /// The option and its values, such as `max_retries: 4 -> 30`.
    pub fn line(&self) -> String {
        let before = self.before.describe();
        let after = self.after.describe();
        let detail = self.detail.as_ref().map(|detail| format!(" ({detail})")).unwrap_or_default();
        format!("{}: {before} -> {after}{detail}", self.option)
    }

    /// Where the change applies, such as `for binding b1, all domains, on all nodes`.
    pub fn extent(&self) -> String {
        let parts =
            self.scopes.iter().chain(&self.targets).map(|names| format!("{}, ", names.text));
        let parts: String = parts.collect();
        let start = if parts.is_empty() { "" } else { "for " };
        let end = if self.has_exceptions { ", with exceptions" } else { "" };
        format!("{start}{parts}on {}{end}", self.nodes.text)
    }
}

impl StanzaChange {
    /// The change without the stanza's options, such as `added Binding "b1" on all nodes`.
    pub fn line(&self) -> String {
        let from = self.from.as_ref().map(|from| format!("{from} to ")).unwrap_or_default();
        format!("{} {from}{} on {}", self.change, self.stanza, self.nodes.text)
    }
}
