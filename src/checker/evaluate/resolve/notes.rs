//! The qualifications of an answer. Each is given only if it can affect that answer.
//!
//! A *chain* lists the stanzas in which a node looks for an option, most specific first. Each *step* is one stanza, and
//! its *level* is its rank, such as "a domain in a binding". A *gap* is included text that is unknown, such as a
//! secret.

use ecconfigd_api::{EvaluationNote, EvaluationNoteKind as Kind, ValueOrigin};

use super::answer::{names_unless_all, origin};
use super::chain::{Chain, ChainStep, Doubt, Level, OptionRule};
use super::resolver::MAX_PATTERNS;
use super::sharing::is_throttle;
use super::{QueryScope, Resolved, Resolver};
use crate::options::{OptionScope, specs};
use crate::{FileLookup, Gap, GapCause, MergedStanza, NodeId, NodeSet, Nodes, Setting};

/// Maximum number of notes of one kind on one value, or on the answer as a whole.
const MAX_NOTES: usize = 10;

/// Distinct notes, each with the nodes that it applies to.
#[derive(Default)]
pub(super) struct Notes {
    entries: Vec<(EvaluationNote, NodeSet)>,
}

impl Notes {
    pub(super) fn add(&mut self, kind: Kind, text: String, nodes: &NodeSet) {
        self.add_with_alternative(kind, text, None, nodes);
    }

    /// Adds a note, or adds the nodes to an equal one. `other` is the setting that might take effect instead. Notes
    /// beyond the limit for their kind become a single one that says so.
    fn add_with_alternative(
        &mut self,
        kind: Kind,
        text: String,
        other: Option<ValueOrigin>,
        nodes: &NodeSet,
    ) {
        let count = self.entries.iter().filter(|(note, _)| note.kind == kind).count();
        let is_known = self.entries.iter().any(|(note, _)| note.text == text);
        let (text, alternative) = if is_known || count < MAX_NOTES {
            (text, other)
        } else {
            ("more notes of this kind are not shown".to_owned(), None)
        };
        match self.entries.iter_mut().find(|(note, _)| note.kind == kind && note.text == text) {
            Some((_, known)) => *known |= nodes,
            None => {
                let note = EvaluationNote { kind, text, alternative, nodes: Vec::new() };
                self.entries.push((note, nodes.clone()));
            }
        }
    }

    /// `all` are the nodes of the object that gets the notes.
    pub(super) fn finish(mut self, nodes: &Nodes, all: &NodeSet) -> Vec<EvaluationNote> {
        self.entries.sort_by_key(|(note, _)| note.kind);
        let named =
            |(note, on)| EvaluationNote { nodes: names_unless_all(nodes, &on, all), ..note };
        self.entries.into_iter().map(named).collect()
    }

    /// Adds the gaps that stop the mail server, wherever they are.
    pub(super) fn add_fatal_gaps(&mut self, root: MergedStanza<'_>, nodes: &NodeSet) {
        for gap in root.configuration().gaps().filter(|gap| gap.nodes.intersects(nodes)) {
            let (kind, consequence) = match gap.cause {
                GapCause::Missing => (
                    Kind::Uncertain,
                    "; unless it exists only on the node, the mail server probably does not start",
                ),
                GapCause::NoMainFile => (Kind::Incomplete, ", so no option is known to be set"),
                GapCause::SyntaxErrors | GapCause::Cycle => {
                    (Kind::Incomplete, ", so the mail server probably rejects the configuration")
                }
                _ => continue,
            };
            self.add(kind, format!("{}{consequence}", described(gap)), &(gap.nodes & nodes));
        }
    }

