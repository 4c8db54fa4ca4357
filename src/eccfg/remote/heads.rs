//! The newest revisions of subclusters at the server.

use std::collections::BTreeMap;

use ecconfigd_git::protocol::Id;
use git2::Oid;
use serde::{Deserialize, Deserializer};

use super::object_ids::to_oid;
use super::request::percent_encode;
use super::{Error, Remote};

/// The newest revision of a subcluster, as the server reports it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct SubclusterHead {
    /// The subcluster.
    pub name: String,
    /// The number of the newest revision of the live configuration; none in an empty repository.
    pub revision: Option<u64>,
    /// The commit of that revision.
    #[serde(default, deserialize_with = "commit")]
    pub commit: Option<Oid>,
    /// The newest commit of the saved running configurations, if there are any.
    #[serde(default, deserialize_with = "commit")]
    pub running: Option<Oid>,
    /// Whether the subcluster is in CONFLICT.
    #[serde(default)]
    pub conflict: bool,
    /// By commit, the accounts that pushed revisions of other authors. Only of those that were asked for.
    #[serde(default)]
    pub pushed_by: BTreeMap<String, String>,
    /// By commit, why revisions went live although they were invalid. Only of those that were asked for.
    #[serde(default)]
    pub forced: BTreeMap<String, String>,
    /// Why the server cannot report the rest.
    pub error: Option<String>,
    /// Whether the revision is the one that is meant for this node, and there may be newer ones.
    #[serde(default)]
    pub in_waves: bool,
    /// Whether other nodes wait for what this one makes of the revision.
    #[serde(default)]
    pub watched: bool,
    /// Revisions that this node is to leave, because their rollout has stopped.
    #[serde(default, deserialize_with = "commits")]
    pub withdrawn: Vec<Oid>,
    /// How often the revision has begun to go out again.
    #[serde(default)]
    pub attempt: u32,
}

fn commit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Oid>, D::Error> {
    Ok(Option::<Id>::deserialize(deserializer)?.map(to_oid))
}

fn commits<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Oid>, D::Error> {
    Ok(Vec::<Id>::deserialize(deserializer)?.into_iter().map(to_oid).collect())
}

fn name_parameters(names: &[&str]) -> String {
    let names = names.iter().map(|name| format!("name={}", percent_encode(name)));
    names.collect::<Vec<_>>().join("&")
}

/// The number of commits that one request can name: the server takes addresses of 8 KiB.
const MAX_COMMITS: usize = 150;

impl Remote {
    /// The newest revision of a subcluster, and who pushed these commits, where that is known and is not the
    /// author. Sends one request, or more if there are more than 150 commits.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn subcluster(&mut self, name: &str, commits: &[Oid]) -> Result<SubclusterHead, Error> {
        let (first, rest) = commits.split_at(commits.len().min(MAX_COMMITS));
        let parameters: Vec<String> = first.iter().map(|id| format!("commit={id}")).collect();
        let path = format!("/subclusters/{}?{}", percent_encode(name), parameters.join("&"));
        let mut head: SubclusterHead = self.get(&path)?;
        if !rest.is_empty() {
            let others = self.subcluster(name, rest)?;
            head.pushed_by.extend(others.pushed_by);
            head.forced.extend(others.forced);
        }
        Ok(head)
    }

    /// The newest revisions of these subclusters, or of all if none is named. Sends one request.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn subclusters(&mut self, names: &[&str]) -> Result<Vec<SubclusterHead>, Error> {
        let query = if names.is_empty() { "" } else { "?" };
        self.get(&format!("/subclusters{query}{}", name_parameters(names)))
    }

    /// The revisions of these subclusters that a node is to run, which has none yet.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn subclusters_for(
        &mut self,
        names: &[&str],
        node: &str,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let (names, node) = (name_parameters(names), percent_encode(node));
        self.get(&format!("/subclusters?{names}&rollouts={node}"))
    }

    /// The newest revisions of these subclusters that the whole cluster has. A server that does not
    /// reach a majority of the others cannot tell them. With a `node`, those that are meant for it.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn confirmed_subclusters(
        &mut self,
        names: &[&str],
        node: Option<&str>,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let node = node.map_or(String::new(), |node| format!("&rollouts={}", percent_encode(node)));
        self.get(&format!("/subclusters?{}{node}&consistent", name_parameters(names)))
    }
}
