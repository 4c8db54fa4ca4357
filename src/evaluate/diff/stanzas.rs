//! Lists the stanzas that are added, removed or moved.

use std::collections::HashMap;

use ecconfigd_api::{EffectiveDiff, StanzaChange};

use super::MAX_LISTED;
use super::describe::{self, shown};
use super::sides::Sides;
use super::suspects::is_member;
use super::units::is_selector;
use crate::{MergedStanza, NodeSet};

/// Maximum number of statements that are shown for an added stanza.
const MAX_OPTIONS: usize = 20;

pub(super) fn add(sides: &Sides<'_>, diff: &mut EffectiveDiff) {
    let [mut removed, added] = [0, 1].map(|side| only_on(sides, side));
    let identity = |it: MergedStanza<'_>| {
        is_member(it).then(|| format!("{:?} {:?}", it.scope(), it.normalized_argument()))
    };
    let mut members: HashMap<_, Vec<usize>> = HashMap::new();
    for (index, (stanza, _)) in removed.iter().enumerate() {
        identity(*stanza).into_iter().for_each(|it| members.entry(it).or_default().push(index));
    }
    let mut list = |change: &str, stanza: MergedStanza<'_>, from, nodes: &NodeSet| {
        if diff.stanzas.len() == MAX_LISTED {
            diff.omitted += 1;
            return;
        }
        diff.stanzas.push(StanzaChange {
            change: change.to_owned(),
            stanza: shown(&stanza.to_string()),
            from,
            options: if change == "added" { statements(sides, stanza, nodes) } else { Vec::new() },
            nodes: describe::nodes(sides, nodes),
        });
    };
    for (stanza, mut nodes) in added {
        let origins = identity(stanza).and_then(|it| members.get(&it));
        for &origin in origins.into_iter().flatten().take_while(|_| sides.spend(1)) {
            let (from, left) = &mut removed[origin];
            let moved = &nodes & left;
            if !moved.is_empty() {
                list("moved", stanza, Some(shown(&from.to_string())), &moved);
                (nodes, *left) = (&nodes - &moved, &*left - &moved);
            }
        }
        if !nodes.is_empty() {
            list("added", stanza, None, &nodes);
        }
    }
    for (stanza, nodes) in removed.iter().filter(|(_, nodes)| !nodes.is_empty()) {
        list("removed", *stanza, None, nodes);
    }
}

/// The stanzas that some nodes have only on this side. Those inside them are left out, except for a group's members.
fn only_on<'c>(sides: &Sides<'c>, side: usize) -> Vec<(MergedStanza<'c>, NodeSet)> {
    let stanzas = sides.configurations[side].stanzas().filter(|it| !is_selector(*it));
    let found = stanzas.filter_map(|stanza| {
        let mut nodes = sides.only_on(side, stanza);
        if !nodes.is_empty() && !is_member(stanza) {
            let parent = stanza.ancestors().skip(1).find(|it| !is_selector(*it))?;
            // A member that moves is not listed with its content, so what it gains must be listed here.
            if !is_member(parent) {
                nodes = &nodes - &sides.only_on(side, parent);
            }
        }
        (!nodes.is_empty()).then_some((stanza, nodes))
    });
    found.collect()
}

/// What a new stanza sets on these nodes, at any depth.
fn statements(sides: &Sides<'_>, stanza: MergedStanza<'_>, nodes: &NodeSet) -> Vec<String> {
    let mut lines = Vec::new();
    let mut pending = vec![(String::new(), stanza)];
    let is_read = |readers: &NodeSet| sides.common(1, readers).intersects(nodes);
    while let Some((prefix, stanza)) = pending.pop() {
        let winners = stanza.options().flat_map(|option| option.winners());
        for (setting, _) in winners.filter(|(_, it)| is_read(it)).take(MAX_OPTIONS + 1) {
            let name = shown(setting.name());
            let value = describe::value(sides, setting);
            lines.push(format!("{prefix}{name} = {value}"));
        }
        let children = stanza.children().filter(|it| !is_member(*it) && is_read(it.nodes()));
        let children: Vec<_> = children.take(MAX_OPTIONS + 1).collect();
        if !prefix.is_empty() && children.is_empty() && stanza.options().next().is_none() {
            lines.push(prefix.trim_end_matches([' ', '>']).to_owned());
        }
        if lines.len() > MAX_OPTIONS {
            lines.truncate(MAX_OPTIONS);
            lines.push("...".to_owned());
            break;
        }
        for child in children.into_iter().rev() {
            let argument = child.argument().map(|it| format!(" \"{it}\"")).unwrap_or_default();
            pending.push((
                format!("{prefix}{} > ", shown(&(child.name().to_owned() + &argument))),
                child,
            ));
        }
    }
    lines
}
