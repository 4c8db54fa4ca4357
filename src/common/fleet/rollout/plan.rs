//! Rollout plans: the waves and the failure threshold.
//!
//! A plan comes from a `rollout` stanza of the settings, which a commit can override. Its gates compare the mail
//! traffic of updated nodes with that of the others. `changes_global` is whether the release has a change to `global`.

use std::time::Duration;

use ecconfigd_api::UpdateMethod;
use ecconfigd_base::glob;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::{
    GateMode, InconclusivePolicy, RolloutSettings, SETTINGS_FILE, Settings, wave_percent,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::nodes::NodeTable;
use crate::canary::GateThresholds;

/// Seconds allowed for a node in addition to its mail server's timeouts. The node's check may take half of this time.
const NODE_TIMEOUT: u32 = 60;
/// A node without a long poll polls within this time.
pub(super) const NEXT_POLL: Duration = Duration::from_secs(120);
/// How many traffic reports per second a rollout may request from the nodes of one subcluster.
const MAX_TRAFFIC_RATE: usize = 200;
/// How many traffic reports a node sends during the bake time. A gate needs several to tell a rise from a spike.
const REPORTS_PER_BAKE: u32 = 15;
/// The fewest seconds between those reports. Their times are whole seconds.
const MIN_TRAFFIC_INTERVAL: u32 = 2;
/// The most seconds between them, so that a long bake time does not delay a failure.
const MAX_TRAFFIC_INTERVAL: u32 = 30;

/// The waves of a rollout and the conditions that stop it. While it is in progress, they only become stricter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The last wave is always 100%. Empty if the release goes to all nodes at once.
    pub(crate) waves: Vec<Wave>,
    /// Seconds to watch a wave after all of its nodes run the release.
    pub(crate) bake: u32,
    /// The rollout stops if more than this many nodes fail.
    pub(crate) max_failed: u32,
    /// How many counted nodes may update concurrently.
    pub(crate) at_once: u32,
    /// Seconds within which a node must respond to an assignment that it has received.
    pub(crate) node_timeout: u32,
    /// Whether updated nodes revert when the rollout stops.
    pub(crate) reverts_on_failure: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gates: Option<GatePlan>,
}

/// The gates of a rollout. [`RolloutSettings`] describes the options.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GatePlan {
    pub(crate) is_enforced: bool,
    rejected: u32,
    deferred: u32,
    failed: u32,
    min_messages: u32,
    pub(crate) wait: u32,
    #[serde(with = "StoredPolicy")]
    pub(crate) on_inconclusive: InconclusivePolicy,
    /// See [`ecconfigd_api::Assignment::traffic_interval`].
    pub(crate) traffic_interval: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "InconclusivePolicy", rename_all = "lowercase")]
enum StoredPolicy {
    Continue,
    Pause,
    Stop,
}

/// Overrides of the settings for one commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanRequest {
    /// Percentages of the nodes, such as `10%`, and group names. If empty, the waves in the settings apply.
    pub waves: Vec<String>,
    /// The bake time in seconds.
    pub bake: Option<u32>,
}

/// Why a [`PlanRequest`] is invalid under the current settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A wave matches no nodes. Holds its name, truncated if it is long.
    #[error(
        "invalid wave {0:?}: expected a percentage such as 10%, or a group defined in {SETTINGS_FILE}"
    )]
    UnknownWave(String),
    /// Neither the request nor the settings define any waves.
    #[error("a bake time requires waves, but none were given and {SETTINGS_FILE} defines none")]
    NoWaves,
}

/// The nodes in one wave, apart from those that an earlier wave has reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Wave {
    /// A percentage of all counted nodes, in the order of their buckets.
    Percent(u8),
    /// The nodes whose names match these lowercase patterns, such as `test-*`.
    Group { name: String, patterns: Vec<String> },
}

/// Orders waves by how many nodes they cover. The percentage breaks ties, so that 100% is always the largest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WaveSize {
    nodes: usize,
    /// Zero for a group.
    percent: u8,
}

