//! Rollout plans: the waves and the failure threshold.

use ecconfigd_base::glob;
use ecconfigd_settings::{SETTINGS_FILE, Settings, wave_percent};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Seconds allowed for a node in addition to its mail server's timeouts. The node's check may take half of this time.
const NODE_TIMEOUT: u32 = 60;

/// The waves of a rollout and the conditions that stop it. Fixed when the rollout starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The waves, in order.
    pub waves: Vec<Wave>,
    /// The bake time: seconds to wait after all nodes of a wave run the revision.
    pub bake: u32,
    /// The rollout stops if more than this many nodes fail.
    pub max_failed: u32,
    /// How many nodes may update concurrently.
    pub at_once: u32,
    /// Seconds within which a node must report the revision after learning of its assignment.
    #[serde(rename = "patience")]
    pub node_timeout: u32,
    /// Whether updated nodes revert when the rollout stops.
    #[serde(rename = "goes_back")]
    pub reverts_on_failure: bool,
    /// Whether rollouts are frozen.
    #[serde(default)]
    pub is_frozen: bool,
}

impl Plan {
    /// The plan for new revisions of a subcluster. `None` if it has no waves.
    pub fn of(settings: &Settings, subcluster: &str) -> Option<Self> {
        Self::requested(settings, subcluster, &PlanRequest::default()).ok()
    }

    /// The plan for one revision: the settings, with its author's overrides applied.
    ///
    /// # Errors
    /// If a requested wave has no nodes, or there are neither waves nor a freeze.
    pub fn requested(
        settings: &Settings,
        subcluster: &str,
        request: &PlanRequest,
    ) -> Result<Self, PlanError> {
        let wave = |word: &String| match wave_percent(word) {
            Some(share) => Wave::Share(share),
            None => {
                let group = settings.groups.iter().find(|(name, _)| name == word);
                Wave::Nodes(group.map(|(_, group)| group.nodes.to_vec()).unwrap_or_default())
            }
        };
        if let Some(word) = request.waves.iter().find(|word| wave(word) == Wave::Nodes(Vec::new()))
        {
            return Err(PlanError::UnknownWave(format!("{word:.40}")));
        }
        let rollout = settings.rollout.of(subcluster);
        let words = if request.waves.is_empty() { &rollout.waves[..] } else { &request.waves[..] };
        let mut waves: Vec<Wave> = words.iter().map(wave).collect();
        if waves.is_empty() && !rollout.is_frozen {
            return Err(PlanError::NoWaves);
        }
        if waves.last() != Some(&Wave::Share(100)) {
            waves.push(Wave::Share(100));
        }
        Ok(Self {
            waves,
            bake: request.bake.unwrap_or(rollout.bake),
            max_failed: rollout.max_failed,
            at_once: rollout.at_once,
            // The timeout applies twice: once to the reload, and once to the mail server becoming healthy.
            node_timeout: 2 * settings.nodes.of(subcluster).confirm + NODE_TIMEOUT,
            reverts_on_failure: rollout.reverts_on_failure,
            is_frozen: rollout.is_frozen,
        })
    }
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

/// The names of the groups that contain a node.
pub fn groups_of(settings: &Settings, node: &str) -> Vec<String> {
    let groups = settings
        .groups
        .iter()
        .filter(|(_, group)| group.nodes.iter().any(|pattern| matches(pattern, node)));
    groups.map(|(name, _)| name.clone()).collect()
}

/// Overrides of the settings for one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanRequest {
    /// Percentages of the nodes, such as `10%`, and group names. If empty, the waves in the settings apply.
    pub waves: Vec<String>,
    /// See [`Plan::bake`].
    pub bake: Option<u32>,
}

/// The nodes in one wave. Nodes in earlier waves already have the revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wave {
    /// A percentage of the nodes.
    Share(u8),
    /// The nodes whose names match these patterns, such as `test-*`.
    Nodes(Vec<String>),
}

impl Wave {
    /// Whether a node can be in this wave.
    pub fn admits(&self, node: &str) -> bool {
        match self {
            Self::Share(_) => true,
            Self::Nodes(patterns) => patterns.iter().any(|pattern| matches(pattern, node)),
        }
    }
}

/// A node's hash bucket: stable across servers and rollouts, and evenly distributed. Nodes update in this order.
pub fn bucket_of(node: &str) -> u32 {
    let hash = Sha256::digest(node.to_ascii_lowercase());
    let (first, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
    u32::from_be_bytes(*first)
}

/// Case-insensitive glob match.
fn matches(pattern: &str, name: &str) -> bool {
    glob::matches(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_keeps_the_order_of_waves_and_ends_with_all_nodes() {
        let read_plan = |file: &[u8], name| Plan::of(&Settings::parse(file).unwrap(), name);
        let file = br#"
            rollout { waves = ( "canary" "10%" ) bake = 60 }
            rollout "west" { waves = ( "100%" ) on_failure = stop at_once = 5 max_failed = 2 }
            group "canary" { nodes = ( "mta1" "test-*" ) }
        "#;
        let plan = read_plan(file, "east").unwrap();
        let canary = Wave::Nodes(vec!["mta1".into(), "test-*".into()]);
        assert_eq!(plan.waves, [canary, Wave::Share(10), Wave::Share(100)]);
        assert_eq!((plan.bake, plan.max_failed, plan.at_once), (60, 0, 20));
        assert!(plan.reverts_on_failure);
        assert_eq!(plan.node_timeout, 180);
        let west = read_plan(file, "west").unwrap();
        assert_eq!((west.waves, west.reverts_on_failure), (vec![Wave::Share(100)], false));
        assert_eq!((west.bake, west.max_failed, west.at_once), (60, 2, 5));
        assert_eq!(read_plan(b"", "west"), None);
        let frozen = read_plan(b"rollout { freeze = yes }", "west").unwrap();
        assert_eq!((frozen.is_frozen, frozen.waves), (true, vec![Wave::Share(100)]));
    }

    #[test]
    fn star_matches_any_text() {
        for (pattern, name, expected) in [
            ("mta1", "MTA1", true),
            ("mta1", "mta11", false),
            ("test-*", "test-7", true),
            ("test-*", "atest-7", false),
            ("*", "x", true),
            ("a*b*c", "a-b-b-c", true),
            ("a*b*c", "a-c-b", false),
            ("a*a", "a", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
