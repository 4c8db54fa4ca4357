//! Puts a changed value into words.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_api::{AffectedNames, ComparedValue, ValueChange};
use ecconfigd_base::message::shorten;
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::masking::{CHANGED, MASK, mask};

use super::compare::Row;
use super::sides::Sides;
use super::targets::Targets;
use super::units::{Family, Unit};
use crate::{NodeId, NodeSet, Setting};

/// Maximum number of names in a phrase, and in a list.
const MAX_IN_PHRASE: usize = 3;
const MAX_NAMES: usize = 100;
/// Maximum length of a name or value, in characters.
const MAX_TEXT: usize = 160;

/// One option in one family of scopes.
pub(super) struct Subject<'a> {
    pub name: &'a str,
    pub family: Family,
    pub units: &'a [Unit],
    /// Empty if it is unknown.
    pub default: &'static str,
    /// Whether the option is valid for a domain, host or peer.
    pub has_targets: bool,
}

impl Subject<'_> {
    pub(super) fn describe(
        &self,
        sides: &Sides<'_>,
        targets: &Targets,
        row: &Row<'_>,
    ) -> ValueChange {
        sides.spend(self.units.len() + targets.matches.len());
        let [before, mut after] = [0, 1].map(|side| {
            let setting = row.hits[side].setting;
            let default = || (!self.default.is_empty()).then(|| self.default.to_owned());
            ComparedValue {
                value: setting.map(|it| value(sides, it)).or_else(default),
                location: setting.map(|it| shown(&it.location().to_string())),
                has_other_locations: row.has_other_locations[side],
            }
        });
        let detail = match row.hits.map(|hit| hit.setting) {
            [Some(old), Some(new)] if row.transition.buckets.is_some() => Some(format!(
                "counted in {}{} instead of {}",
                place(new),
                if after.has_other_locations { " and others" } else { "" },
                place(old)
            )),
            [Some(old), Some(new)] => {
                let is_alike = before.value == after.value;
                if is_alike {
                    after.value = after.value.map(|it| it.replace(MASK, CHANGED));
                }
                let is_hidden = before.value == after.value;
                list_change(old, new).or_else(|| is_hidden.then(|| "differs further on".into()))
            }
            _ => None,
        };
        ValueChange {
            option: shown(self.name),
            before,
            after,
            detail,
            scopes: self.scopes(row),
            targets: self.has_targets.then(|| self.targets(targets, row)),
            nodes: nodes(sides, &row.nodes),
            has_exceptions: row.cells != row.units.len() * row.targets.len() * row.nodes.len(),
        }
    }

    fn scopes(&self, row: &Row<'_>) -> Option<AffectedNames> {
        let names: Vec<_> = row.units.iter().map(|it| self.units[it.0].name.as_str()).collect();
        if names == [""] {
            return None;
        }
        let affected: HashSet<_> = names.iter().copied().collect();
        let present = self.units.iter().filter(|unit| unit.nodes.intersects(&row.nodes));
        let others = present.map(|unit| unit.name.as_str()).filter(|it| !affected.contains(it));
        let others = Vec::from_iter(others.collect::<BTreeSet<_>>());
        let label = |name: &'_ str| if name.is_empty() { "the top level" } else { name }.to_owned();
        let [names, others] = [names, others].map(|it| Vec::from_iter(it.into_iter().map(label)));
        let text = match self.family {
            Family::Domains | Family::Hosts => phrase("binding", &names, &others),
            Family::Pathways if names.len() == 1 => format!("pathway {}", listed(&names)),
            Family::Pathways => format!("pathways {}", listed(&names)),
            Family::Peers if names.len() > 2 => phrase("endpoint", &names, &others),
            Family::Peers | Family::Other => listed(&names),
        };
        Some(affected_names(text, &names))
    }

    fn targets(&self, targets: &Targets, row: &Row<'_>) -> AffectedNames {
        let noun = match self.family {
            Family::Hosts => "host",
            Family::Peers => "peer",
            _ => "domain",
        };
        let name = |NodeId(target): NodeId| match &targets.matches[target][..] {
            [] => "*".to_owned(),
            [one, other] if row.transition.is_overlap => {
                format!("{} and {}", targets.arguments[*one], targets.arguments[*other])
            }
            _ => targets.arguments[target].clone(),
        };
        let names: Vec<_> = row.targets.iter().map(name).collect();
        let text = if row.transition.is_overlap {
            let more = if names.len() > 1 { " or another such pair" } else { "" };
            format!("any {noun} that matches both {}{more}", listed(&names[..1]))
        } else if row.targets.contains(NodeId(targets.other())) {
            let others = (0..targets.other()).map(NodeId).filter(|&it| !row.targets.contains(it));
            match Vec::from_iter(others.map(name)) {
                others if others.is_empty() => format!("all {noun}s"),
                others => format!("all {noun}s except {}", listed(&others)),
            }
        } else {
            format!("{noun}{} {}", if names.len() == 1 { "" } else { "s" }, listed(&names))
        };
        affected_names(text, &names)
    }
}

