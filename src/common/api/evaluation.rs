//! The effective values of options in one scope, as `eccfg eval` reports them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The effective value of one option, or of all options that are set, in one scope.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Evaluation {
    /// The scope in the words of a query, such as `binding_group bulk binding b1`. Empty for the global scope.
    pub scope: String,
    /// The option, if the query names one.
    pub option: Option<String>,
    /// The nodes that were evaluated.
    pub nodes: Vec<String>,
    /// The values, ordered by option. An option has one entry for each set of nodes with the same answer, largest
    /// set first.
    pub values: Vec<EffectiveValue>,
    /// What applies to all values.
    pub notes: Vec<EvaluationNote>,
}

/// The value of one option on some nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct EffectiveValue {
    /// The option's name, in lower case.
    pub option: String,
    /// The nodes that have this answer. Empty if all evaluated nodes have it.
    pub nodes: Vec<String>,
    /// The value, with passwords masked, or `None` if the option is not set and has no documented default.
    pub value: Option<String>,
    /// The statement that sets the value, or `None` for the default.
    pub origin: Option<ValueOrigin>,
    /// Earlier statements in the same stanza on any of these nodes, latest first. At most 20.
    pub overrides: Vec<ValueOrigin>,
    /// Statements in the stanzas that come later in the chain, on any of these nodes. At most 20.
    pub hides: Vec<ValueOrigin>,
    /// The stanzas that are searched, in order, with `global` for the top level. Empty if no option is named.
    pub chain: Vec<String>,
    /// What a throttle or limit counts together.
    pub sharing: Option<LimitSharing>,
    /// Whether a change takes effect only after a mail server restart.
    pub needs_restart: bool,
    /// Why the mail server might use another value.
    pub notes: Vec<EvaluationNote>,
}

/// A statement that sets an option.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct ValueOrigin {
    /// The value, with passwords masked.
    pub value: String,
    /// The path in the working copy.
    pub file: String,
    /// The 1-based line of the option's name.
    pub line: u32,
    /// The line of the value, or of its last item.
    pub last_line: u32,
    /// The enclosing stanzas, such as `Binding "a" > Domain "example.com"`, or `global`.
    pub stanza: String,
    /// The revision that last changed the statement, if known.
    pub revision: Option<u64>,
    /// The author of that revision.
    pub author: Option<String>,
}

/// What a throttle or limit counts together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct LimitSharing {
    /// Whether several bindings, domains or hosts count against the one limit.
    pub is_shared: bool,
    /// A phrase such as `shared by bindings b1 and b2, for all domains together`.
    pub text: String,
    /// The first 100 of the bindings that count against the limit.
    pub bindings: Vec<String>,
    /// The number of these bindings.
    pub binding_count: usize,
}

/// A qualification of an answer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct EvaluationNote {
    /// The subject of the note.
    pub kind: EvaluationNoteKind,
    /// A complete statement for users, which includes the alternative and its place but not the nodes.
    pub text: String,
    /// The statement that might take effect instead.
    pub alternative: Option<ValueOrigin>,
    /// The nodes that the note applies to. Empty if it applies to all nodes of the enclosing object.
    pub nodes: Vec<String>,
}

/// The subject of an [`EvaluationNote`].
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum EvaluationNoteKind {
    /// The vendor's manuals are silent or disagree.
    Uncertain,
    /// A file that cannot be read could change the value.
    Incomplete,
    /// A regular expression cannot be evaluated.
    Pattern,
    /// A stanza that the query names is not defined or is disabled, or the limit of another scope applies too.
    Scope,
    /// The option is undocumented, or is set where it is not valid.
    Validity,
    /// Adaptive delivery or a script can change the value at run time.
    RunTime,
    /// The node's `Local_Changes_File` can override the value.
    LocalChanges,
    /// A kind that this version does not know.
    #[serde(other)]
    Unknown,
}
