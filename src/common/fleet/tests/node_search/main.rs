//! Visits every state that a node can reach, with its real loop, and checks the guarantees of `docs/nodes.md`.
//!
//! | file | contents |
//! |---|---|
//! | `host` | a mail server, its live directory, and what each release does to it |
//! | `machine` | carries out the actions of a run on that host |
//! | `world` | the node, the host and the servers' orders |
//! | `events` | what the servers, faults and people do |
//! | `promises` | what must hold, given what the mail server has loaded and what the node has reported |
//! | `search` | the breadth-first search |
//!
//! Waves, stops, a full disk and unreachable servers are not limited. Faults and manual actions are *disturbances*, and
//! a scope allows a number of those, in every order. Files that fail late do so within the bake time, and the node sees
//! a mail server that a person has started before it fails again. The steps inside a swap
//! are left to `tests/eccfg/reverts`, and the `confirm` time to the tests in `timing`.

mod events;
mod host;
mod machine;
mod promises;
mod search;
mod timing;
mod world;

use host::Effect::{Bad, Good, Invalid, Late, Open, Refused, Templates};
use host::{Effect, Neighbor, Scenario, Start};

const ANY: &[Effect] = &[Good, Bad, Late, Refused];

/// The scenarios to search, and how far.
#[derive(Debug)]
struct Scope {
    start: Start,
    can_restart: bool,
    neighbor: Neighbor,
    has_waves: bool,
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
        Self { can_restart: true, ..Self::manual(start, disturbances, effects) }
    }

    fn manual(start: Start, disturbances: usize, effects: &'static [&'static [Effect]]) -> Self {
        Self {
            start,
            can_restart: false,
            neighbor: Neighbor::None,
            has_waves: false,
            disturbances,
            effects,
        }
    }

    fn in_waves(self) -> Self {
        Self { has_waves: true, ..self }
    }

    fn beside(self, neighbor: Neighbor) -> Self {
        Self { neighbor, ..self }
    }

    fn check(&self) {
        let mut combinations = vec![Vec::new()];
        for choices in self.effects {
            let extend = |effects: &Vec<Effect>| {
                Vec::from_iter(choices.iter().map(|next| [&effects[..], &[*next]].concat()))
            };
            combinations = combinations.iter().flat_map(extend).collect();
        }
        let Self { start, can_restart, neighbor, has_waves, .. } = *self;
        let mut states = 0;
        for effects in combinations {
            let scenario = Scenario { start, can_restart, neighbor, has_waves, effects };
            match search::explore(&scenario, self.disturbances) {
                Ok(count) => states += count,
                Err(counterexample) => panic!("{counterexample}\nin {scenario:?}"),
            }
        }
        println!("{self:?}: {states} states");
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
fn waves_the_probe_and_the_check() {
    Scope::with_restart(Start::Identical, 1, &[&[Good], &[Good, Open, Late, Invalid]])
        .in_waves()
        .check();
}

#[test]
fn undo_of_another_change() {
    Scope::manual(Start::Identical, 1, &[&[Good], &[Bad], &[Bad]]).check();
}

#[test]
fn two_daemons() {
    for neighbor in [Neighbor::Filter, Neighbor::MailServer] {
        Scope::with_restart(Start::Identical, 1, &[&[Good], ANY]).beside(neighbor).check();
        Scope::manual(Start::Identical, 1, &[&[Good], ANY]).beside(neighbor).check();
    }
}

#[test]
fn first_contact() {
    Scope::with_restart(Start::Edited, 0, &[&[Templates], ANY]).check();
    Scope::with_restart(Start::Elsewhere, 0, &[&[Templates], ANY]).check();
    Scope::with_restart(Start::Adopted, 0, &[ANY, ANY]).check();
    Scope::manual(Start::Adopted, 0, &[ANY, ANY]).check();
    Scope::manual(Start::New, 0, &[ANY, ANY]).check();
    Scope::with_restart(Start::Edited, 1, &[&[Templates], &[Good, Bad]]).in_waves().check();
}

#[test]
#[ignore = "takes minutes; .ci/extended runs it"]
fn large_scopes() {
    let scopes = [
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
        Scope::manual(Start::Identical, 1, &[&[Good], ANY, &[Good, Open, Invalid]]).in_waves(),
        Scope::manual(Start::Identical, 2, &[&[Good], ANY]).beside(Neighbor::Filter),
        Scope::with_restart(Start::Identical, 2, &[&[Good], ANY]).beside(Neighbor::MailServer),
    ];
    // Each has its own thread, so that one run shows the counterexamples of all.
    std::thread::scope(|threads| {
        for scope in &scopes {
            threads.spawn(|| scope.check());
        }
    });
}