impl Plan {
    /// The plan for a release of a subcluster, with its author's overrides applied.
    pub(crate) fn new(
        settings: &Settings,
        subcluster: &str,
        changes_global: bool,
        request: &PlanRequest,
    ) -> Self {
        let rollout = stanza(settings, subcluster, changes_global);
        let bake = request.bake.unwrap_or(rollout.bake);
        let words = if request.waves.is_empty() { &rollout.waves[..] } else { &request.waves[..] };
        let mut waves: Vec<Wave> = words.iter().map(|word| Wave::new(settings, word)).collect();
        // Otherwise the remaining nodes would get the release all at once, when no failure can stop it any longer.
        if waves.last().is_some_and(|last| *last != Wave::Percent(100)) {
            waves.push(Wave::Percent(100));
        }
        Self {
            gates: GatePlan::new(rollout, bake).filter(|_| !waves.is_empty()),
            waves,
            bake,
            max_failed: rollout.max_failed,
            at_once: rollout.at_once,
            // The timeout applies twice: once to the reload, and once to the mail server becoming healthy.
            node_timeout: 2 * settings.nodes.of(subcluster).confirm + NODE_TIMEOUT,
            reverts_on_failure: true,
        }
    }

    /// Combines two plans for `subcluster`, taking the more careful value of each limit. The first `started` waves of
    /// `self` have already begun, and stay as they are.
    pub(crate) fn strictest(
        self,
        other: Self,
        started: usize,
        nodes: &NodeTable,
        subcluster: &str,
    ) -> Self {
        let reverts_on_failure = self.reverts_on_failure || other.reverts_on_failure;
        // A plan without waves updates all nodes at once, so it has no limits on waves to contribute.
        if self.waves.is_empty() || other.waves.is_empty() {
            let plan = if self.waves.is_empty() { other } else { self };
            return Self { reverts_on_failure, ..plan };
        }

        let waves =
            merge_waves(&self.waves, &other.waves, started, |wave| wave.size(nodes, subcluster));
        let gates = match (self.gates, other.gates) {
            (Some(own), Some(other)) => Some(own.tightened_by(other)),
            (own, other) => own.or(other),
        };
        Self {
            waves,
            bake: self.bake.max(other.bake),
            max_failed: self.max_failed.min(other.max_failed),
            at_once: self.at_once.min(other.at_once),
            // A node that is given longer to become healthy must not time out meanwhile.
            node_timeout: self.node_timeout.max(other.node_timeout),
            reverts_on_failure,
            gates,
        }
    }

    /// How long a node may take to respond to an assignment, and how long it may be silent.
    pub(crate) fn timeout(&self, updates: UpdateMethod) -> Duration {
        if updates == UpdateMethod::Watch {
            Duration::from_secs(self.node_timeout.into())
        } else {
            self.polling_timeout()
        }
    }

    /// The timeout for a node without a long poll, which learns of an assignment only when it next polls.
    pub(crate) fn polling_timeout(&self) -> Duration {
        Duration::from_secs(self.node_timeout.into()) + NEXT_POLL
    }

    /// Requests traffic reports less often if this many nodes would overload the servers.
    pub(crate) fn scaled_to(mut self, nodes: usize) -> Self {
        if let Some(gates) = &mut self.gates {
            let interval = u32::try_from(nodes / MAX_TRAFFIC_RATE).unwrap_or(u32::MAX);
            gates.traffic_interval = gates.traffic_interval.max(interval);
        }
        self
    }
}

/// Inserts each of the `others` before the first larger wave of `own`, but not among the first `started` ones.
///
/// For example, `20% 100%` and `5% 50% 100%` become `5% 20% 50% 100%`. Both lists end with 100%, so the result needs
/// none of the `others` that are left at the end.
fn merge_waves(
    own: &[Wave],
    others: &[Wave],
    started: usize,
    size: impl Fn(&Wave) -> WaveSize,
) -> Vec<Wave> {
    let mut merged = own[..started].to_vec();
    let mut add_once = |wave: &Wave| {
        if !merged.contains(wave) {
            merged.push(wave.clone());
        }
    };
    let mut others = others.iter().peekable();
    for wave in &own[started..] {
        while let Some(smaller) = others.next_if(|other| size(other) < size(wave)) {
            add_once(smaller);
        }
        add_once(wave);
    }
    merged
}

