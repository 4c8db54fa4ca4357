//! A leader with its repositories and its nodes' reports, which a test drives one event at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{
    AgentReport, Assignment, HandledAssignment, NodeHealth, NodeReport, NumberedCommit, Obstacle,
    ReleaseId, RolloutAction, RolloutStatus, Timestamp, UpdateMethod,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;
use jiff::tz::TimeZone;

use crate::rollout::plan::bucket_of;
use crate::rollout::*;

/// Friday 2027-01-15, 08:00 UTC.
pub(in crate::rollout) const START: u64 = 1_800_000_000;
const REPOSITORIES: [&str; 4] = [GLOBAL, "east", "west", "north"];

pub(in crate::rollout) fn time(seconds: u64) -> Timestamp {
    Timestamp::default().plus(Duration::from_secs(seconds))
}

/// Each revision toggles one file, so a second commit to a file restores it.
#[derive(Default)]
pub(in crate::rollout) struct History {
    pub(super) changes: Vec<(CommittedChange, &'static str)>,
    pub(super) unaffected: BTreeSet<String>,
}

pub(super) fn commit_id(repository: &str, revision: u64) -> Id {
    let mut bytes = [0; 20];
    bytes[0] = REPOSITORIES.iter().position(|name| *name == repository).unwrap() as u8;
    bytes[1] = revision as u8;
    Id::from_bytes(bytes)
}

impl History {
    fn between(&self, name: &str, from: Id, to: Id) -> Vec<&(CommittedChange, &'static str)> {
        let is_between = |part: &ChangePart| from < part.commit && part.commit <= to;
        self.changes
            .iter()
            .filter(|(change, _)| change.part(name).is_some_and(is_between))
            .collect()
    }
}

impl ChangeLog for History {
    fn changes(&self, name: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        self.between(name, base, head).into_iter().map(|(change, _)| change.clone()).collect()
    }

    fn revision(&self, name: &str, commit: Id) -> Option<u64> {
        (1..=255).find(|revision| commit_id(name, *revision) == commit)
    }

    fn changed_files(&self, name: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        let files = Vec::from_iter(self.between(name, from, to).into_iter().map(|(_, file)| *file));
        let differs = |file: &&&str| files.iter().filter(|other| other == file).count() % 2 == 1;
        Some(files.iter().filter(differs).map(ToString::to_string).collect())
    }

    fn unaffected_nodes(&self, _: &str, _: ReleaseId, _: ReleaseId) -> Arc<BTreeSet<String>> {
        self.unaffected.clone().into()
    }
}

/// The subclusters `west`, whose nodes are `w0` and so on, and `east`, whose one node is `e0`. All start at revision 1.
pub(in crate::rollout) struct Site {
    pub(in crate::rollout) now: u64,
    pub(in crate::rollout) nodes: NodeTable,
    pub(super) settings: Settings,
    pub(super) states: RolloutStates,
    pub(super) heads: BTreeMap<String, NumberedCommit>,
    pub(super) history: History,
    pub(super) keys: BTreeMap<String, usize>,
    pub(super) epoch: u64,
    /// The nodes of `west`, in the order in which they update.
    pub(super) west: Vec<String>,
    pub(super) events: Vec<RolloutEvent>,
    pub(super) has_safe_defaults: bool,
    /// The body of the stanza without a name.
    common: &'static str,
    leading_since: u64,
    planner: Planner,
}

impl Site {
    /// `rollout` is the body of the stanza for `west`. Unless that has waves, rollouts are direct.
    pub(in crate::rollout) fn new(rollout: &str, nodes: usize) -> Self {
        Self::with_common_stanza("waves = ( )", rollout, nodes)
    }

    /// Like [`Self::new`], but nothing else is set.
    pub(super) fn with_defaults(rollout: &str, nodes: usize) -> Self {
        Self::with_common_stanza("", rollout, nodes)
    }

    fn with_common_stanza(common: &'static str, rollout: &str, nodes: usize) -> Self {
        let head = |name| NumberedCommit { commit: commit_id(name, 1), revision: 1 };
        let mut west = Vec::from_iter((0..nodes).map(|index| format!("w{index}")));
        west.sort_by_key(|node| bucket_of(node));
        let mut site = Self {
            now: START,
            nodes: NodeTable::default(),
            settings: Settings::default(),
            states: RolloutStates::new(),
            heads: [GLOBAL, "east", "west"].map(|name| (name.to_owned(), head(name))).into(),
            history: History::default(),
            keys: BTreeMap::new(),
            epoch: 1,
            west,
            events: Vec::new(),
            has_safe_defaults: true,
            common,
            leading_since: START,
            planner: Planner::default(),
        };
        site.configure(rollout);
        site.report("e0", "confirmed");
        (0..nodes).for_each(|index| site.report_west(index, "confirmed"));
        site
    }