    /// Adds what applies to every option of the chain. `nodes` have the same search path.
    pub(super) fn add_for_scope<'c>(
        &mut self,
        resolver: &Resolver<'c>,
        scope: &QueryScope,
        chain: &Chain<'c>,
        nodes: &NodeSet,
    ) {
        let node = chain.node;
        let stanza_at =
            |level| chain.steps.iter().find(|step| step.level == level).map(|step| step.stanza);
        if let Some(setting) = chain.resolve("enable").setting()
            && stanza_at(Level::Listener).is_some()
            && setting.value().as_bool() == Some(false)
        {
            let text = format!("{} is disabled at {}", setting.stanza(), setting.location());
            self.add(Kind::Scope, text, nodes);
        }
        if let Some(setting) = chain.resolve("pathway").setting()
            && stanza_at(Level::Listener).is_some()
            && stanza_at(Level::Pathway).is_none()
        {
            let name = setting.masked();
            let location = setting.location();
            self.add(Kind::Scope, format!("pathway {name} at {location} is not defined"), nodes);
        }
        if let (Some(name), Some(used)) = (&scope.binding, stanza_at(Level::Binding)) {
            let mut defined = resolver.definitions(OptionScope::Binding, name).into_iter();
            if let Some(other) =
                defined.find(|&stanza| stanza != used && stanza.nodes().contains(node))
            {
                let text = format!("this answer is for {used}, but {other} is defined too");
                self.add(Kind::Uncertain, text, nodes);
            }
        }
        if chain.is_truncated {
            let text =
                format!("only the first {MAX_PATTERNS} regular expressions of a scope are used");
            self.add(Kind::Pattern, text, nodes);
        }
        self.add_for_local_changes(resolver, node, nodes);
    }

    /// Adds that `Local_Changes_File` can override any value, unless it is in the repository and so was read.
    fn add_for_local_changes(&mut self, resolver: &Resolver<'_>, node: NodeId, nodes: &NodeSet) {
        let local = resolver.outbound(None, None, node).resolve("local_changes_file");
        let path = match local {
            Resolved::Set(setting) => setting.value().text(),
            Resolved::Default(path) => Some(path),
            Resolved::Unset => None,
        };
        if let Some(path) = path.filter(|path| !path.is_empty())
            && !matches!(resolver.root.configuration().lookup(node, path), FileLookup::File(_))
        {
            let text = format!("`config set` and {path} on a node override the repository");
            self.add(Kind::LocalChanges, text, nodes);
        }
    }

    /// Adds that scripts decide which scope a message has.
    pub(super) fn add_for_scripts(
        &mut self,
        root: MergedStanza<'_>,
        scope: &QueryScope,
        nodes: &NodeSet,
    ) {
        if scope.binding.is_none() && scope.binding_group.is_none() && scope.domain.is_none() {
            return;
        }
        for stanza in root.children_in(OptionScope::Scriptlet) {
            if stanza.nodes().intersects(nodes) {
                let text = "Lua policy can choose another binding or routing domain for a message";
                self.add(Kind::RunTime, text.to_owned(), &(stanza.nodes() & nodes));
            }
        }
    }

    /// Adds what applies to one option.
    pub(super) fn add_for_value<'c>(
        &mut self,
        resolver: &Resolver<'c>,
        scope: &QueryScope,
        chain: &Chain<'c>,
        rule: OptionRule<'_>,
        nodes: &NodeSet,
    ) {
        let name = rule.name;
        // One more than the maximum results in the note that some are not shown.
        for (setting, doubt) in chain.alternatives(name).into_iter().take(MAX_NOTES + 1) {
            let (kind, text) = describe_alternative(resolver, scope, setting, doubt);
            self.add_with_alternative(kind, text, Some(origin(setting)), nodes);
        }

        for stanza in chain.stanzas().filter(|stanza| !rule.is_valid(stanza.scope())) {
            if let (Some(setting), Some(invalid_scope)) =
                (stanza.get(name, chain.node), stanza.scope())
            {
                let text = format!(
                    "the setting at {} is not used here, because the option is not valid in {}; \
                     the mail server probably rejects the configuration",
                    setting.location(),
                    invalid_scope.label()
                );
                self.add(Kind::Validity, text, nodes);
            }
        }

        let is_module = chain.levels.first().is_some_and(|&(level, _)| level == Level::Own);
        if rule.specs.is_empty() && !is_module {
            let text = "the option is not documented, so its scopes and default are unknown";
            self.add(Kind::Validity, text.to_owned(), nodes);
        }
        if is_adaptive(name)
            && !is_module
            && let Some(setting) = chain.resolve("adaptive_enabled").setting()
            && setting.value().as_bool() == Some(true)
        {
            let location = setting.location();
            let text = format!("adaptive delivery ({location}) can change the value at run time");
            self.add(Kind::RunTime, text, nodes);
        }

        // If the option does not fall back from a host to the top level, the host has a separate limit. It applies in
        // addition to that of the binding and domain.
        if chain.is_host() && !chain.admits(rule, Level::Global, Some(OptionScope::Global)) {
            let without_host =
                resolver.chain(&QueryScope { host: None, ..scope.clone() }, chain.node);
            let value = without_host.resolve(name);
            if let Some(limit) = value.masked() {
                let place = value
                    .setting()
                    .map_or("default".into(), |setting| setting.location().to_string());
                let text =
                    format!("the limit of the binding and domain also applies: {limit} ({place})");
                self.add(Kind::Scope, text, nodes);
            }
        }
    }

    /// Adds a gap that could change a value. Those that stop the mail server are reported separately.
    pub(super) fn add_gap(&mut self, gap: Gap<'_>, subject: &str, nodes: &NodeSet) {
        self.add(Kind::Incomplete, format!("{} and could change {subject}", described(gap)), nodes);
    }
}