impl GatePlan {
    /// The gates that a stanza sets for a bake time of `bake` seconds, or `None` if they are off.
    fn new(rollout: &RolloutSettings, bake: u32) -> Option<Self> {
        (rollout.gates != GateMode::Off).then(|| Self {
            is_enforced: rollout.gates == GateMode::Enforce,
            rejected: rollout.gate_rejected,
            deferred: rollout.gate_deferred,
            failed: rollout.gate_failed,
            min_messages: rollout.gate_min_messages,
            wait: rollout.gate_wait,
            on_inconclusive: rollout.on_inconclusive,
            traffic_interval: (bake / REPORTS_PER_BAKE)
                .clamp(MIN_TRAFFIC_INTERVAL, MAX_TRAFFIC_INTERVAL),
        })
    }

    /// These gates, with each condition replaced by that of `other` where that makes a wave harder to pass.
    fn tightened_by(self, other: Self) -> Self {
        use InconclusivePolicy::{Continue, Pause, Stop};
        let on_inconclusive = match (self.on_inconclusive, other.on_inconclusive) {
            (Stop, _) | (_, Stop) => Stop,
            (Pause, _) | (_, Pause) => Pause,
            (Continue, Continue) => Continue,
        };
        Self {
            is_enforced: self.is_enforced || other.is_enforced,
            // These are the rises at which a gate fails, so lower is stricter.
            rejected: self.rejected.min(other.rejected),
            deferred: self.deferred.min(other.deferred),
            failed: self.failed.min(other.failed),
            // It is stricter to require more mail, and to wait longer for it.
            min_messages: self.min_messages.max(other.min_messages),
            wait: self.wait.max(other.wait),
            on_inconclusive,
            // How often nodes report is not a condition for passing. In a rollout in progress, `self` has the interval
            // that the nodes were assigned.
            traffic_interval: self.traffic_interval,
        }
    }

    pub(crate) fn thresholds(&self) -> GateThresholds {
        let Self { rejected, deferred, failed, min_messages, .. } = *self;
        GateThresholds { rejected, deferred, failed, min_messages: min_messages.into() }
    }

    /// The time within which every node that holds a long poll reports its traffic.
    pub(crate) fn max_report_delay(&self) -> Duration {
        2 * Duration::from_secs(self.traffic_interval.into())
    }
}

impl PlanRequest {
    /// Checks the request for a commit to `subcluster`.
    ///
    /// # Errors
    /// If a wave is not a percentage or a group with nodes, or if there would be no waves.
    pub fn validate(&self, settings: &Settings, subcluster: &str) -> Result<(), PlanError> {
        let is_unknown = |word: &&String| match Wave::new(settings, word) {
            Wave::Group { patterns, .. } => patterns.is_empty(),
            Wave::Percent(_) => false,
        };
        if let Some(word) = self.waves.iter().find(is_unknown) {
            return Err(PlanError::UnknownWave(format!("{word:.40}")));
        }
        let has_waves = match subcluster {
            // A commit to `global` rolls out in every subcluster, so waves in any stanza will do.
            GLOBAL => settings.rollout.explicit().any(|rollout| !rollout.waves.is_empty()),
            _ => !settings.rollout.of(subcluster).waves.is_empty(),
        };
        if has_waves || !self.waves.is_empty() { Ok(()) } else { Err(PlanError::NoWaves) }
    }
}

/// The subcluster's own stanza. If that has no waves, a change to `global` follows the stanza of `global`.
fn stanza<'a>(
    settings: &'a Settings,
    subcluster: &str,
    changes_global: bool,
) -> &'a RolloutSettings {
    let own = settings.rollout.of(subcluster);
    if own.waves.is_empty() && changes_global { settings.rollout.of(GLOBAL) } else { own }
}

