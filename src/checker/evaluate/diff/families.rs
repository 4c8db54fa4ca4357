//! Splits the comparison of one option by the ways in which its stanzas inherit from each other.
//!
//! Each way is a *family*: bindings with domains, bindings with hosts, endpoints with peers, and pathways. The
//! bindings, endpoints and pathways are its *units*. One setting, such as a global one, can matter to several families.

use ecconfigd_api::DiffNote;

use super::by_side::BySide;
use super::compare::{Occurrences, RowVisitor, compare};
use super::describe::{Subject, shown};
use super::notes;
use super::sides::Sides;
use super::suspects::Suspect;
use super::units::{Ancestry, Family, LISTENERS, TOP_LEVEL, Unit, Units, is_selector};
use crate::options::OptionScope::{
    self, Binding, BindingGroup, Domain, Global, Host, Listen, Pathway, PathwayGroup, Peer,
};
use crate::options::{OptionSpec, specs};
use crate::{MergedOption, MergedStanza};

/// Passes the changes of one option to `visit`, and returns what is uncertain about them.
pub(super) fn compare_option<'c>(
    sides: &Sides<'c>,
    units: &Units,
    name: &str,
    suspect: &Suspect<'c>,
    options: &Occurrences<'c>,
    visit: RowVisitor<'_, 'c>,
) -> Vec<DiffNote> {
    let reach = Reach::of(name, sides, units);
    let families = [
        (Family::Domains, &units.bindings),
        (Family::Hosts, &units.bindings),
        (Family::Peers, &reach.endpoints),
        (Family::Pathways, &reach.pathways),
    ];
    let mut doubts = Vec::new();
    for (family, family_units) in families {
        let used = select(options, |option| reach.is_used_by(family, option));
        let has_targets = family.selector().is_some_and(|scope| is_valid_in(name, &[scope]));
        let subject = Subject {
            name,
            family,
            units: family_units,
            default: default_in(name, family),
            has_targets,
        };
        doubts.extend(compare(sides, &subject, suspect, &used, visit));
    }
    if units.has_peer_pathways && !reach.endpoints.is_empty() && is_valid_in(name, &[Pathway]) {
        doubts.push("pathways that Peer stanzas select are compared separately");
    }

    // A stanza that no family uses, such as a module's, inherits nothing and is compared with its own earlier version.
    // One comparison has one default, so these stanzas are grouped by their defaults.
    let remaining = select(options, |option| {
        !families.iter().any(|&(family, _)| reach.is_used_by(family, option))
    });
    let mut defaults: Vec<_> = remaining.iter().flatten().copied().map(own_default).collect();
    defaults.sort_unstable();
    defaults.dedup();
    for default in defaults {
        let with_default = select(&remaining, |option| own_default(option) == default);
        let stanzas = stanzas_as_units(sides, units, &with_default);
        let subject =
            Subject { name, family: Family::Other, units: &stanzas, default, has_targets: false };
        doubts.extend(compare(sides, &subject, suspect, &with_default, visit));
    }
    doubts.iter().map(|doubt| notes::uncertain(name, doubt)).collect()
}

/// The units for which an option is valid.
struct Reach<'n> {
    name: &'n str,
    /// Whether it is valid for bindings or domains.
    is_outbound: bool,
    endpoints: Vec<Unit>,
    /// The pathways and the [`top_level_unit`]. Empty if the option is valid for neither pathways nor their groups.
    pathways: Vec<Unit>,
}

impl<'n> Reach<'n> {
    /// Selects the units for which the manuals allow the option with this name.
    fn of(name: &'n str, sides: &Sides<'_>, units: &Units) -> Self {
        sides.spend(units.endpoints.len() + units.pathways.len());
        let applies_to = |endpoint: &&Unit| {
            endpoint.listener.is_some_and(|listener| is_valid_for_listener(name, listener))
        };
        let endpoints: Vec<_> = units.endpoints.iter().filter(applies_to).cloned().collect();

        let mut pathways = Vec::new();
        if is_valid_in(name, &[Pathway, PathwayGroup]) {
            pathways.clone_from(&units.pathways);
            // A changed global value must be reported even if no endpoint or pathway inherits it. So the top level is
            // compared too, as if it were a pathway that sets nothing itself.
            pathways.push(top_level_unit(sides, &endpoints));
        }
        let is_outbound = is_valid_in(name, &[Binding, BindingGroup, Domain]);
        Self { name, is_outbound, endpoints, pathways }
    }

