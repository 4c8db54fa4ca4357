//! Lists the stanzas that are added, removed or moved.
//!
//! A *member* is a binding or pathway. It keeps its identity when it moves to another group.

use std::collections::HashMap;

use ecconfigd_api::{EffectiveDiff, StanzaChange};

use super::MAX_LISTED;
use super::by_side::Side;
use super::describe::{self, shown};
use super::sides::{CommonNodes, Sides};
use super::suspects::is_member;
use super::units::is_selector;
use crate::{MergedStanza, NodeSet};

/// Maximum number of statements that are shown for an added stanza.
const MAX_OPTIONS: usize = 20;

#[derive(Clone, Copy)]
enum Edit<'c> {
    Added,
    Removed,
    MovedFrom(MergedStanza<'c>),
}

/// Lists the stanzas. A member that a node loses in one place and gains in another has moved.
pub(super) fn add(sides: &Sides<'_>, diff: &mut EffectiveDiff) {
    let mut removed = only_on(sides, Side::Before);
    let mut removed_members: HashMap<_, Vec<usize>> = HashMap::new();
    for (index, (stanza, _)) in removed.iter().enumerate() {
        if let Some(identity) = member_identity(*stanza) {
            removed_members.entry(identity).or_default().push(index);
        }
    }

    for (stanza, mut added_on) in only_on(sides, Side::After) {
        if let Some(identity) = member_identity(stanza)
            && let Some(origins) = removed_members.get(&identity)
        {
            for &origin in origins.iter().take_while(|_| sides.spend(1)) {
                let (from, removed_on) = &mut removed[origin];
                let moved_on = &added_on & removed_on;
                record_edit(sides, diff, Edit::MovedFrom(*from), stanza, &moved_on);
                added_on -= &moved_on;
                *removed_on -= &moved_on;
            }
        }
        record_edit(sides, diff, Edit::Added, stanza, &added_on);
    }
    for (stanza, removed_on) in &removed {
        record_edit(sides, diff, Edit::Removed, *stanza, removed_on);
    }
}

/// What identifies a binding or pathway in any group.
fn member_identity(stanza: MergedStanza<'_>) -> Option<String> {
    is_member(stanza).then(|| format!("{:?} {:?}", stanza.scope(), stanza.normalized_argument()))
}

/// Adds the edit to `diff`, unless no node has it. Beyond the limit, it is only counted.
fn record_edit(
    sides: &Sides<'_>,
    diff: &mut EffectiveDiff,
    edit: Edit<'_>,
    stanza: MergedStanza<'_>,
    nodes: &CommonNodes,
) {
    if nodes.is_empty() {
        return;
    }
    if diff.stanzas.len() == MAX_LISTED {
        diff.omitted += 1;
        return;
    }
    let (change, from, options) = match edit {
        Edit::Added => ("added", None, statements(sides, stanza, nodes)),
        Edit::Removed => ("removed", None, Vec::new()),
        Edit::MovedFrom(origin) => ("moved", Some(shown(&origin.to_string())), Vec::new()),
    };
    diff.stanzas.push(StanzaChange {
        change: change.to_owned(),
        stanza: shown(&stanza.to_string()),
        from,
        options,
        nodes: describe::nodes(sides, nodes),
    });
}

/// The stanzas that some nodes have only on this side, with those nodes. A stanza that comes or goes with its parent is
/// left out, unless one of the two is a member. `Domain`, `Host` and `Peer` stanzas show only as changed values.
fn only_on<'c>(sides: &Sides<'c>, side: Side) -> Vec<(MergedStanza<'c>, CommonNodes)> {
    let stanzas = sides.configurations[side].stanzas().filter(|stanza| !is_selector(*stanza));
    let found = stanzas.filter_map(|stanza| {
        let mut nodes = sides.only_on(side, stanza);
        if !nodes.is_empty() && !is_member(stanza) {
            let parent = stanza.ancestors().skip(1).find(|outer| !is_selector(*outer))?;
            // A member that moves is not listed with its content, so what it gains must be listed here.
            if !is_member(parent) {
                nodes -= &sides.only_on(side, parent);
            }
        }
        (!nodes.is_empty()).then_some((stanza, nodes))
    });
    found.collect()
}

/// What a new stanza sets on these nodes, as lines such as `Domain "a.test" > Name = 1`. Members are left out, because
/// they get their own entries.
fn statements(sides: &Sides<'_>, stanza: MergedStanza<'_>, nodes: &CommonNodes) -> Vec<String> {
    let mut lines = Vec::new();
    let mut pending = vec![(String::new(), stanza)];
    let is_read = |readers: &NodeSet| sides.common(Side::After, readers).intersects(nodes);
    while let Some((prefix, stanza)) = pending.pop() {
        let winners = stanza.options().flat_map(|option| option.winners());
        // One more than the maximum is enough to notice below that the list must be cut short.
        for (setting, _) in winners.filter(|(_, readers)| is_read(readers)).take(MAX_OPTIONS + 1) {
            let name = shown(setting.name());
            let value = describe::value(sides, setting);
            lines.push(format!("{prefix}{name} = {value}"));
        }
        let children =
            stanza.children().filter(|child| !is_member(*child) && is_read(child.nodes()));
        let children: Vec<_> = children.take(MAX_OPTIONS + 1).collect();
        // An empty inner stanza would otherwise not appear at all.
        if !prefix.is_empty() && children.is_empty() && stanza.options().next().is_none() {
            lines.push(prefix.trim_end_matches([' ', '>']).to_owned());
        }
        if lines.len() > MAX_OPTIONS {
            lines.truncate(MAX_OPTIONS);
            lines.push("...".to_owned());
            break;
        }
        // `pending` is a stack, so this visits the first child first.
        for child in children.into_iter().rev() {
            let argument = child.argument().map(|text| format!(" \"{text}\"")).unwrap_or_default();
            let heading = shown(&format!("{}{argument}", child.name()));
            pending.push((format!("{prefix}{heading} > "), child));
        }
    }
    lines
}
