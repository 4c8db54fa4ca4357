//! Reduces a scenario to one that violates the same rule, and in which everything is needed for that.

use super::oracle::Rule;
use super::run;
use super::scenario::{
    CommitSpec, Edit, Impact, NodeSpec, Pace, Policy, REPOSITORIES, Scenario, Step,
};

pub fn shrink(mut scenario: Scenario, rule: Rule) -> Scenario {
    let fails = |scenario: &Scenario| {
        run(scenario, false).violation.is_some_and(|found| found.rule == rule)
    };
    loop {
        let mut position = 0;
        let mut has_shrunk = false;
        while let Some(simpler) = simplifications(&scenario).into_iter().nth(position) {
            if fails(&simpler) {
                (scenario, has_shrunk) = (simpler, true);
            } else {
                position += 1;
            }
        }
        if !has_shrunk {
            return scenario;
        }
    }
}

/// The scenarios that are simpler in one respect.
fn simplifications(scenario: &Scenario) -> Vec<Scenario> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Scenario)| {
        let mut simpler = scenario.clone();
        change(&mut simpler);
        if simpler != *scenario {
            all.push(simpler);
        }
    };
    for index in (0..scenario.steps.len()).rev() {
        add(&|scenario| {
            let (delay, _) = scenario.steps.remove(index);
            if let Some((next, _)) = scenario.steps.get_mut(index) {
                *next += delay;
            }
        });
    }
    for index in (0..scenario.nodes.len()).rev() {
        add(&|scenario| scenario.nodes[index].is_present = false);
    }
    for (index, node) in scenario.nodes.iter().enumerate().filter(|(_, node)| node.is_present) {
        let NodeSpec { subcluster, site, is_canary, has_key, .. } = *node;
        add(&|scenario| {
            scenario.nodes[index] =
                NodeSpec { subcluster, site, is_canary, has_key, ..NodeSpec::ORDINARY }
        });
    }
    for (index, (_, step)) in scenario.steps.iter().enumerate() {
        add(&|scenario| scenario.steps[index].0 /= 2);
        let Step::Commit(commit) = *step else { continue };
        let edit = match commit.edit {
            Edit::File { file, .. } => Edit::File { file, effect: Impact::Good, every: 1 },
            undo => undo,
        };
        for simpler in [
            CommitSpec { global: None, ..commit },
            CommitSpec { node: None, ..commit },
            CommitSpec { pace: Pace::Planned, ..commit },
            CommitSpec { retries: false, ..commit },
            CommitSpec { edit, ..commit },
        ] {
            add(&|scenario| scenario.steps[index].1 = Step::Commit(simpler));
        }
    }
    for repository in 0..REPOSITORIES.len() {
        add(&|scenario| scenario.policy.waves[repository] = &[]);
        add(&|scenario| scenario.policy.frozen[repository] = false);
        add(&|scenario| scenario.policy.windows[repository] = &[]);
    }
    let Policy { waves, frozen, .. } = scenario.policy;
    add(&|scenario| scenario.policy = Policy { waves, frozen, ..Policy::NO_ROLLOUTS });
    all
}
