//! Combines the losses with the same effect into one warning, because one removed line can cause many.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_evaluate::{Location, MergedStanza, NodeSet};
use ecconfigd_momentum::config::{Code, Span};

use super::{Change, Risk, openings};

/// Maximum number of names in a message.
const MAX_LISTED: usize = 3;

/// A message, without the names of the things that it is about.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LossMessage {
    code: Code,
    start: String,
    end: String,
}

impl LossMessage {
    pub(super) fn new(code: Code, start: impl Into<String>, end: impl Into<String>) -> Self {
        Self { code, start: start.into(), end: end.into() }
    }
}

/// Where the lost thing came from.
#[derive(Clone, Copy)]
pub(super) enum LossOrigin<'c> {
    /// A line of the new revision.
    Line(Location<'c>),
    /// A stanza of the old revision, and the file that had the text.
    Removed { stanza: MergedStanza<'c>, file: Option<&'c str> },
}

impl<'c> LossOrigin<'c> {
    pub(super) fn stanza(stanza: MergedStanza<'c>) -> Self {
        let file = stanza.openings().next().map(|opening| opening.location.file);
        Self::Removed { stanza, file }
    }
}

struct Loss<'c> {
    names: BTreeSet<String>,
    place: Location<'c>,
    nodes: NodeSet,
}

pub(super) struct Losses<'a, 'c> {
    change: &'a Change<'c>,
    by_effect: BTreeMap<LossMessage, Loss<'c>>,
}

impl<'a, 'c> Losses<'a, 'c> {
    pub(super) fn new(change: &'a Change<'c>) -> Self {
        Self { change, by_effect: BTreeMap::new() }
    }

    pub(super) fn add(
        &mut self,
        effect: LossMessage,
        name: String,
        origin: LossOrigin<'c>,
        nodes: &NodeSet,
    ) {
        let nodes = nodes - &self.change.unknown_after;
        if !nodes.is_empty() {
            self.insert(effect, name, origin, nodes);
        }
    }

    /// Reports that a budget was used up, so that a large change cannot get past `refuse_risks`.
    pub(super) fn add_incomplete(&mut self) {
        let message = "the change is too large to rule out that it stops some mail";
        let after = self.change.after;
        let effect = LossMessage::new(Code::BlockedMail, message, "");
        self.insert(
            effect,
            String::new(),
            LossOrigin::stanza(after.root()),
            after.nodes().all().clone(),
        );
    }

    fn insert(
        &mut self,
        effect: LossMessage,
        name: String,
        origin: LossOrigin<'c>,
        nodes: NodeSet,
    ) {
        if let Some(loss) = self.by_effect.get_mut(&effect) {
            loss.names.insert(name);
            loss.nodes |= &nodes;
        } else if let Some(place) = self.place(origin, &nodes) {
            self.by_effect.insert(effect, Loss { names: [name].into(), place, nodes });
        }
    }

    /// The nearest place to removed text: a stanza around it, the start of its file, or the start of the main file.
    fn place(&self, origin: LossOrigin<'c>, nodes: &NodeSet) -> Option<Location<'c>> {
        let after = self.change.after;
        let (stanza, file) = match origin {
            LossOrigin::Line(line) => return Some(line),
            LossOrigin::Removed { stanza, file } => (stanza, file),
        };
        let remaining = stanza.ancestors().filter_map(|stanza| after.stanza(stanza.key()));
        let lines: Vec<_> = remaining.flat_map(|stanza| openings(stanza, nodes)).collect();
        if let Some(line) = lines.iter().find(|line| Some(line.file) == file).or(lines.first()) {
            return Some(*line);
        }
        let file = file.filter(|file| after.readers(file).intersects(nodes));
        let file = file.or_else(|| nodes.iter().find_map(|node| after.main_file(node)))?;
        Some(Location { file, line: 1, span: Span::default() })
    }

    pub(super) fn into_risks(self) -> impl Iterator<Item = Risk<'c>> {
        let root = self.change.after.root().key();
        self.by_effect.into_iter().map(move |(effect, loss)| Risk {
            code: effect.code,
            identity: (root, String::new()),
            message: format!("{}{}{}", effect.start, listed(&loss.names), effect.end),
            places: vec![loss.place],
            is_removal: true,
            nodes: loss.nodes,
        })
    }
}

/// Such as `a, b and c`, or `a, b, c and 4 more`.
pub(super) fn listed(names: &BTreeSet<String>) -> String {
    let mut shown: Vec<_> = names.iter().take(MAX_LISTED).cloned().collect();
    if names.len() > MAX_LISTED {
        shown.push(format!("{} more", names.len() - MAX_LISTED));
    }
    let last = shown.pop().unwrap_or_default();
    if shown.is_empty() { last } else { format!("{} and {last}", shown.join(", ")) }
}
