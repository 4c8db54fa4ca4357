//! Compares the effective values of two revisions.
//!
//! | file | content |
//! |---|---|
//! | `by_side`, `sides` | the two configurations, their common nodes, and the work budget |
//! | `suspects` | finds the options whose effective values may differ |
//! | `units` | the bindings, endpoints and pathways, each with the stanzas that it falls back to |
//! | `families` | which of these units an option applies to |
//! | `targets`, `overlap` | the domains, hosts and peers that one option can tell apart |
//! | `layers`, `compare` | the values of one option in each stanza, and the differences that result |
//! | `describe`, `stanzas`, `notes` | the parts of the result |
//! | `values` | the same differences as data, for checks |
//!
//! # Example
//!
//! ```text
//! Max_Outbound_Connections = 32
//! Binding_Group "bulk" {
//!   Domain "a.test" { Max_Outbound_Connections = 10 }    # The change makes this 20.
//!   Binding "one" { Domain "a.test" { Max_Outbound_Connections = 5 } }
//!   Binding "two" {}
//!   Binding "three" {}
//! }
//! ```
//!
//! - The *sides* are the configurations before and after the change. The edited option is the only *suspect*.
//! - The *units* are the things that have a value: the bindings `one`, `two`, `three` and the implicit `default`.
//! - The `Domain` stanzas are *selectors*: their *argument*, `a.test`, selects the mail to which they apply.
//! - The *targets* are the cases that the selectors tell apart: `a.test`, and any other domain.
//! - A *place* is where a unit looks for the option: directly in a stanza, or among the selectors of a stanza. Three
//!   places have it here: the selectors of `one`, the selectors of `bulk`, and the top level. The *family*, here that
//!   of bindings and domains, determines the places and their order.
//! - A *layer* is what one place contains on one side. The selectors of `bulk` have the layer `{a.test: 10}` before
//!   and `{a.test: 20}` after. If nodes read different files, a place can have several layers on one side.
//!
//! A unit gets its value for a target from the first layer that has one. So `one` keeps 5 for `a.test`, and all keep 32
//! for other domains. `two` and `three` have the same places, so they form a *class* that is compared once. The result
//! is one *row*: 10 becomes 20 for the units `two` and `three` and the target `a.test`, on all nodes.
//!
//! # Cost
//!
//! The cost does not grow with the product of bindings, domains and nodes. Only suspect options are compared, and
//! bindings and nodes that get an option from the same stanzas are compared once. The tests check the result against
//! `resolve` for every combination.

mod by_side;
mod compare;
mod describe;
mod families;
mod layers;
mod notes;
mod overlap;
mod sides;
mod stanzas;
mod suspects;
mod targets;
#[cfg(test)]
mod tests;
mod units;
mod values;

use ecconfigd_api::{AffectedNames, DiffNote, EffectiveDiff, StanzaChange, ValueChange};

pub use self::by_side::BySide;
use self::by_side::Side;
use self::compare::{Occurrences, RowVisitor};
use self::sides::Sides;
use self::suspects::Suspects;
use self::units::Units;
pub use self::values::{ChangedValue, ChangedValues, changed_values};
use super::Configurations;
use super::source::option_key;
use super::tree::KeyMap;

/// Maximum number of changed values, and of stanzas, that are listed.
const MAX_LISTED: usize = 500;

/// A file that differs between two revisions.
#[derive(Clone, Copy, Debug)]
pub struct ChangedFile<'a> {
    /// The path in the working copy.
    pub path: &'a str,
    /// What its name suggests, for the note if no node reads it.
    pub kind: ChangedFileKind,
}

/// What a file is meant to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangedFileKind {
    /// A part of the mail server's configuration.
    Configuration,
    /// A Lua script.
    Script,
    /// Anything else.
    Other,
}

/// The effective values that differ between two revisions, on all nodes or on one.
///
/// `changed` lists all files that differ. Those that cannot be compared get a note.
pub fn effective_diff(
    before: &Configurations,
    after: &Configurations,
    changed: &[ChangedFile<'_>],
    node: Option<&str>,
) -> EffectiveDiff {
    let sites = BySide { before, after };
    let mut diff = compare_all(&Sides::new(sites.map(|site| &site.mail_server), node));
    let managers = sites.map(|site| &site.manager);
    let has_manager =
        managers.iter().any(|manager| manager.files().any(|(_, nodes)| !nodes.is_empty()));
    if node.is_none() && has_manager {
        add_manager(&mut diff, compare_all(&Sides::new(managers, None)));
    }
    notes::add_files(&mut diff.notes, sites, changed, node);
    notes::finish(&mut diff.notes);
    diff
}

/// Compares the configurations of one program: first the values, then the stanzas, then what cannot be compared.
fn compare_all(sides: &Sides<'_>) -> EffectiveDiff {
    let mut diff = EffectiveDiff::default();
    let suspects = suspects::find(sides);
    diff.notes = compare_suspects(sides, &suspects, &mut |subject, targets, rows| {
        for row in compare::condensed(rows) {
            if diff.changes.len() < MAX_LISTED {
                diff.changes.push(subject.describe(sides, targets, &row));
            } else {
                diff.omitted += 1;
            }
        }
    });
    stanzas::add(sides, &mut diff);
    notes::add_reordered_scripts(sides, &mut diff.notes);
    notes::add_unknown(sides, &mut diff.notes);
    diff
}

/// Passes the changes of these options to `visit`, and returns what is uncertain about them.
fn compare_suspects<'c>(
    sides: &Sides<'c>,
    suspects: &Suspects<'c>,
    visit: RowVisitor<'_, 'c>,
) -> Vec<DiffNote> {
    if suspects.is_empty() {
        return Vec::new();
    }
    let units = Units::new(sides);
    // One pass over each tree finds the stanzas that set any of the suspect options.
    let mut options: KeyMap<Occurrences<'_>> =
        suspects.keys().map(|name| (option_key(name), BySide::default())).collect();
    for side in Side::BOTH {
        for option in sides.configurations[side].options() {
            if let Some(found) = options.get_mut(&option.name_key()) {
                found[side].push(option);
            }
        }
    }

    let mut notes = Vec::new();
    for (name, suspect) in suspects.iter().take_while(|_| sides.spend(1)) {
        let occurrences = &options[&option_key(name)];
        notes.extend(families::compare_option(sides, &units, name, suspect, occurrences, visit));
    }
    notes
}

/// Adds what changes only for the cluster manager, which shares many files with the mail server.
fn add_manager(diff: &mut EffectiveDiff, mut manager: EffectiveDiff) {
    let nodes = AffectedNames { text: "the cluster manager".into(), count: 0, names: Vec::new() };
    manager.changes.retain(|new| {
        let is_same = |known: &ValueChange| {
            known.option == new.option && known.before == new.before && known.after == new.after
        };
        !diff.changes.iter().any(is_same)
    });
    manager.stanzas.retain(|new| {
        !diff.stanzas.iter().any(|known| known.change == new.change && known.stanza == new.stanza)
    });

    let changes = manager.changes.into_iter();
    diff.changes.extend(changes.map(|change| ValueChange { nodes: nodes.clone(), ..change }));
    diff.changes.sort_by(|left, right| left.option.cmp(&right.option));
    let stanzas = manager.stanzas.into_iter();
    diff.stanzas.extend(stanzas.map(|stanza| StanzaChange { nodes: nodes.clone(), ..stanza }));
    diff.omitted += manager.omitted;
    diff.notes.extend(manager.notes.into_iter().filter(notes::applies_to_manager));
}