    pub(super) fn configure(&mut self, rollout: &str) {
        let file = format!("rollout {{ {} }} rollout \"west\" {{ {rollout} }}", self.common);
        self.settings = Settings::parse(file.as_bytes()).unwrap();
        self.step();
    }

    pub(in crate::rollout) fn with_input<T>(&self, run: impl FnOnce(&PlannerInput<'_>) -> T) -> T {
        run(&PlannerInput {
            can_store_losses: true,
            now: time(self.now),
            is_clock_confirmed: true,
            leading_since: time(self.leading_since),
            epoch: self.epoch,
            states: &self.states,
            heads: &self.heads,
            settings: &self.settings,
            has_safe_defaults: self.has_safe_defaults,
            zones: &TimeZones::from([("UTC".to_owned(), TimeZone::UTC)]),
            nodes: &self.nodes,
            has_asked_all_members: true,
            has_heard_all_members: true,
            keys: &self.keys,
            requires_keys: true,
            key_of: &|_, node| Some(format!("key of {node}")),
            log: &self.history,
        })
    }

    /// Takes a step, and checks that it has left nothing for the next one.
    pub(in crate::rollout) fn step(&mut self) {
        self.execute(&PlannerCommand::Plan).unwrap();
        let mut planner = self.planner.clone();
        assert_eq!(self.with_input(|input| planner.step(input).changes), RolloutStates::new());
    }

    pub(super) fn execute(&mut self, command: &PlannerCommand) -> Result<(), CommandError> {
        let mut planner = self.planner.clone();
        let step = self.with_input(|input| planner.execute(input, command))?;
        self.planner = planner;
        self.states.extend(step.changes);
        self.events.extend(step.events.into_iter().map(|(_, event)| event));
        Ok(())
    }

    /// Executes an action on the release that the status of `west` shows.
    pub(super) fn control(&mut self, command: RolloutAction) -> Result<(), CommandError> {
        self.control_with(command, false)
    }

    pub(super) fn control_with(
        &mut self,
        command: RolloutAction,
        accepts: bool,
    ) -> Result<(), CommandError> {
        self.execute(&PlannerCommand::Control {
            subcluster: "west".into(),
            action: command,
            release: self.status("west").target(command).unwrap().id(),
            stop_time: None,
            accepts,
            allows_older: false,
            by: "admin".into(),
        })
    }

    pub(super) fn hold(&mut self, index: usize, expires_in: Option<u64>) {
        let node = self.west[index].clone();
        let subcluster = "west".into();
        let by = "admin".into();
        self.execute(&PlannerCommand::Hold { subcluster, node, by, reason: None, expires_in })
            .unwrap();
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        self.now += seconds;
        self.step();
    }

    /// Replaces the leader by one that has the reports of `east` and of these nodes of `west`.
    pub(super) fn change_leader(&mut self, known: &[usize]) {
        let known = Vec::from_iter(known.iter().map(|index| self.west[*index].clone()));
        self.nodes.retain(|node| node.subcluster == "east" || known.contains(&node.node));
        self.planner = Planner::default();
        self.leading_since = self.now;
        self.step();
    }

    /// Adds a change without taking a step. The options are `now`, `retry`, `worse` and `undo=REVISION`.
    pub(in crate::rollout) fn push(&mut self, name: &str, file: &'static str, options: &str) {
        let head = self.heads.get_mut(name).unwrap();
        let parent = head.commit;
        head.revision += 1;
        head.commit = commit_id(name, head.revision);
        let words = Vec::from_iter(options.split_whitespace());
        let undone = words.iter().filter_map(|word| word.strip_prefix("undo="));
        let change = CommittedChange {
            number: self.history.changes.len() as u64 + 1,
            parts: vec![ChangePart { subcluster: name.to_owned(), parent, commit: head.commit }],
            options: ChangeOptions {
                now: words.contains(&"now"),
                retry: words.contains(&"retry"),
                expects_worse_mail: words.contains(&"worse"),
                reverts: undone
                    .map(|revision| commit_id(name, revision.parse().unwrap()))
                    .collect(),
                ..ChangeOptions::default()
            },
        };
        self.history.changes.push((change, file));
    }

    pub(super) fn newest_options(&mut self) -> &mut ChangeOptions {
        &mut self.history.changes.last_mut().unwrap().0.options
    }

    pub(in crate::rollout) fn commit(&mut self, name: &str, file: &'static str, options: &str) {
        self.push(name, file, options);
        self.step();
    }

    pub(in crate::rollout) fn assignment(&self, node: &str) -> Assignment {
        let report = self.nodes.get(node).map(|observation| &observation.agent);
        self.states[if node.starts_with('e') { "east" } else { "west" }].assignment(node, report)
    }

    /// The report of a node that has acted on its current assignment, as described by the words.
    pub(in crate::rollout) fn observation(&self, node: &str, words: &str) -> NodeObservation {
        let Assignment { epoch, generation, retries, release, stable, bake, .. } =
            self.assignment(node);
        let mut handled =
            HandledAssignment { epoch, generation, retries, release: release.id(), obstacle: None };
        let mut agent = AgentReport::running(release.id());
        let mut has_key = true;
        for word in words.split_whitespace() {
            match word {
                "confirmed" => agent.healthy_for = bake,
                "baking" => {}
                "loading" => agent.loaded = None,
                "rejected" => {
                    (handled.obstacle, agent.loaded) = (Some(Obstacle::Rejected), Some(stable.id()))
                }
                "blocked" => {
                    (handled.obstacle, agent.loaded) = (Some(Obstacle::Blocked), Some(stable.id()))
                }
                "unhealthy" => agent.health = NodeHealth::Unhealthy,
                "failing" => agent.health = NodeHealth::Unknown,
                "waiting" => (agent.checked_out, agent.loaded) = (stable.id(), Some(stable.id())),
                "edited" => agent.is_edited = true,
                "untried" => agent.stable_works = false,
                "manager" => agent = agent.of_manager(),
                "timer" => agent.updates = UpdateMethod::Timer,
                "manual" => agent.updates = UpdateMethod::Manual,
                "old" => agent.has_fetched = None,
                "forged" => has_key = false,
                _ => panic!("{word}"),
            }
        }
        let subcluster = if node.starts_with('e') { "east" } else { "west" }.to_owned();
        let agent = AgentReport { handled: Some(handled), ..agent };
        let report =
            NodeReport { node: node.to_owned(), subcluster, agent, ..NodeReport::default() };
        NodeObservation::new(&report, time(self.now), has_key)
    }

    pub(super) fn report(&mut self, node: &str, words: &str) {
        self.nodes.record(self.observation(node, words));
        self.step();
    }

    pub(super) fn report_west(&mut self, index: usize, words: &str) {
        self.report(&self.west[index].clone(), words);
    }

    pub(super) fn status(&self, name: &str) -> RolloutStatus {
        self.with_input(|input| self.planner.status(input, name))
    }

    /// The phase of `west`, what it waits for, and the revision that each of its nodes is assigned: `running bake 211`.
    pub(super) fn summary(&self) -> String {
        let status = self.status("west");
        let waiting = status.waiting.map(|wait| format!(" {:?}", wait.reason).to_lowercase());
        let revisions =
            self.west.iter().map(|node| self.assignment(node).release.own.revision.to_string());
        let phase = <&str>::from(status.state);
        format!("{phase}{} {}", waiting.unwrap_or_default(), String::from_iter(revisions))
            .trim()
            .into()
    }

    /// Runs a script for `west`. Its steps are separated by commas, and `= SUMMARY` checks [`Self::summary`].
    pub(super) fn run(&mut self, script: &'static str) {
        for (number, step) in script.split(',').map(str::trim).enumerate() {
            let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
            let indexes =
                |text: &str| Vec::from_iter(text.bytes().map(|digit| usize::from(digit - b'0')));
            match verb {
                "=" => assert_eq!(self.summary(), rest, "step {number} of {script}"),
                "commit" => {
                    let (file, options) = rest.split_once(' ').unwrap_or((rest, ""));
                    self.commit("west", file, options);
                }
                "wait" => self.wait(rest.parse().unwrap()),
                "set" => self.configure(rest),
                "hold" => self.hold(rest.parse().unwrap(), None),
                "pull" => {
                    let node = self.west[indexes(rest)[0]].clone();
                    let result =
                        self.execute(&PlannerCommand::Pull { subcluster: "west".into(), node });
                    assert!(matches!(result, Ok(()) | Err(CommandError::NotFirst)));
                }
                "accept" => self.control_with(RolloutAction::Retry, true).unwrap(),
                "leader" => self.change_leader(&indexes(rest)),
                "pause" | "resume" | "abort" | "promote" | "retry" => {
                    self.control(serde_json::from_value(verb.into()).unwrap()).unwrap();
                }
                nodes => indexes(nodes).into_iter().for_each(|index| self.report_west(index, rest)),
            }
        }
    }
}
