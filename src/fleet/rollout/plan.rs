//! The plan of a rollout.

use ecconfigd_base::glob;
use ecconfigd_settings::{SETTINGS_FILE, Settings, wave_share};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Seconds that a node has beyond the time of its mail server. Its check may take half of them.
const NODE_PATIENCE: u32 = 60;

/// In which waves a revision goes out, and what stops it. It is fixed when the rollout begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The waves, in their order.
    pub waves: Vec<Wave>,
    /// How many seconds a wave is watched after all of its nodes run the revision.
    pub bake: u32,
    /// With more failed nodes than this the rollout stops.
    pub max_failed: u32,
    /// How many nodes may change over at the same moment.
    pub at_once: u32,
    /// How many seconds a node may take to say that it runs the revision, from when it was told to.
    pub patience: u32,
    /// Whether the nodes that have the revision go back when the rollout stops.
    pub goes_back: bool,
    /// Whether no revision goes out for now.
    #[serde(default)]
    pub is_frozen: bool,
}

impl Plan {
    /// The plan for new revisions of a subcluster; `None` if they go to all nodes at once.
    pub fn of(settings: &Settings, subcluster: &str) -> Option<Self> {
        Self::requested(settings, subcluster, &PlanRequest::default()).ok()
    }

    /// The plan for one revision: what its author requests, and the rest from the settings.
    ///
    /// # Errors
    /// If a requested wave has no nodes, or there are neither waves nor a freeze.
    pub fn requested(
        settings: &Settings,
        subcluster: &str,
        request: &PlanRequest,
    ) -> Result<Self, PlanError> {
        let wave = |word: &String| match wave_share(word) {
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
            // The reload may take as long as the mail server then has to become healthy.
            patience: 2 * settings.nodes.of(subcluster).confirm + NODE_PATIENCE,
            goes_back: rollout.reverts_on_failure,
            is_frozen: rollout.is_frozen,
        })
    }
}

/// Why a [`PlanRequest`] does not fit the settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The start of the word that names no nodes.
    #[error(
        "the wave {0:?} is neither a share of the nodes, such as 10%, nor a group of {SETTINGS_FILE}"
    )]
    UnknownWave(String),
    /// Neither the request nor the settings have waves.
    #[error("{SETTINGS_FILE} has no waves to be watched: name them, too")]
    NoWaves,
}

/// The names of the groups that contain a node.
pub fn groups_of(settings: &Settings, node: &str) -> Vec<String> {
    let groups =
        settings.groups.iter().filter(|(_, group)| group.nodes.iter().any(|it| matches(it, node)));
    groups.map(|(name, _)| name.clone()).collect()
}

/// What the author of one revision wants in place of the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlanRequest {
    /// Shares of the nodes, such as `10%`, and names of groups. Empty if the settings decide.
    pub waves: Vec<String>,
    /// See [`Plan::bake`].
    pub bake: Option<u32>,
}

/// The nodes of one wave. Those of the waves before it have the revision already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wave {
    /// A percentage of the nodes.
    Share(u8),
    /// The nodes with these names. These are patterns, such as `test-*`.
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

/// The place of a node among all: the same at every server and for every rollout, and spread evenly. Nodes get a
/// revision in the order of their places.
pub fn place_of(node: &str) -> u32 {
    let hash = Sha256::digest(node.to_ascii_lowercase());
    let (first, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
    u32::from_be_bytes(*first)
}

/// Whether a name has this form, in upper or lower case.
fn matches(pattern: &str, name: &str) -> bool {
    glob::matches(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_has_the_waves_in_their_order_and_ends_with_all() {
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
        assert!(plan.goes_back);
        assert_eq!(plan.patience, 180);
        let west = read_plan(file, "west").unwrap();
        assert_eq!((west.waves, west.goes_back), (vec![Wave::Share(100)], false));
        assert_eq!((west.bake, west.max_failed, west.at_once), (60, 2, 5));
        assert_eq!(read_plan(b"", "west"), None);
        let frozen = read_plan(b"rollout { freeze = yes }", "west").unwrap();
        assert_eq!((frozen.is_frozen, frozen.waves), (true, vec![Wave::Share(100)]));
    }

    #[test]
    fn a_star_stands_for_any_text() {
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