    /// Whether the units of a family can get their value from this occurrence of the option.
    fn is_used_by(&self, family: Family, option: MergedOption<'_>) -> bool {
        let stanza = option.stanza();
        let Some(scope) = stanza.scope() else { return false };
        if option.spec().is_none() || !stanza.ancestors().all(is_well_formed) {
            return false;
        }
        let mut enclosing = stanza.ancestors().filter_map(MergedStanza::scope);
        match (family, scope) {
            (Family::Domains, Binding | BindingGroup | Domain | Global) => self.is_outbound,
            (Family::Hosts, Host) => true,
            // An endpoint falls back to the pathway that it selects, and then to the top level.
            (Family::Peers, Global | Pathway | PathwayGroup) => !self.endpoints.is_empty(),
            (Family::Peers, _) => enclosing
                .any(|outer| LISTENERS.contains(&outer) && is_valid_for_listener(self.name, outer)),
            (Family::Pathways, Global | Pathway | PathwayGroup) => {
                !self.pathways.is_empty()
                    && enclosing.all(|outer| matches!(outer, Global | Pathway | PathwayGroup))
            }
            _ => false,
        }
    }
}

/// A unit without stanzas, which therefore has the global value. It leaves out the nodes that have one of `endpoints`,
/// where changes are reported for the endpoints instead.
fn top_level_unit(sides: &Sides<'_>, endpoints: &[Unit]) -> Unit {
    let mut nodes = sides.all();
    for endpoint in endpoints {
        nodes -= &endpoint.nodes;
    }
    let ancestry = BySide::same(Ancestry::default());
    Unit { name: TOP_LEVEL.to_owned(), listener: None, ancestry, nodes }
}

/// Whether a stanza is documented in its place, and has an argument if it needs one.
fn is_well_formed(stanza: MergedStanza<'_>) -> bool {
    match stanza.scope() {
        Some(Domain | Host | Peer) => is_selector(stanza),
        Some(Binding | Pathway) => stanza.argument().is_some(),
        scope => scope.is_some(),
    }
}

fn spec_in(name: &str, scopes: &[OptionScope]) -> Option<&'static OptionSpec> {
    specs(name).iter().find(|spec| spec.scopes.iter().any(|scope| scopes.contains(scope)))
}

fn is_valid_in(name: &str, scopes: &[OptionScope]) -> bool {
    spec_in(name, scopes).is_some()
}

/// An option of `Listen` or `Peer` that is documented for no particular listener counts for all of them.
fn is_valid_for_listener(name: &str, listener: OptionScope) -> bool {
    is_valid_in(name, &[listener])
        || (is_valid_in(name, &[Listen, Peer]) && !is_valid_in(name, &LISTENERS))
}

/// The documented default, or an empty string if there is none.
fn default_in(name: &str, family: Family) -> &'static str {
    let scopes: &[OptionScope] = match family {
        Family::Domains => &[Binding, BindingGroup, Domain],
        Family::Peers => &[Listen, Peer],
        Family::Pathways => &[Pathway, PathwayGroup],
        // A host has no limit of its own unless a stanza sets one.
        Family::Hosts if name == "max_outbound_connections" => return "-1",
        Family::Hosts | Family::Other => return "",
    };
    spec_in(name, scopes).or(specs(name).first()).map_or("", |spec| spec.default)
}

fn own_default(option: MergedOption<'_>) -> &'static str {
    option.spec().map_or("", |spec| spec.default)
}

fn select<'c>(
    options: &Occurrences<'c>,
    is_wanted: impl Fn(MergedOption<'c>) -> bool,
) -> Occurrences<'c> {
    BySide::from_fn(|side| {
        options[side].iter().copied().filter(|&option| is_wanted(option)).collect()
    })
}

/// One unit for each stanza that has the option on either side.
fn stanzas_as_units(sides: &Sides<'_>, units: &Units, options: &Occurrences<'_>) -> Vec<Unit> {
    let after = sides.configurations.after;
    let removed = options.before.iter().filter(|old| after.option(old.key()).is_none());
    let unit = |stanza: MergedStanza<'_>| Unit {
        name: shown(&stanza.to_string()),
        listener: None,
        ancestry: BySide::same(Ancestry::of(Some(stanza.key()), None)),
        nodes: units.on_both_sides(sides, stanza),
    };
    options.after.iter().chain(removed).map(|option| unit(option.stanza())).collect()
}