/// Describes a set of common nodes.
pub(super) fn nodes(sides: &Sides<'_>, nodes: &NodeSet) -> AffectedNames {
    let label = |NodeId(pair): NodeId| sides.pairs[pair].0.to_owned();
    let names: Vec<_> = nodes.iter().map(label).collect();
    let others: Vec<_> = (&sides.all() - nodes).iter().map(label).collect();
    let is_whole = !sides.is_filtered && sides.unpaired.is_empty();
    let text = if is_whole && (others.is_empty() || names.len() > MAX_IN_PHRASE) {
        phrase("node", &names, &others)
    } else {
        listed(&names)
    };
    affected_names(text, &names)
}

/// Makes text from a file safe to show on one line.
pub(super) fn shown(text: &str) -> String {
    shorten(&mask(text), MAX_TEXT).chars().map(printable_char).collect()
}

/// The masked value of a setting.
pub(super) fn value(sides: &Sides<'_>, setting: Setting<'_>) -> String {
    let span = setting.value().location().span;
    if sides.spend(span.end.saturating_sub(span.start)) {
        shorten(&setting.masked(), MAX_TEXT).chars().map(printable_char).collect()
    } else {
        "...".to_owned()
    }
}

/// `others` are the members that `names` lacks.
fn phrase(noun: &str, names: &[String], others: &[String]) -> String {
    match (names.len(), others.len()) {
        (_, 0) => format!("all {noun}s"),
        (1, _) => format!("{noun} {}", listed(names)),
        (..=MAX_IN_PHRASE, _) => format!("{noun}s {}", listed(names)),
        (_, ..=MAX_IN_PHRASE) => format!("all {noun}s except {}", listed(others)),
        (count, _) => format!("{count} {noun}s ({}, ...)", shown(&names[0])),
    }
}

/// Such as `a, b and c`, or `a, b, c and 4 more`.
pub(super) fn listed(names: &[String]) -> String {
    let mut first: Vec<_> = names.iter().take(MAX_IN_PHRASE).map(|name| shown(name)).collect();
    first.extend(
        (names.len() > first.len()).then(|| format!("{} more", names.len() - MAX_IN_PHRASE)),
    );
    match first.pop() {
        Some(last) if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        last => last.unwrap_or_default(),
    }
}

fn affected_names(text: String, names: &[String]) -> AffectedNames {
    let first = names.iter().take(MAX_NAMES).map(|name| shown(name));
    AffectedNames { text, count: names.len(), names: first.collect() }
}

fn place(setting: Setting<'_>) -> String {
    let stanza = setting.stanza();
    stanza.parent().map_or_else(|| "the top level".to_owned(), |_| shown(&stanza.to_string()))
}

/// The items that a long list gains and loses. The values are shortened, and hard to compare anyway.
fn list_change(old: Setting<'_>, new: Setting<'_>) -> Option<String> {
    let [before, after] =
        [old, new].map(|it| it.value().items().map(|it| it.to_string()).collect::<BTreeSet<_>>());
    // A password may be recognizable only from its surroundings.
    let has_password = |it: Setting<'_>| it.masked() != it.value().to_string();
    if before.len().max(after.len()) <= MAX_IN_PHRASE || has_password(old) || has_password(new) {
        return None;
    }
    let parts = [("adds", &after - &before), ("removes", &before - &after)].into_iter();
    let parts = parts.filter(|(_, items)| !items.is_empty());
    let parts: Vec<_> =
        parts.map(|(verb, items)| format!("{verb} {}", listed(&Vec::from_iter(items)))).collect();
    Some(if parts.is_empty() { "same items".to_owned() } else { parts.join("; ") })
}
