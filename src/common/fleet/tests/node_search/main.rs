//! Visits every state that a node can reach, with its real decisions, and checks the guarantees of `docs/nodes.md`.
//!
//! | file | contents |
//! |---|---|
//! | `host` | a mail server, its live directory, and what each release does to it |
//! | `agent` | carries out the node's actions, as `eccfg` does |
//! | `events` | what the servers, faults and people do |
//! | `promises` | what must hold, given what the mail server has loaded and what the node has reported |
//! | `search` | the breadth-first search |
//!
//! Waves, stops, a full disk and unreachable servers are not limited. Faults and manual actions are *disturbances*, and
//! a scope allows a number of those, in every order. Files that fail late do so within the bake time, and the node sees
//! a mail server that a person has started before it fails again. The steps inside a swap
//! are left to `tests/eccfg/reverts`, and the `confirm` time to the tests in `timing`.

mod agent;
mod events;
mod host;
mod promises;
mod search;
mod timing;

use host::Effect::{Bad, Good, Late, Refused, Templates};
use host::{Effect, Scenario, Start};

const ANY: &[Effect] = &[Good, Bad, Late, Refused];

/// The scenarios to search, and how far.
struct Scope {
    start: Start,
    can_restart: bool,
    disturbances: usize,
    /// What each release may do to the mail server. The first one is stable at the start.
    effects: &'static [&'static [Effect]],
}

impl Scope {
    fn with_restart(
        start: Start,
        disturbances: usize,
        effects: &'static [&'static [Effect]],
    ) -> Self {
        Self { start, can_restart: true, disturbances, effects }
    }

    fn manual(start: Start, disturbances: usize, effects: &'static [&'static [Effect]]) -> Self {
        Self { start, can_restart: false, disturbances, effects }
    }

    fn check(&self) {
        let mut combinations = vec![Vec::new()];
        for choices in self.effects {
            let extend = |effects: &Vec<Effect>| {
                Vec::from_iter(choices.iter().map(|next| [&effects[..], &[*next]].concat()))
            };
            combinations = combinations.iter().flat_map(extend).collect();
        }
        let mut states = 0;
        for effects in combinations {
            let scenario = Scenario { start: self.start, can_restart: self.can_restart, effects };
            match search::explore(&scenario, self.disturbances) {
                Ok(count) => states += count,
                Err(counterexample) => panic!("{counterexample}\nin {scenario:?}"),
            }
        }
        let Self { start, can_restart, disturbances, effects } = self;
        println!(
            "{start:?}, restart {can_restart}, {disturbances} disturbances, {effects:?}: {states} states"
        );
    }
}

#[test]
fn one_change_with_a_restart_command() {
    Scope::with_restart(Start::Identical, 1, &[&[Good], ANY]).check();
}

#[test]
fn one_change_without_a_restart_command() {
    Scope::manual(Start::Identical, 1, &[&[Good], ANY]).check();
}

#[test]
fn several_changes_without_disturbances() {
    Scope::with_restart(Start::Identical, 0, &[&[Good], &[Good, Late], ANY]).check();
    Scope::manual(Start::Identical, 0, &[&[Good], &[Bad], &[Bad]]).check();
    Scope::with_restart(Start::Identical, 0, &[&[Good], &[Bad], &[Bad], &[Bad], &[Bad]]).check();
}

#[test]
fn first_contact() {
    Scope::with_restart(Start::Edited, 0, &[&[Templates], ANY]).check();
    Scope::with_restart(Start::Elsewhere, 0, &[&[Templates], ANY]).check();
    Scope::with_restart(Start::Adopted, 0, &[ANY, ANY]).check();
    Scope::manual(Start::Adopted, 0, &[ANY, ANY]).check();
    Scope::manual(Start::New, 0, &[ANY, ANY]).check();
}

#[test]
#[ignore = "takes minutes; .ci/extended runs it"]
fn large_scopes() {
    for scope in [
        Scope::with_restart(Start::Identical, 1, &[&[Good], ANY, ANY]),
        Scope::with_restart(Start::Identical, 2, &[&[Good], ANY]),
        Scope::manual(Start::Identical, 1, &[&[Good], ANY, ANY]),
        Scope::manual(Start::Identical, 2, &[&[Good], ANY]),
        Scope::with_restart(Start::Identical, 0, &[&[Good], &[Bad], &[Late], &[Refused], ANY]),
        Scope::with_restart(Start::Edited, 1, &[&[Templates], ANY]),
        Scope::manual(Start::Edited, 1, &[&[Templates], ANY]),
        Scope::with_restart(Start::New, 1, &[ANY, ANY]),
        Scope::manual(Start::New, 1, &[ANY, ANY]),
        Scope::with_restart(Start::Elsewhere, 1, &[&[Templates], ANY]),
        Scope::with_restart(Start::Adopted, 1, &[ANY, ANY]),
    ] {
        scope.check();
    }
}
