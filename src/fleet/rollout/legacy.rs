//! The rollout state of versions up to 5.1, and its conversion.
//!
//! Those versions rolled out a subcluster and `global` separately, so a release is assembled from two states. Stable
//! revisions, stops, pauses and holds are converted. A rollout that was in progress starts again at its first wave.

use std::collections::BTreeMap;

use ecconfigd_api::{FailedNode, NumberedCommit, Release, RolloutStop, Timestamp};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;
use serde::{Deserialize, Serialize};

use super::plan::PlanRequest;
use super::state::{ReleaseHeads, RepositoryHead, RolloutState, Stop, Track};

/// The state of one repository as version 5.1 stores it. It has all fields, because a leader passes it on to members
/// that have not been upgraded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegacyRollouts {
    /// Incremented by each change.
    pub serial: u64,
    /// `None` if nodes run the newest revision.
    stable: Option<NumberedCommit>,
    /// Newest last.
    underway: Vec<LegacyRollout>,
    withdrawn: Vec<Id>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    held: BTreeMap<String, NumberedCommit>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    requested: Vec<RequestedPlan>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct RequestedPlan {
    after: Id,
    commit: Id,
    plan: LegacyPlan,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LegacyRollout {
    target: NumberedCommit,
    plan: LegacyPlan,
    released: Vec<Option<u32>>,
    state: LegacyPhase,
    #[serde(default)]
    attempt: u32,
    #[serde(default)]
    fleet: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum LegacyPhase {
    Running,
    Paused,
    Stopped(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LegacyPlan {
    waves: Vec<LegacyWave>,
    bake: u32,
    max_failed: u32,
    at_once: u32,
    #[serde(rename = "patience")]
    node_timeout: u32,
    #[serde(rename = "goes_back")]
    reverts_on_failure: bool,
    #[serde(default)]
    is_frozen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum LegacyWave {
    Share(u8),
    Nodes(Vec<String>),
}

/// What is known about a subcluster that has no [`RolloutState`] yet.
#[derive(Clone, Copy)]
pub struct UnconvertedSubcluster<'a> {
    /// The name of the subcluster.
    pub name: &'a str,
    /// The heads of the subcluster and of `global`.
    pub newest: Release,
    /// The subcluster's state of version 5.1.
    pub own: Option<&'a LegacyRollouts>,
    /// That of `global`.
    pub global: Option<&'a LegacyRollouts>,
    /// [`RolloutState::proven_global`], if `global` already has a new state.
    pub proven_global: Option<NumberedCommit>,
    /// The current settings.
    pub settings: &'a Settings,
    /// The time that a stop gets, because version 5.1 did not record one.
    pub now: Timestamp,
}

impl UnconvertedSubcluster<'_> {
    /// The state that applies until the leader has stored one. It assigns only stable and pinned revisions.
    pub fn preview(&self) -> RolloutState {
        self.state(|_, revision| revision.commit)
    }

    /// The state to store; `None` if version 5.1 has left nothing that affects nodes. `content` returns
    /// [`RepositoryHead::content`] for a revision of a repository.
    pub fn convert(&self, content: impl Fn(&str, NumberedCommit) -> Id) -> Option<RolloutState> {
        if !self.parts().any(LegacyRollouts::affects_nodes) {
            return None;
        }
        let mut state = self.state(content);
        let mut stopped = self.parts().filter_map(LegacyRollouts::stopped);
        match stopped.any(|(rollout, _)| rollout.plan.reverts_on_failure) {
            true => state.revert_nodes([]),
            false => _ = state.next_generation(),
        }
        Some(state)
    }

    fn parts(&self) -> impl Iterator<Item = &LegacyRollouts> {
        self.own.into_iter().chain(self.global.filter(|_| self.name != GLOBAL))
    }

    fn state(&self, content: impl Fn(&str, NumberedCommit) -> Id) -> RolloutState {
        let global = self.global.and_then(|global| global.stable).or(self.proven_global);
        let own = self.own.and_then(|own| own.stable);
        let stable = Release {
            own: own.unwrap_or(self.newest.own),
            global: global.unwrap_or(self.newest.global),
        };
        let withdrawn = self.parts().flat_map(|part| part.withdrawn.iter().rev().copied());
        RolloutState {
            track: own.or(global).map(|_| self.track(stable, content)),
            held: self.holds(stable),
            withdrawn: withdrawn.collect(),
            ..RolloutState::default()
        }
    }

    /// A node that is held only in `global` becomes held in every subcluster, because its own is not recorded.
    fn holds(&self, stable: Release) -> BTreeMap<String, Release> {
        let pinned = |node: &String| {
            let part = |part: Option<&LegacyRollouts>| part?.held.get(node).copied();
            let (own, global) = (part(self.own), part(self.global));
            Release { own: own.unwrap_or(stable.own), global: global.unwrap_or(stable.global) }
        };
        let nodes = self.parts().flat_map(|part| part.held.keys());
        nodes.map(|node| (node.clone(), pinned(node))).collect()
    }

    fn track(&self, stable: Release, content: impl Fn(&str, NumberedCommit) -> Id) -> Track {
        let head = |name, part: NumberedCommit| RepositoryHead {
            commit: part.commit,
            revision: part.revision,
            content: content(name, part),
        };
        let heads = |release: Release| ReleaseHeads {
            own: head(self.name, release.own),
            global: head(GLOBAL, release.global),
        };
        let target = |part: Option<&LegacyRollouts>| Some(part?.underway.last()?.target);
        // The planner treats the commits after these as new, and lifts a stop only if they change its files.
        let newest = Release {
            own: target(self.own).unwrap_or(stable.own),
            global: target(self.global).unwrap_or(stable.global),
        };
        let mut rollouts = self.parts().filter_map(|part| part.underway.last());
        let is_paused = rollouts.any(|rollout| rollout.state == LegacyPhase::Paused);
        let plan = self.parts().find_map(LegacyRollouts::plan);
        Track {
            newest: heads(newest),
            stop: self.stop(stable),
            paused_by: is_paused.then(|| "an administrator".to_owned()),
            // The waves may have come from `--waves`. Without them, the release would go to all nodes at once.
            requested: plan.map(|plan| plan.request(self.settings)).unwrap_or_default(),
            ..Track::new(heads(stable))
        }
    }

    fn stop(&self, base: Release) -> Option<Stop> {
        let (rollout, text) = self.own?.stopped()?;
        let global = if self.name == GLOBAL { rollout.target } else { base.global };
        // Compares text: version 5.1 stored only the message, and the result is only displayed.
        let aborted_by = text.strip_prefix("aborted by ").map(str::to_owned);
        let (node, reason) = text.split_once(": ").unwrap_or(("unknown node", text));
        let node = FailedNode { node: node.to_owned(), reason: reason.to_owned(), failure: None };
        let nodes = if aborted_by.is_some() { Vec::new() } else { vec![node] };
        let details = RolloutStop {
            subcluster: self.name.to_owned(),
            release: Release { own: rollout.target, global },
            base,
            time: self.now.seconds(),
            wave: Some(rollout.released.len()),
            aborted_by,
            failed: nodes.len(),
            nodes,
            reverts: rollout.plan.reverts_on_failure,
            gates: None,
        };
        Some(Stop { details, waves: rollout.plan.waves.len() })
    }
}

impl LegacyRollouts {
    /// An empty state with this serial number.
    pub fn with_serial(serial: u64) -> Self {
        Self { serial, ..Self::default() }
    }

    /// Whether any node may run something other than the newest revision.
    pub fn affects_nodes(&self) -> bool {
        self.stable.is_some() || !self.held.is_empty()
    }

    fn stopped(&self) -> Option<(&LegacyRollout, &str)> {
        let rollout = self.underway.last()?;
        match &rollout.state {
            LegacyPhase::Stopped(text) => Some((rollout, text)),
            _ => None,
        }
    }

    fn plan(&self) -> Option<&LegacyPlan> {
        let requested = self.requested.last().map(|request| &request.plan);
        requested.or(self.underway.last().map(|rollout| &rollout.plan))
    }
}

impl LegacyPlan {
    /// A group that no longer exists is replaced by the smallest possible wave.
    fn request(&self, settings: &Settings) -> PlanRequest {
        let name = |wave: &LegacyWave| match wave {
            LegacyWave::Share(percent) => format!("{percent}%"),
            LegacyWave::Nodes(patterns) => {
                let group = settings.groups.iter().find(|(_, group)| *group.nodes == **patterns);
                group.map_or_else(|| "1%".to_owned(), |(name, _)| name.clone())
            }
        };
        PlanRequest { waves: self.waves.iter().map(name).collect(), bake: Some(self.bake) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ecconfigd_api::{AssignmentKind, RolloutPhase};

    use super::*;
    use crate::rollout::{NodeTable, Planner, PlannerInput, RolloutStates, replicated_status};

    fn revision(revision: u8) -> NumberedCommit {
        NumberedCommit { commit: Id::from_bytes([revision; 20]), revision: revision.into() }
    }

    fn release(own: u8, global: u8) -> Release {
        Release { own: revision(own), global: revision(global) }
    }

    /// The revision after `stable` has reached all nodes of the first wave.
    fn underway(stable: u8, state: LegacyPhase) -> LegacyRollouts {
        let plan = LegacyPlan {
            waves: vec![LegacyWave::Nodes(vec!["mta*".into()]), LegacyWave::Share(100)],
            bake: 60,
            max_failed: 0,
            at_once: 20,
            node_timeout: 180,
            reverts_on_failure: true,
            is_frozen: false,
        };
        let (target, released) = (revision(stable + 1), vec![Some(u32::MAX)]);
        let underway = vec![LegacyRollout { target, plan, released, state, attempt: 0, fleet: 1 }];
        LegacyRollouts { stable: Some(revision(stable)), underway, ..LegacyRollouts::default() }
    }

    /// The previews, and the states after conversion and one planning step. `west` is at revision 2 and `global` at
    /// 12, and the settings have no waves.
    fn upgrade(own: &LegacyRollouts, global: &LegacyRollouts) -> [RolloutStates; 2] {
        let settings = &Settings::parse(br#"group "canary" { nodes = ( "mta*" ) }"#).unwrap();
        let (mut previews, mut states, mut heads) = Default::default();
        let now = Timestamp::default();
        for (name, own, head) in [("west", own, 2), (GLOBAL, global, 12)] {
            let (own, global, newest) = (Some(own), Some(global), release(head, 12));
            let old = UnconvertedSubcluster {
                name,
                newest,
                own,
                global,
                proven_global: None,
                settings,
                now,
            };
            RolloutStates::insert(&mut previews, name.into(), old.preview());
            let state = old.convert(|_, revision| revision.commit);
            RolloutStates::extend(&mut states, state.map(|state| (name.to_owned(), state)));
            let NumberedCommit { commit, revision } = newest.own;
            let head = RepositoryHead { commit, revision, content: commit };
            BTreeMap::insert(&mut heads, name.to_owned(), head);
        }
        let step = Planner::default().step(&PlannerInput {
            zones: &Default::default(),
            now,
            epoch: 0,
            states: &states,
            heads: &heads,
            settings,
            nodes: &NodeTable::default(),
            has_asked_all_members: false,
            has_heard_all_members: false,
            keys: &BTreeMap::new(),
            requires_keys: false,
            changed_files: &|_, from, to| {
                Some(BTreeSet::from_iter((from != to).then(|| "a".into())))
            },
        });
        states.extend(step.changes);
        [previews, states]
    }

    fn assigned(states: &RolloutStates, node: &str) -> Release {
        states["west"].assignment(node, release(2, 12)).release
    }

    fn status(states: &RolloutStates) -> ecconfigd_api::RolloutStatus {
        let newest = |name: &str| Some(release(if name == GLOBAL { 12 } else { 2 }, 12));
        replicated_status(states, newest, &Settings::default(), "west")
    }

    #[test]
    fn unproven_revisions_are_not_assigned_before_or_after_the_conversion() {
        let stopped = || LegacyPhase::Stopped("mta1: reload failed".into());
        let none = LegacyRollouts::default();
        for (old, new) in [
            (LegacyPhase::Running, RolloutPhase::Running),
            (LegacyPhase::Paused, RolloutPhase::Paused),
            (stopped(), RolloutPhase::Stopped),
        ] {
            for (states, stable) in [
                (upgrade(&underway(1, old.clone()), &none), release(1, 12)),
                (upgrade(&none, &underway(11, old.clone())), release(2, 11)),
                (upgrade(&underway(1, old.clone()), &underway(11, old.clone())), release(1, 11)),
            ] {
                for states in &states {
                    assert_eq!((assigned(states, "mta1"), status(states).state), (stable, new));
                }
                let reverted_at = states[1]["west"].assignment("mta1", stable).reverted_at;
                assert_eq!(reverted_at > 0, old == stopped());
            }
        }
    }

    #[test]
    fn stop_keeps_its_reason() {
        for text in ["mta1: reload failed; mta2: timeout", "aborted by admin"] {
            let own = underway(1, LegacyPhase::Stopped(text.into()));
            let [_, states] = upgrade(&own, &LegacyRollouts::default());
            assert_eq!(status(&states).reason.as_deref(), Some(text));
        }
    }

    #[test]
    fn running_rollout_keeps_its_waves() {
        let [_, states] = upgrade(&underway(1, LegacyPhase::Running), &LegacyRollouts::default());
        let plan = &states["west"].rollout().unwrap().plan;
        let names: Vec<String> = plan.waves.iter().map(|wave| wave.name()).collect();
        assert_eq!((names.join(" "), plan.bake), ("canary 100%".to_owned(), 60));
    }

    #[test]
    fn holds_pin_both_halves() {
        let held = |nodes: [&str; 2], at| LegacyRollouts {
            held: nodes.map(|node| (node.to_owned(), revision(at))).into(),
            ..LegacyRollouts::default()
        };
        for states in upgrade(&held(["both", "own"], 1), &held(["both", "shared"], 11)) {
            let nodes = ["both", "own", "shared"].map(|node| assigned(&states, node));
            assert_eq!(nodes, [release(1, 11), release(1, 12), release(2, 11)]);
            assert_eq!(
                states["west"].assignment("other", release(2, 12)).kind,
                AssignmentKind::Newest
            );
        }
    }

    #[test]
    fn state_without_rollouts_or_holds_is_not_converted() {
        let finished = LegacyRollouts::with_serial(7);
        assert!(upgrade(&finished, &finished)[1].is_empty());
    }
}