/// Whether a rollout in this subcluster can have gates.
pub fn has_gates(settings: &Settings, subcluster: &str) -> bool {
    let stanza_has_gates =
        |changes_global| stanza(settings, subcluster, changes_global).gates != GateMode::Off;
    // The stanza depends on whether a release changes `global`, so both cases are tried.
    stanza_has_gates(false) || stanza_has_gates(true)
}

/// Whether a freeze holds back a release. A freeze of `global` applies to every release that changes it.
pub fn is_frozen(settings: &Settings, subcluster: &str, changes_global: bool) -> bool {
    settings.rollout.of(subcluster).is_frozen
        || changes_global && settings.rollout.of(GLOBAL).is_frozen
}

/// Whether any subcluster has waves, windows or a freeze.
pub(crate) fn delays_releases(settings: &Settings) -> bool {
    let applies = |rollout: &RolloutSettings| {
        rollout.is_frozen || !rollout.waves.is_empty() || !rollout.windows.is_empty()
    };
    // Locked settings freeze everything without having a stanza.
    settings.rollout.explicit().any(applies) || applies(settings.rollout.of(GLOBAL))
}

/// The names of the groups that contain a node.
pub fn groups_of(settings: &Settings, node: &str) -> Vec<String> {
    let node = node.to_ascii_lowercase();
    let matches = |pattern: &String| glob::matches(&pattern.to_ascii_lowercase(), &node);
    let groups = settings.groups.iter().filter(|(_, group)| group.nodes.iter().any(matches));
    groups.map(|(name, _)| name.clone()).collect()
}

impl Wave {
    fn new(settings: &Settings, word: &str) -> Self {
        if let Some(percent) = wave_percent(word) {
            return Self::Percent(percent);
        }
        let groups = settings.groups.iter().filter(|(name, _)| name == word);
        let patterns = groups.flat_map(|(_, group)| group.nodes.iter());
        let patterns = patterns.map(|pattern| pattern.to_ascii_lowercase()).collect();
        Self::Group { name: word.to_owned(), patterns }
    }

    /// Whether a node can be in this wave. `node` must be lowercase.
    pub(crate) fn admits(&self, node: &str) -> bool {
        match self {
            Self::Percent(_) => true,
            Self::Group { patterns, .. } => {
                // Only an optimization, because every planning step asks this for every node: the literal start of a
                // pattern, such as `test-` in `test-*`, rules out most names.
                let has_matching_prefix = |pattern: &&String| {
                    let prefix = pattern
                        .bytes()
                        .take_while(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(byte));
                    prefix.zip(node.bytes()).all(|(expected, byte)| expected == byte)
                };
                patterns
                    .iter()
                    .filter(has_matching_prefix)
                    .any(|pattern| glob::matches(pattern, node))
            }
        }
    }

    fn size(&self, nodes: &NodeTable, subcluster: &str) -> WaveSize {
        let nodes = nodes.of(subcluster);
        match *self {
            Self::Percent(percent) => {
                WaveSize { nodes: (nodes.len() * usize::from(percent)).div_ceil(100), percent }
            }
            Self::Group { .. } => {
                let admitted = nodes.filter(|(_, node)| self.admits(&node.node));
                WaveSize { nodes: admitted.count(), percent: 0 }
            }
        }
    }

    /// The wave as it is written in the settings.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Percent(percent) => format!("{percent}%"),
            Self::Group { name, .. } => name.clone(),
        }
    }
}