/// Whether adaptive delivery can change the option.
fn is_adaptive(name: &str) -> bool {
    (is_throttle(name) && name.starts_with("outbound_"))
        || !specs(&format!("adaptive_{name}")).is_empty()
        || name == "suspend_delivery"
}

fn described(gap: Gap<'_>) -> String {
    match gap.include {
        Some(include) => format!("{gap} (included at {include})"),
        None => gap.to_string(),
    }
}

/// The gaps in the stanzas of the chain that do not stop the mail server.
pub(super) fn gaps_of<'c>(chain: &Chain<'c>) -> Vec<(ChainStep<'c>, Gap<'c>)> {
    use GapCause::{Limit, NotAnalyzed, Outside, Secret};
    let mut gaps = Vec::new();
    for &step in &chain.steps {
        // The stanza's own gaps come before those of the enclosing stanzas.
        for gap in step.stanza.gaps().take_while(|gap| gap.stanza == step.stanza) {
            if matches!(gap.cause, Outside | Secret | NotAnalyzed | Limit)
                && gap.nodes.contains(chain.node)
            {
                gaps.push((step, gap));
            }
        }
    }
    gaps
}

/// Whether the unknown text of `gap`, which is in the stanza of `step`, could change the value of the option. `winner`
/// is the setting that takes effect without it, if there is one.
pub(super) fn could_change(
    chain: &Chain<'_>,
    rule: OptionRule<'_>,
    step: ChainStep<'_>,
    gap: Gap<'_>,
    winner: Option<(ChainStep<'_>, Setting<'_>)>,
) -> bool {
    let mut settable_levels = chain
        .levels
        .iter()
        .filter(|&&(level, scope)| step.level.can_hold(level) && chain.admits(rule, level, scope));
    let Some((winning_step, setting)) = winner else { return settable_levels.next().is_some() };

    // A literal name, or an earlier pattern, outranks a pattern of the same level.
    let can_lose_tie =
        winning_step.stanza.pattern().is_some() && winning_step.stanza != step.stanza;
    if settable_levels.any(|&(level, _)| {
        level < winning_step.level || (level == winning_step.level && can_lose_tie)
    }) {
        return true;
    }
    // Otherwise the text would have to set the option again in the winner's stanza.
    winning_step.stanza.ancestors().any(|outer| outer == step.stanza)
        && gap.follows(setting, chain.node)
}

/// The note that `setting` would provide the value if the open question `doubt` had the other answer.
fn describe_alternative<'c>(
    resolver: &Resolver<'c>,
    scope: &QueryScope,
    setting: Setting<'c>,
    doubt: Doubt,
) -> (Kind, String) {
    let stanza = setting.stanza();
    let other = format!("{} ({})", setting.masked(), setting.location());
    let question = match doubt {
        Doubt::BindingBeforeGroupDomain => {
            let text = "the manual ranks the group's domain above the binding, but the vendor's \
                        knowledge base does the opposite, which gives";
            return (Kind::Uncertain, format!("{text} {other}"));
        }
        Doubt::UnknownPattern => {
            let name = if stanza.is("host") { &scope.host } else { &scope.domain };
            let reason = if let Some(pattern) = stanza.pattern()
                && let Some(name) = name
                && let Err(error) = resolver.match_pattern(pattern, name)
            {
                format!(" ({error})")
            } else {
                String::new()
            };
            let text = format!(
                "{stanza} cannot be evaluated{reason}; if it matches, the value is {other}"
            );
            return (Kind::Pattern, text);
        }
        Doubt::DefaultGroup => "a binding outside of groups inherits from the group \"default\"",
        Doubt::ListenBeforePeer => "Listen ranks above a Peer stanza of the listener",
        Doubt::WiderPeer => "a Peer stanza inherits from one with a shorter prefix",
        Doubt::PathwayBeforeListener => "a pathway ranks above the listener that selects it",
    };
    (
        Kind::Uncertain,
        format!("the manuals do not state whether {question}; if so, the value is {other}"),
    )
}
