//! What the server says of a node.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::Error;

/// The status of one subcluster on one node, as the server reports it.
#[derive(Deserialize)]
pub struct ReportedNode {
    pub node: String,
    /// Where it asks from.
    pub from: Option<String>,
    pub subcluster: String,
    pub commit: Option<String>,
    pub revision: Option<u64>,
    /// The revision that it is to run now.
    pub due: Option<u64>,
    pub groups: Vec<String>,
    /// In which options its running configuration differs from its revisions.
    pub differs: Option<String>,
    /// The newest revision of the subcluster.
    pub wanted: Option<u64>,
    pub behind: Option<u64>,
    pub is_behind: bool,
    /// Who made the revision, and who pushed it if that is another.
    pub author: Option<String>,
    pub pushed_by: Option<String>,
    /// When it first said that it has this revision, in seconds since 1970.
    pub since: Option<u64>,
    /// The revision that it has refused or taken back.
    pub refused: Option<u64>,
    /// Whether an administrator has it keep its revision.
    pub held: bool,
    pub seen: u64,
    pub age: u64,
    pub gone: bool,
    pub reload: Option<String>,
    pub error: Option<String>,
    /// Why its mail server must be started again.
    pub restart: Option<String>,
    /// Which files have local changes there.
    pub edited: Option<String>,
    /// The version of its eccfg.
    pub version: Option<String>,
}

/// The rows of the server's answer.
pub fn read_rows(answer: &[Value]) -> Result<Vec<ReportedNode>, Error> {
    answer.iter().map(ReportedNode::deserialize).collect::<Result<_, _>>().map_err(other_version)
}

pub fn other_version(error: serde_json::Error) -> Error {
    Error::refused(format!("the server's answer is of another version: {error}"), [])
}

impl ReportedNode {
    pub fn has_not_reloaded(&self) -> bool {
        self.reload.as_deref() == Some("failed")
    }

    /// Whether it does not have the newest revision, although it is to have it.
    pub fn is_late(&self) -> bool {
        self.is_behind && !self.held
    }

    /// Whether its last update has failed, or the reload after it.
    pub fn has_failed(&self) -> bool {
        self.has_not_reloaded() || self.error.is_some()
    }

    /// How many seconds ago it first said that it has its revision.
    pub fn has_since(&self) -> Option<u64> {
        Some((self.seen + self.age).saturating_sub(self.since?))
    }
}

/// How many nodes these rows are about. A node has a row for each of its subclusters, and namesakes have
/// one each for the same subcluster.
pub fn count_nodes<'a>(rows: impl IntoIterator<Item = &'a ReportedNode>) -> usize {
    let mut rows_by_subcluster: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for row in rows {
        *rows_by_subcluster.entry((&row.node, &row.subcluster)).or_default() += 1;
    }
    let mut nodes: BTreeMap<&str, usize> = BTreeMap::new();
    for ((node, _), rows) in rows_by_subcluster {
        let namesakes = nodes.entry(node).or_default();
        *namesakes = rows.max(*namesakes);
    }
    nodes.values().sum()
}
