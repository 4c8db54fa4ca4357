//! What the settings mean for a rollout: its waves, its bake time and its deadlines.
//!
//! Only the waves are fixed when a rollout starts. Everything else follows the current settings.

use std::time::Duration;

use ecconfigd_api::UpdateMethod;
use ecconfigd_base::glob;
use ecconfigd_settings::{GateMode, RolloutSettings, Settings, wave_percent};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::planner::PlannerInput;
use super::state::RolloutState;

/// The bake time without `waves`, and the longest one of a direct rollout, in seconds.
const SHORT_BAKE: u32 = 30;
/// The bake time with `waves`, in seconds.
const LONG_BAKE: u32 = 300;
/// How many nodes update together with `waves`.
const AT_ONCE: u32 = 20;
/// A node with a long poll fetches its release within this time, unless it is down.
const LONG_POLL_FETCH: Duration = Duration::from_secs(10);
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

/// The nodes in one wave, apart from those that an earlier wave has reached.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Wave {
    /// The first wave of the default plan. It has no nodes of its own, and so takes in one mail server.
    First,
    /// A percentage of all counted nodes, in the order of their buckets.
    Percent(u8),
    /// The nodes whose names match these lowercase patterns, such as `test-*`.
    Group { name: String, patterns: Vec<String> },
}

/// Whether a change that is not urgent rolls out in waves. Without `waves`, that takes a mail server to go first.
pub(super) fn has_waves(input: &PlannerInput<'_>, name: &str, state: &RolloutState) -> bool {
    match &input.settings.rollout.of(name).waves {
        Some(waves) => !waves.is_empty(),
        None => input.has_safe_defaults && input.may_have_mail_server(name, state),
    }
}

/// The waves of a rollout that starts now.
pub(super) fn waves(settings: &Settings, subcluster: &str, is_direct: bool) -> Vec<Wave> {
    let mut waves = match &settings.rollout.of(subcluster).waves {
        _ if is_direct => Vec::new(),
        Some(words) => words.iter().map(|word| Wave::new(settings, word)).collect(),
        None => vec![Wave::First],
    };
    // Otherwise the remaining nodes would get the release all at once, when no failure can stop it any longer.
    if waves.last() != Some(&Wave::Percent(100)) {
        waves.push(Wave::Percent(100));
    }
    waves
}

/// The bake time in seconds.
pub(super) fn bake(settings: &RolloutSettings, is_direct: bool) -> u32 {
    let bake =
        settings.bake.unwrap_or(if settings.waves.is_some() { LONG_BAKE } else { SHORT_BAKE });
    if is_direct { bake.min(SHORT_BAKE) } else { bake }
}

/// How many nodes of a wave may update at the same time.
pub(super) fn at_once(settings: &RolloutSettings) -> u32 {
    settings.at_once.unwrap_or(if settings.waves.is_some() { AT_ONCE } else { u32::MAX })
}

/// How long a wave waits for a node to fetch the candidate.
pub(super) fn fetch_timeout(updates: UpdateMethod) -> Duration {
    if updates == UpdateMethod::Watch { LONG_POLL_FETCH } else { NEXT_POLL }
}

/// How long a node may take to load its assigned release, and how long it may be silent.
pub(super) fn timeout(settings: &Settings, subcluster: &str, updates: UpdateMethod) -> Duration {
    // `confirm` applies twice: once to the reload, and once to the mail server becoming healthy.
    let seconds = 2 * settings.nodes.of(subcluster).confirm + NODE_TIMEOUT;
    let delay = if updates == UpdateMethod::Watch { Duration::ZERO } else { NEXT_POLL };
    Duration::from_secs(seconds.into()) + delay
}

/// How often nodes report their traffic during a rollout in waves, in seconds. `None` without gates. Many `nodes`
/// report less often, so that they do not overload the servers.
pub(super) fn traffic_interval(input: &PlannerInput<'_>, name: &str, nodes: usize) -> Option<u32> {
    let settings = input.settings.rollout.of(name);
    let wanted = (bake(settings, false) / REPORTS_PER_BAKE)
        .clamp(MIN_TRAFFIC_INTERVAL, MAX_TRAFFIC_INTERVAL);
    let affordable = u32::try_from(nodes / MAX_TRAFFIC_RATE).unwrap_or(u32::MAX);
    let has_gates = settings.gates.map_or(input.has_safe_defaults, |mode| mode != GateMode::Off);
    has_gates.then_some(wanted.max(affordable))
}

/// The names of the groups that contain a node.
pub fn groups_of(settings: &Settings, node: &str) -> Vec<String> {
    let node = node.to_ascii_lowercase();
    let matches = |pattern: &String| glob::matches(&pattern.to_ascii_lowercase(), &node);
    let groups = settings.groups.iter().filter(|(_, group)| group.nodes.iter().any(matches));
    groups.map(|(name, _)| name.clone()).collect()
}

impl Wave {
    /// A word is a percentage, the name of a group, or else the name of a node.
    fn new(settings: &Settings, word: &str) -> Self {
        if let Some(percent) = wave_percent(word) {
            return Self::Percent(percent);
        }
        let patterns = match settings.groups.iter().find(|(name, _)| name == word) {
            Some((_, group)) => group.nodes.iter().map(|node| node.to_ascii_lowercase()).collect(),
            None => vec![word.to_ascii_lowercase()],
        };
        Self::Group { name: word.to_owned(), patterns }
    }

    /// Whether a node can be in this wave. `node` must be lowercase.
    pub(super) fn admits(&self, node: &str) -> bool {
        match self {
            Self::First => false,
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

    /// The wave as it is written in the settings.
    pub(super) fn name(&self) -> String {
        match self {
            Self::First => "first".to_owned(),
            Self::Percent(percent) => format!("{percent}%"),
            Self::Group { name, .. } => name.clone(),
        }
    }
}

/// A node's hash bucket: the same on all servers, and evenly distributed. Nodes update in this order, so the state
/// needs only one number per wave instead of a list of nodes. `node` must be lowercase.
pub(super) fn bucket_of(node: &str) -> u64 {
    let hash = Sha256::digest(node);
    let (first, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
    u64::from_be_bytes(*first)
}
