//! Puts a changed value into words.
//!
//! A *row* is one change of value, with the *units* (such as bindings), *targets* (such as domains) and nodes that have
//! it.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_api::{AffectedNames, ComparedValue, ValueChange};
use ecconfigd_base::message::shorten;
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::masking::{CHANGED, MASK, mask};

use super::by_side::{BySide, Side};
use super::compare::Row;
use super::sides::{CommonNode, CommonNodes, Sides};
use super::targets::{TargetId, Targets};
use super::units::{Family, TOP_LEVEL, Unit, UnitId};
use crate::Setting;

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
    /// Converts a row into the entry that users see, with a detail if the two values alone do not show the change.
    pub(super) fn describe(
        &self,
        sides: &Sides<'_>,
        targets: &Targets,
        row: &Row<'_>,
    ) -> ValueChange {
        // Finding the exceptions for "all except ..." visits every unit and target.
        sides.spend(self.units.len() + targets.count());
        let before = self.compared_value(sides, row, Side::Before);
        let mut after = self.compared_value(sides, row, Side::After);
        let BySide { before: old, after: new } = row.hits;
        let detail = match (old.setting, new.setting) {
            (Some(old), Some(new)) if row.transition.replaced_counter.is_some() => Some(format!(
                "counted in {}{} instead of {}",
                place(new),
                if after.has_other_locations { " and others" } else { "" },
                place(old)
            )),
            (Some(old), Some(new)) => {
                // Different values can look the same once they are masked and shortened.
                if before.value == after.value {
                    after.value = after.value.map(|text| text.replace(MASK, CHANGED));
                }
                let looks_same = before.value == after.value;
                list_change(old, new).or_else(|| looks_same.then(|| "differs further on".into()))
            }
            _ => None,
        };
        ValueChange {
            option: shown(self.name),
            before,
            after,
            detail,
            scopes: self.describe_units(row),
            targets: self.has_targets.then(|| self.describe_targets(targets, row)),
            nodes: nodes(sides, &row.nodes),
            // Merged rows can list a unit, a target and a node that do not have the change in that combination.
            has_exceptions: row.combinations
                != row.units.len() * row.targets.len() * row.nodes.len(),
        }
    }

    /// The value of a row on one side: that of its setting, or else the default if one is documented.
    fn compared_value(&self, sides: &Sides<'_>, row: &Row<'_>, side: Side) -> ComparedValue {
        let setting = row.hits[side].setting;
        ComparedValue {
            value: match setting {
                Some(setting) => Some(value(sides, setting)),
                None if self.default.is_empty() => None,
                None => Some(self.default.to_owned()),
            },
            location: setting.map(|setting| shown(&setting.location().to_string())),
            has_other_locations: row.has_other_locations[side],
        }
    }

    /// Names the units of a row, such as `all bindings except a`. Returns `None` if it has only the top level.
    fn describe_units(&self, row: &Row<'_>) -> Option<AffectedNames> {
        let names: Vec<_> =
            row.units.iter().map(|UnitId(unit)| self.units[unit].name.as_str()).collect();
        if names == [TOP_LEVEL] {
            return None;
        }
        let affected: HashSet<_> = names.iter().copied().collect();
        let present = self.units.iter().filter(|unit| unit.nodes.intersects(&row.nodes));
        let others = present.map(|unit| unit.name.as_str()).filter(|name| !affected.contains(name));
        let others: BTreeSet<_> = others.collect();

        let label =
            |name: &'_ str| if name == TOP_LEVEL { "the top level" } else { name }.to_owned();
        let names: Vec<_> = names.into_iter().map(label).collect();
        let others: Vec<_> = others.into_iter().map(label).collect();
        let text = match self.family {
            Family::Domains | Family::Hosts => phrase("binding", &names, &others),
            Family::Pathways if names.len() == 1 => format!("pathway {}", listed(&names)),
            Family::Pathways => format!("pathways {}", listed(&names)),
            Family::Peers if names.len() > 2 => phrase("endpoint", &names, &others),
            Family::Peers | Family::Other => listed(&names),
        };
        Some(affected_names(text, &names))
    }

    /// Names the targets of a row, such as `domain a.test` or `all domains except a.test`.
    fn describe_targets(&self, targets: &Targets, row: &Row<'_>) -> AffectedNames {
        let noun = match self.family {
            Family::Hosts => "host",
            Family::Peers => "peer",
            _ => "domain",
        };
        let name = |TargetId(target): TargetId| match &targets.arguments_by_target[target][..] {
            [] => "*".to_owned(),
            [first, second] if row.transition.is_overlap => {
                format!("{} and {}", targets.arguments[*first], targets.arguments[*second])
            }
            // Any other target has the index of the argument that it stands for.
            _ => targets.arguments[target].clone(),
        };
        let names: Vec<_> = row.targets.iter().map(name).collect();
        let text = if row.transition.is_overlap {
            let more = if names.len() > 1 { " or another such pair" } else { "" };
            format!("any {noun} that matches both {}{more}", listed(&names[..1]))
        } else if row.targets.contains(targets.other()) {
            let unaffected = targets.named().filter(|&target| !row.targets.contains(target));
            let exceptions: Vec<_> = unaffected.map(name).collect();
            if exceptions.is_empty() {
                format!("all {noun}s")
            } else {
                format!("all {noun}s except {}", listed(&exceptions))
            }
        } else {
            format!("{noun}{} {}", if names.len() == 1 { "" } else { "s" }, listed(&names))
        };
        affected_names(text, &names)
    }
}

/// Describes a set of common nodes.
pub(super) fn nodes(sides: &Sides<'_>, nodes: &CommonNodes) -> AffectedNames {
    let label = |node: CommonNode| sides.label(node).to_owned();
    let names: Vec<_> = nodes.iter().map(label).collect();
    let others: Vec<_> = (&sides.all() - nodes).iter().map(label).collect();
    // "All nodes" would be wrong if some were not compared.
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

/// Describes `names` briefly, such as `nodes a and b` or `all nodes except c`. `others` are all the remaining ones.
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
    if names.len() > MAX_IN_PHRASE {
        first.push(format!("{} more", names.len() - MAX_IN_PHRASE));
    }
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
    if stanza.parent().is_some() { shown(&stanza.to_string()) } else { "the top level".to_owned() }
}

/// Summarizes the change of a long list, such as `adds a; removes b`, because the values are shown shortened. Returns
/// `None` for short lists and for those with a password.
fn list_change(old: Setting<'_>, new: Setting<'_>) -> Option<String> {
    let items = |setting: Setting<'_>| -> BTreeSet<String> {
        setting.value().items().map(|item| item.to_string()).collect()
    };
    let before = items(old);
    let after = items(new);
    // A password may be recognizable only from its surroundings, so an item that is shown alone could reveal it.
    let has_password = |setting: Setting<'_>| setting.masked() != setting.value().to_string();
    if before.len().max(after.len()) <= MAX_IN_PHRASE || has_password(old) || has_password(new) {
        return None;
    }

    let mut parts = Vec::new();
    for (verb, changed) in [("adds", &after - &before), ("removes", &before - &after)] {
        if !changed.is_empty() {
            parts.push(format!("{verb} {}", listed(&Vec::from_iter(changed))));
        }
    }
    Some(if parts.is_empty() { "same items".to_owned() } else { parts.join("; ") })
}
