//! The plan of a rollout.

use ecconfigd_base::wildcard;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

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
    /// The nodes with these names. A `*` stands for any text.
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
    wildcard::matches(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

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