/// A node's hash bucket: the same on all servers, and evenly distributed. Nodes update in this order, so the state
/// needs only one number per wave instead of a list of nodes. `node` must be lowercase.
pub(crate) fn bucket_of(node: &str) -> u64 {
    let hash = Sha256::digest(node);
    let (first, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
    u64::from_be_bytes(*first)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &[u8] = br#"
        rollout "global" { waves = ( "50%" ) freeze = yes }
        rollout "east" { waves = ( "canary" "10%" ) bake = 60 }
        rollout "west" { waves = ( "100%" ) on_failure = stop at_once = 5 max_failed = 2 }
        group "canary" { nodes = ( "MTA1" "test-*" ) }
    "#;

    fn plan(subcluster: &str, changes_global: bool) -> Plan {
        let settings = Settings::parse(FILE).unwrap();
        Plan::new(&settings, subcluster, changes_global, &PlanRequest::default())
    }

    fn names(plan: &Plan) -> Vec<String> {
        plan.waves.iter().map(Wave::name).collect()
    }

    #[test]
    fn plan_keeps_the_order_of_waves_and_ends_with_all_nodes() {
        let east = plan("east", true);
        assert_eq!(names(&east), ["canary", "10%", "100%"]);
        assert_eq!((east.bake, east.max_failed, east.at_once, east.node_timeout), (60, 0, 20, 180));
        let west = plan("west", false);
        assert_eq!(names(&west), ["100%"]);
        assert_eq!((west.max_failed, west.at_once, west.reverts_on_failure), (2, 5, false));
    }

    #[test]
    fn strictest_plan_adds_smaller_waves_but_keeps_those_that_have_started() {
        let settings = Settings::parse(FILE).unwrap();
        let requested = |waves: &[&str], bake| {
            let waves = waves.iter().map(ToString::to_string).collect();
            Plan::new(&settings, "west", false, &PlanRequest { waves, bake: Some(bake) })
        };
        let strictest = |started| {
            let own = requested(&["20%"], 600);
            own.strictest(requested(&["5%", "50%"], 1), started, &NodeTable::default(), "west")
        };
        assert_eq!(names(&strictest(0)), ["5%", "20%", "50%", "100%"]);
        assert_eq!(names(&strictest(1))[0], "20%");
        assert_eq!(strictest(0).bake, 600);

        let without_waves = plan("lab", false);
        let combined =
            without_waves.strictest(plan("east", false), 0, &NodeTable::default(), "east");
        assert_eq!(names(&combined), ["canary", "10%", "100%"]);
    }

    #[test]
    fn stanza_of_global_applies_only_to_changes_of_global() {
        assert!(plan("lab", false).waves.is_empty());
        assert_eq!(names(&plan("lab", true)), ["50%", "100%"]);
        let settings = Settings::parse(FILE).unwrap();
        assert!(is_frozen(&settings, "east", true) && !is_frozen(&settings, "east", false));
    }

    #[test]
    fn traffic_interval_follows_the_bake_time_and_the_size_of_the_fleet() {
        let settings = Settings::parse(br#"rollout { waves = ( "10%" ) gates = report }"#).unwrap();
        for (bake, nodes, expected) in [(0, 5, 2), (300, 5, 20), (3600, 5, 30), (300, 20_000, 100)]
        {
            let request = PlanRequest { waves: Vec::new(), bake: Some(bake) };
            let gates =
                Plan::new(&settings, "east", false, &request).scaled_to(nodes).gates.unwrap();
            assert_eq!(gates.traffic_interval, expected);
            assert_eq!(gates.thresholds(), GateThresholds::DEFAULT);
        }
    }

    #[test]
    fn nodes_keep_a_baseline_for_the_gates_of_global() {
        let file = br#"
            rollout "global" { waves = ( "50%" ) gates = enforce }
            rollout "east" { waves = ( "50%" ) }
        "#;
        let settings = Settings::parse(file).unwrap();
        assert!(has_gates(&settings, "lab") && !has_gates(&settings, "east"));
    }

    #[test]
    fn group_patterns_ignore_case() {
        let canary = &plan("east", false).waves[0];
        for (node, expected) in [("mta1", true), ("mta11", false), ("test-7", true), ("a-7", false)]
        {
            assert_eq!(canary.admits(node), expected, "{node}");
        }
    }
}
