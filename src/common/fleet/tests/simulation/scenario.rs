//! What happens in a simulation, and how it is drawn from a seed.

use std::fmt::{self, Write};

use ecconfigd_api::{RolloutAction, UpdateMethod};

use super::calendar::{self, WindowTimes};

/// The repositories. Everything else refers to them by index.
pub const REPOSITORIES: [&str; 4] = ["global", "east", "west", "lab"];
pub const GLOBAL: usize = 0;
pub const SUBCLUSTERS: std::ops::Range<usize> = 1..REPOSITORIES.len();
/// The number of lines in each repository that changes replace. The first two share a file, and the last is a secret.
pub const LINES: usize = 3;
/// The number of members that serve nodes.
pub const SITES: usize = 3;
/// The setting `confirm`, in seconds.
pub const CONFIRM: u64 = 10;
/// The setting `gate_wait`, in seconds.
pub const GATE_WAIT: u64 = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    pub policy: Policy,
    /// Steps refer to nodes by index.
    pub nodes: Vec<NodeSpec>,
    /// Each with the seconds that pass before it.
    pub steps: Vec<(u64, Step)>,
}

/// The `rollout` stanzas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    pub waves: [&'static [&'static str]; REPOSITORIES.len()],
    pub frozen: [bool; REPOSITORIES.len()],
    pub windows: [&'static [WindowTimes]; REPOSITORIES.len()],
    pub zone: &'static str,
    pub bake: u32,
    pub max_failed: usize,
    pub at_once: usize,
    pub reverts: bool,
    pub gates: Option<Gates>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gates {
    pub is_enforced: bool,
    /// Whether no wave has enough messages to pass.
    pub lacks_mail: bool,
    pub on_inconclusive: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSpec {
    pub subcluster: usize,
    pub site: usize,
    pub is_canary: bool,
    pub has_mail_server: bool,
    pub has_key: bool,
    pub can_restart: bool,
    pub updates: UpdateMethod,
    /// Whether the node exists from the start. Otherwise it may join.
    pub is_present: bool,
}

/// What a change does to the nodes that it affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impact {
    Good,
    Rejected,
    FailsAtOnce,
    /// Fails this many seconds after it was loaded.
    FailsLate(u64),
    KillsHost,
    NeedsRestart,
    /// The process dies, and stays down until it is started.
    KillsMailServer,
    FailsAfterRestart,
    FailsHook,
    /// The mail server is healthy, but defers mail.
    Defers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Changes one line. The effect applies to the nodes whose index is a multiple of `every`.
    File { file: usize, effect: Impact, every: usize },
    /// Restores the files from this many changes ago.
    Undo(usize),
    /// Reverts the change that is this many back, with both halves, and records that.
    Revert(usize),
    /// Encrypts the secret again.
    RotateKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    Planned,
    Now,
    CustomWaves,
    /// One wave without a bake time.
    Hasty,
}

impl Impact {
    pub fn needs_restart(self) -> bool {
        matches!(self, Self::NeedsRestart | Self::FailsAfterRestart)
    }
}

impl Pace {
    /// The waves and the bake time, if the commit has its own.
    pub fn plan(self) -> Option<(&'static [&'static str], u32)> {
        match self {
            Self::CustomWaves => Some((&["25%", "100%"], 60)),
            Self::Hasty => Some((&["100%"], 0)),
            Self::Planned | Self::Now => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitSpec {
    pub repository: usize,
    pub edit: Edit,
    /// The other half of a commit that spans `global`.
    pub global: Option<Edit>,
    pub pace: Pace,
    /// The node on which it is committed.
    pub node: Option<usize>,
    /// Whether the push fails.
    pub is_lost: bool,
    /// Whether its author confirms the waiting changes. A job, the scheduler and a key rotation never do, and the
    /// planner must not rely on the servers having refused their commits.
    pub includes_waiting: bool,
    /// Whether its author retries the stop that the status shows.
    pub retries: bool,
}

/// Durations are in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Commit(CommitSpec),
    Settings(Policy),
    InvalidSettings,
    Freeze(usize, bool),
    /// An outdated command names the release that the operator saw before the last commit.
    Control {
        repository: usize,
        action: RolloutAction,
        is_outdated: bool,
    },
    Node(usize, NodeStep),
    /// There is no leader for this long, and then a new one.
    Election(u64),
    /// A member keeps serving its last state, and its reports do not reach the leader.
    CutOff {
        site: usize,
        seconds: u64,
        is_leader: bool,
    },
    FailWrites(u64),
    Backup,
    Restore {
        keeps_rollouts: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeStep {
    Hold,
    Unhold,
    Join,
    Remove,
    PullNow,
    PullRetry,
    Conflict(u64),
    PowerOff(u64),
    /// The host reboots during one of the agent's next changes, after skipping this many opportunities.
    Crash(u8),
    /// The mail server is unhealthy, whatever it has loaded.
    Sicken(u64),
    LoseReports(u64),
    DelayReports(u64),
    MoveToSite(usize),
    /// The node reaches no server.
    Disconnect(u64),
    /// Writes that need disk space fail.
    FillDisk(u64),
    /// A local edit makes the mail server unhealthy once it is loaded. Its author then undoes it and reloads.
    Draft(u64),
}

impl Policy {
    pub const NO_ROLLOUTS: Self = Self {
        waves: [&[]; REPOSITORIES.len()],
        frozen: [false; REPOSITORIES.len()],
        windows: [&[]; REPOSITORIES.len()],
        zone: calendar::ZONE,
        bake: 30,
        max_failed: 0,
        at_once: 20,
        reverts: true,
        gates: None,
    };

    pub fn has_windows(&self) -> bool {
        self.windows.iter().any(|windows| !windows.is_empty())
    }

    /// The text of the settings file.
    pub fn file(&self) -> String {
        let Self { bake, max_failed, at_once, .. } = self;
        let mut file = format!("nodes {{ confirm = {CONFIRM} }}\n");
        file.push_str("group \"canary\" { nodes = ( \"canary-*\" ) }\n");
        for (index, name) in REPOSITORIES.iter().enumerate() {
            let waves = match self.waves[index] {
                [] => String::new(),
                waves => format!("waves = ( \"{}\" )", waves.join("\" \"")),
            };
            let freeze = if self.frozen[index] { "yes" } else { "no" };
            let on_failure = if self.reverts { "back" } else { "stop" };
            let limits = format!("bake = {bake} max_failed = {max_failed} at_once = {at_once}");
            let mut rest = format!("freeze = {freeze} on_failure = {on_failure}");
            if !self.windows[index].is_empty() {
                let windows = calendar::option(self.windows[index]);
                write!(rest, " {windows} time_zone = \"{}\"", self.zone).unwrap();
            }
            let gates = self.gates.map(Gates::options).unwrap_or_default();
            writeln!(file, "rollout \"{name}\" {{ {waves} {limits} {rest} {gates} }}").unwrap();
        }
        file
    }
}

impl Gates {
    pub const ENFORCED: Self =
        Self { is_enforced: true, lacks_mail: false, on_inconclusive: "continue" };

    fn options(self) -> String {
        let mode = if self.is_enforced { "enforce" } else { "report" };
        let messages = if self.lacks_mail { 100_000_000 } else { 50 };
        let waiting = format!("gate_wait = {GATE_WAIT} on_inconclusive = {}", self.on_inconclusive);
        format!("gates = {mode} gate_min_messages = {messages} {waiting}")
    }
}

impl NodeSpec {
    pub const ORDINARY: Self = Self {
        subcluster: 1,
        site: 0,
        is_canary: false,
        has_mail_server: true,
        has_key: true,
        can_restart: false,
        updates: UpdateMethod::Watch,
        is_present: true,
    };

    pub fn name(&self, index: usize) -> String {
        format!("{}-{index}", if self.is_canary { "canary" } else { "mta" })
    }
}

impl CommitSpec {
    pub fn new(repository: usize, edit: Edit) -> Self {
        Self {
            repository,
            edit,
            global: None,
            pace: Pace::Planned,
            node: None,
            is_lost: false,
            includes_waiting: false,
            retries: false,
        }
    }
}

impl Scenario {
    pub fn draw(seed: u64) -> Self {
        let mut scenario = Self::draw_without_host_faults(seed);
        let random = &mut Random(seed.rotate_left(32) ^ 1);
        if random.percent(55) {
            scenario.add_host_faults(random);
        }
        scenario
    }

    /// Takes away what a revert could depend on, on the first nodes and around the time of a commit.
    fn add_host_faults(&mut self, random: &mut Random) {
        for position in (0..self.steps.len()).rev() {
            let (_, Step::Commit(commit)) = &mut self.steps[position] else { continue };
            if let Edit::File { effect: effect @ Impact::Good, .. } = &mut commit.edit
                && random.percent(50)
            {
                *effect = random.pick(&[
                    Impact::KillsMailServer,
                    Impact::FailsLate(5),
                    Impact::FailsLate(5),
                    Impact::FailsHook,
                ]);
            }
            if random.percent(70) {
                let seconds = random.pick(&[60, 250]);
                let fault = random.pick(&[
                    NodeStep::Disconnect(seconds),
                    NodeStep::FillDisk(seconds),
                    NodeStep::Draft(seconds),
                ]);
                let delay = random.pick(&[0, 1, 1, 3]);
                let steps = [(delay, Step::Node(0, fault)), (0, Step::Node(1, fault))];
                self.steps.splice(position + 1..position + 1, steps);
            }
        }
    }

    /// The tests of single seeds use it, so that their scenarios stay the same.
    pub fn draw_without_host_faults(seed: u64) -> Self {
        let mut scenario = Self::draw_basic(seed);
        let random = &mut Random(!seed);
        scenario.add_intentions(random);
        if random.percent(40) {
            scenario.add_unattended_commits(random);
        }
        if random.percent(15) {
            scenario.remove_waves();
        }
        scenario
    }

    /// Lets the authors confirm, retry and revert.
    fn add_intentions(&mut self, random: &mut Random) {
        for (_, step) in &mut self.steps {
            let Step::Commit(commit) = step else { continue };
            if commit.pace == Pace::CustomWaves && random.percent(50) {
                commit.pace = Pace::Hasty;
            }
            commit.includes_waiting = commit.pace != Pace::Planned && random.percent(60);
            commit.retries = commit.pace != Pace::Now && random.percent(35);
            if let Edit::Undo(count) = commit.edit
                && random.percent(60)
            {
                *commit =
                    CommitSpec { edit: Edit::Revert(count), global: None, node: None, ..*commit };
            }
        }
    }

    /// Adds the commits of a job, of the scheduler and of a key rotation.
    fn add_unattended_commits(&mut self, random: &mut Random) {
        let repository = random.pick(&[GLOBAL, 1, 1]);
        let comment = Edit::File { file: 1, effect: Impact::Good, every: 1 };
        for _ in 0..1 + random.below(5) {
            let job = CommitSpec::new(repository, comment);
            let scheduled = CommitSpec { pace: random.pick(&[Pace::Now, Pace::Hasty]), ..job };
            let rotation = CommitSpec::new(repository, Edit::RotateKey);
            let commit = random.pick(&[job, job, job, scheduled, rotation]);
            let position = 1 + random.below(self.steps.len());
            self.steps.insert(position, (random.pick(&[0, 1, 8, 20]), Step::Commit(commit)));
        }
    }

    /// Makes it a site that has never heard of rollouts.
    fn remove_waves(&mut self) {
        self.policy = Policy::NO_ROLLOUTS;
        self.steps.retain(|(_, step)| !matches!(step, Step::Settings(_)));
    }

    /// A scenario without [`Self::add_intentions`] and the like. The tests of single seeds use it.
    pub fn draw_basic(seed: u64) -> Self {
        let mut random = Random(seed);
        let count = match random.below(100) {
            0 => 30 + random.below(171),
            1..10 => 10 + random.below(20),
            _ => 2 + random.below(7),
        };
        let subclusters = random.pick(&[1, 1, 2, 2, 3]);
        let mut draw = Draw { random, nodes: count, subclusters };
        let uses_keys = draw.random.percent(50);
        let nodes = (0..count).map(|index| draw.node(index, uses_keys)).collect();
        // Leaving out whole kinds of steps lets the others interact more often.
        let weights = WEIGHTS.map(|weight| weight * draw.random.pick(&[0, 1, 1, 3]));
        let steps = (0..3 + draw.random.below(22)).map(|index| {
            let delay = draw.random.pick(&[0, 0, 1, 1, 3, 3, 3, 8, 8, 8, 20, 20, 45, 45, 100, 200]);
            if index == 0 || draw.random.percent(25) {
                (delay, draw.commit())
            } else {
                (delay, draw.step(&weights))
            }
        });
        let steps = steps.collect();
        let mut scenario = Self { policy: draw.policy(), nodes, steps };
        // Analyzing large fleets would take most of the time.
        if seed.is_multiple_of(4) && count < 10 {
            scenario.add_gates(&mut draw.random);
        }
        if seed % 7 == 1 && count < 10 {
            scenario.add_windows(&mut draw.random);
        }
        scenario
    }

    fn add_windows(&mut self, random: &mut Random) {
        let changed = self.steps.iter_mut().filter_map(|(_, step)| match step {
            Step::Settings(policy) => Some(policy),
            _ => None,
        });
        for policy in [&mut self.policy].into_iter().chain(changed) {
            policy.windows = REPOSITORIES.map(|_| random.pick(&calendar::WINDOWS));
            if random.percent(8) {
                policy.zone = calendar::MISSING_ZONE;
            }
        }
    }

    /// Enables gates, and lets some of the good changes defer mail.
    fn add_gates(&mut self, random: &mut Random) {
        self.policy.gates = Some(Gates {
            is_enforced: random.percent(85),
            lacks_mail: random.percent(50),
            on_inconclusive: random.pick(&["continue", "pause", "pause", "stop"]),
        });
        for (_, step) in &mut self.steps {
            match step {
                Step::Settings(policy) if random.percent(70) => policy.gates = self.policy.gates,
                Step::Commit(CommitSpec {
                    edit: Edit::File { effect: effect @ Impact::Good, .. },
                    ..
                }) if random.percent(40) => {
                    *effect = Impact::Defers;
                }
                _ => {}
            }
        }
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:?}", self.policy)?;
        for (index, node) in self.nodes.iter().enumerate() {
            let join = Step::Node(index, NodeStep::Join);
            if node.is_present || self.steps.iter().any(|(_, step)| *step == join) {
                writeln!(f, "{}: {node:?}", node.name(index))?;
            }
        }
        self.steps.iter().try_for_each(|(delay, step)| writeln!(f, "after {delay} s: {step:?}"))
    }
}

/// How often each arm of [`Draw::step`] is taken.
const WEIGHTS: [usize; 14] = [24, 3, 1, 5, 4, 3, 4, 4, 7, 4, 3, 7, 2, 2];

struct Draw {
    random: Random,
    nodes: usize,
    subclusters: usize,
}

impl Draw {
    fn policy(&mut self) -> Policy {
        const WAVES: [&[&str]; 6] =
            [&[], &["canary"], &["canary"], &["canary", "50%"], &["10%", "50%"], &["100%"]];
        let random = &mut self.random;
        if random.percent(8) {
            return Policy::NO_ROLLOUTS;
        }
        let mut waves = REPOSITORIES.map(|_| random.pick(&WAVES));
        if random.percent(60) {
            waves[GLOBAL] = &[];
        }
        Policy {
            waves,
            frozen: REPOSITORIES.map(|_| random.percent(3)),
            bake: random.pick(&[0, 10, 30, 30, 60]),
            max_failed: random.pick(&[0, 0, 0, 1, 2]),
            at_once: random.pick(&[1, 2, 20]).max(self.nodes / 8),
            reverts: random.percent(85),
            ..Policy::NO_ROLLOUTS
        }
    }

    fn node(&mut self, index: usize, uses_keys: bool) -> NodeSpec {
        use UpdateMethod::{Manual, Timer, Watch};
        let random = &mut self.random;
        NodeSpec {
            subcluster: 1 + index % self.subclusters,
            site: random.below(SITES),
            is_canary: random.percent(if index < self.subclusters { 90 } else { 10 }),
            has_mail_server: random.percent(88),
            has_key: uses_keys && random.percent(90),
            can_restart: random.percent(40),
            updates: if random.percent(4) {
                Manual
            } else {
                random.pick(&[Watch, Watch, Watch, Timer])
            },
            is_present: random.percent(92),
        }
    }

    fn repository(&mut self) -> usize {
        match self.random.below(4) {
            0 => GLOBAL,
            1 => 1,
            _ => 1 + self.random.below(self.subclusters),
        }
    }

    /// Prefers the first nodes, which are usually canaries.
    fn any_node(&mut self) -> usize {
        let limit = self.random.pick(&[self.subclusters.min(self.nodes), self.nodes]);
        self.random.below(limit)
    }

    fn edit(&mut self) -> Edit {
        let random = &mut self.random;
        let effect = match random.below(100) {
            0..16 => return Edit::Undo(random.pick(&[1, 1, 1, 2, 3])),
            16..21 => Impact::Rejected,
            21..28 => Impact::FailsAtOnce,
            28..36 => Impact::FailsLate(random.pick(&[5, 25, 50, 150])),
            36..41 => Impact::KillsHost,
            41..45 => Impact::NeedsRestart,
            45..48 => Impact::FailsAfterRestart,
            _ => Impact::Good,
        };
        Edit::File { file: random.below(LINES), effect, every: random.pick(&[1, 1, 1, 2, 5]) }
    }

    fn commit(&mut self) -> Step {
        let repository = self.repository();
        let pace = match self.random.below(100) {
            0..10 => Pace::Now,
            10..18 => Pace::CustomWaves,
            _ => Pace::Planned,
        };
        Step::Commit(CommitSpec {
            repository,
            edit: self.edit(),
            global: (repository != GLOBAL && self.random.percent(20)).then(|| self.edit()),
            pace,
            node: self.random.percent(20).then(|| self.any_node()),
            is_lost: self.random.percent(3),
            includes_waiting: false,
            retries: false,
        })
    }

    fn step(&mut self, weights: &[usize]) -> Step {
        use NodeStep::*;
        use RolloutAction::{Abort, Pause, Promote, Resume, Retry};
        let node = self.any_node();
        let repository = self.repository();
        let random = &mut self.random;
        let seconds = random.pick(&[2, 2, 15, 15, 60, 60, 250, 250, 1100]);
        let site = random.below(SITES);
        let flag = random.percent(60);
        match random.weighted(weights) {
            0 => Step::Control {
                repository,
                action: random.pick(&[Pause, Pause, Resume, Resume, Abort, Promote, Retry, Retry]),
                is_outdated: random.percent(15),
            },
            1 => Step::Settings(self.policy()),
            2 => Step::InvalidSettings,
            3 => Step::Freeze(repository, flag),
            4 => Step::Node(node, if flag { Hold } else { Unhold }),
            5 => Step::Node(node, if flag { Join } else { Remove }),
            6 => Step::Node(node, if flag { PullNow } else { PullRetry }),
            7 => Step::Node(node, if flag { Sicken(seconds) } else { Conflict(seconds) }),
            8 => Step::Node(
                node,
                if flag { PowerOff(seconds) } else { Crash(random.below(5) as u8) },
            ),
            9 => Step::Node(node, if flag { LoseReports(seconds) } else { DelayReports(seconds) }),
            10 => Step::Election(seconds.min(250)),
            11 if flag => Step::CutOff { site, seconds, is_leader: random.percent(50) },
            11 => Step::Node(node, MoveToSite(site)),
            12 => Step::FailWrites(seconds.min(60)),
            _ if flag => Step::Backup,
            _ => Step::Restore { keeps_rollouts: random.percent(50) },
        }
    }
}

/// SplitMix64. A seed must give the same scenario with every version of every dependency.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    fn percent(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// An index, with a probability that is proportional to its weight.
    fn weighted(&mut self, weights: &[usize]) -> usize {
        let drawn = self.below(weights.iter().sum::<usize>().max(1));
        let mut sum = 0;
        let is_drawn = |weight: &usize| {
            sum += weight;
            drawn < sum
        };
        weights.iter().position(is_drawn).unwrap_or(0)
    }
}
