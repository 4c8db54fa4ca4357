//! What a node reports of itself in the query of its question. Anybody may have written it, so it
//! is checked here.

use ecconfigd_git::protocol::Id;
use ecconfigd_http::query::{parameter, parameters};
use ecconfigd_momentum::is_node_name;
use serde::{Deserialize, Serialize};

use super::timestamp::Timestamp;
use crate::error::Error;
use crate::limits::{MAX_NODE_ERROR, MAX_NODE_OPTIONS, MAX_NODE_SUBCLUSTERS, MAX_NODE_VERSION};

/// One node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node's name, in lower case.
    pub node: String,
    /// A number that no other working copy on the node's machine has; none if the node does not tell.
    #[serde(default)]
    pub(crate) instance: Option<u64>,
    /// The subclusters that it pulls.
    pub parts: Vec<ReportedSubcluster>,
    /// Whether the mail server took the configuration when it last reloaded it; none if the node
    /// does not tell.
    pub reload: Option<ReloadResult>,
    /// Whether the node tells no mail server to reload. Then `reload` means nothing.
    #[serde(default)]
    pub no_reload: bool,
    /// The last failure, if there was one since the last success.
    pub error: Option<String>,
    /// Whether the mail server has confirmed what the node has; none if the node does not tell.
    #[serde(default)]
    pub confirmed: Option<bool>,
    /// Whether a failed reload says nothing of what the node has, because the mail server was not healthy before.
    #[serde(default)]
    pub(crate) unjudged: bool,
    /// Why the mail server must be started again, if it must.
    #[serde(default)]
    pub restart: Option<String>,
    /// Which files have local changes on the node, if any.
    #[serde(default)]
    pub edited: Option<String>,
    /// In which options the running configuration differs from the committed files, if in any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
    /// The version of the node's eccfg; none if it does not tell.
    #[serde(default)]
    pub version: Option<String>,
}

/// A subcluster that a node pulls, and the commit of it that the node has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedSubcluster {
    /// The name, which need not be that of an existing one.
    pub subcluster: String,
    /// None before the first pull.
    pub commit: Option<Id>,
    /// When a report first showed this commit.
    pub since: Timestamp,
    /// The commit that the node has last refused or taken back, if nothing newer has come since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<Id>,
    /// How often that had begun to go out again by then.
    #[serde(default)]
    pub attempt: u32,
}

/// The result of a node's last reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReloadResult {
    /// The mail server took the configuration.
    Ok,
    /// It rejected it, or is not healthy.
    Failed,
}

impl NodeReport {
    /// Reads `node=`, `instance=`, `commit=` (one for each `name=`, in the same order; empty if there is
    /// none), `refused=` (the same), `reload=`, `error=`, `restart=`, `edited=`, `differs=` and `version=`, and `no_reload=` where no
    /// mail server is told to reload. Without `node=` there is no report. Other parameters are for later
    /// versions, and ignored.
    ///
    /// # Errors
    /// [`Error::BadRequest`] and [`Error::BadUrl`] if a value is malformed or too long.
    pub fn parse(query: Option<&str>, names: &[String]) -> Result<Option<Self>, Error> {
        let Some(node) = parameter(query, "node")? else { return Ok(None) };
        let present = commits(query, "commit", names)?;
        let refused = commits(query, "refused", names)?;
        let attempts = parameters(query, "attempt").map(|text| number("attempt", &text?));
        let attempts: Vec<u64> = attempts.collect::<Result<_, _>>()?;
        let attempts = attempts.into_iter().chain(std::iter::repeat(0));
        let parts = names.iter().zip(present).zip(refused).zip(attempts);
        let parts = parts.map(|(((name, commit), refused), attempt)| {
            let (subcluster, since) = (name.clone(), Timestamp::default());
            let attempt = u32::try_from(attempt).unwrap_or(u32::MAX);
            ReportedSubcluster { subcluster, commit, since, refused, attempt }
        });
        let report = Self {
            node: node.to_ascii_lowercase(),
            instance: parameter(query, "instance")?
                .map(|text| number("instance", &text))
                .transpose()?,
            parts: parts.collect(),
            reload: parameter(query, "reload")?
                .map(|text| ReloadResult::parse(&text))
                .transpose()?,
            no_reload: parameter(query, "no_reload")?.is_some(),
            confirmed: parameter(query, "confirmed")?.map(|text| text == "yes"),
            unjudged: parameter(query, "unjudged")?.is_some(),
            error: parameter(query, "error")?.filter(|error| !error.is_empty()),
            restart: parameter(query, "restart")?.filter(|reasons| !reasons.is_empty()),
            edited: parameter(query, "edited")?.filter(|edits| !edits.is_empty()),
            differs: parameter(query, "differs")?.filter(|options| !options.is_empty()),
            version: parameter(query, "version")?.filter(|version| !version.is_empty()),
        };
        report.check().map(Some)
    }

    /// The report, if its values are well-formed and short enough to be kept.
    ///
    /// # Errors
    /// [`Error::BadRequest`] if they are not.
    pub(super) fn check(mut self) -> Result<Self, Error> {
        self.differs =
            self.differs.map(|text| text[..text.floor_char_boundary(MAX_NODE_OPTIONS)].to_owned());
        if !is_node_name(&self.node) {
            return Err(bad("node= takes a host name"));
        }
        if self.parts.len() > MAX_NODE_SUBCLUSTERS {
            return Err(bad("a node has too many subclusters"));
        }
        let texts = [
            ("error", &self.error, MAX_NODE_ERROR),
            ("restart", &self.restart, MAX_NODE_ERROR),
            ("edited", &self.edited, MAX_NODE_ERROR),
            ("version", &self.version, MAX_NODE_VERSION),
        ];
        for (name, text, max) in texts {
            if text.as_ref().is_some_and(|text| text.chars().count() > max) {
                return Err(bad(format!("{name}= is too long")));
            }
        }
        Ok(self)
    }

    /// Whether the node has this commit of a subcluster, and its mail server has taken it.
    pub(super) fn runs(&self, subcluster: &str, commit: Id) -> bool {
        self.reload != Some(ReloadResult::Failed)
            && self.has_since(subcluster, Some(commit)).is_some()
    }

    /// Since when the node has had this commit of a subcluster, if it has it.
    pub(super) fn has_since(&self, subcluster: &str, commit: Option<Id>) -> Option<Timestamp> {
        let mut parts = self.parts.iter();
        let part = parts.find(|part| part.subcluster == subcluster && part.commit == commit);
        part.map(|part| part.since)
    }
}

impl ReloadResult {
    fn parse(text: &str) -> Result<Self, Error> {
        match text {
            "ok" => Ok(Self::Ok),
            "failed" => Ok(Self::Failed),
            _ => Err(bad("reload= takes ok or failed")),
        }
    }
}

/// The commits that a parameter names for these subclusters, in their order. Those that are left out are none.
fn commits(query: Option<&str>, key: &str, names: &[String]) -> Result<Vec<Option<Id>>, Error> {
    let commits = parameters(query, key).map(|text| match &*text? {
        "" => Ok(None),
        hex => Id::from_hex(hex.as_bytes())
            .map(Some)
            .ok_or_else(|| bad(format!("{key}= takes the id of a commit in full"))),
    });
    let mut commits: Vec<_> = commits.collect::<Result<_, _>>()?;
    if commits.len() > names.len() {
        return Err(bad(format!("there are more {key}= than name=")));
    }
    commits.resize(names.len(), None);
    Ok(commits)
}

fn number(key: &str, text: &str) -> Result<u64, Error> {
    text.parse().map_err(|_| bad(format!("{key}= takes a number")))
}

fn bad(what: impl Into<String>) -> Error {
    Error::BadRequest(what.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "0123456789abcdef0123456789abcdef01234567";

    fn parse(query: &str) -> Result<Option<NodeReport>, ()> {
        let names = ["west".to_owned(), "global".to_owned()];
        NodeReport::parse(Some(query), &names).map_err(|_| ())
    }

    #[test]
    fn a_report_is_read_in_full() {
        let report = parse(&format!(
            "node=MTA1&instance=7&commit={ID}&commit=&reload=failed&error=no%20way&restart=SpoolBase%20(a:1)&refused=&refused={ID}&edited=a.conf&version=4.1.0&later=x"
        ));
        let part = |subcluster: &str, commit, refused| ReportedSubcluster {
            subcluster: subcluster.into(),
            commit,
            since: Timestamp::default(),
            refused,
            attempt: 0,
        };
        let id = Id::from_hex(ID.as_bytes());
        let expected = NodeReport {
            differs: None,
            node: "mta1".into(),
            instance: Some(7),
            parts: vec![part("west", id, None), part("global", None, id)],
            reload: Some(ReloadResult::Failed),
            no_reload: false,
            confirmed: None,
            unjudged: false,
            error: Some("no way".into()),
            restart: Some("SpoolBase (a:1)".into()),
            edited: Some("a.conf".into()),
            version: Some("4.1.0".into()),
        };
        assert_eq!(report, Ok(Some(expected)));
        assert_eq!(parse("commit=x&reload=x"), Ok(None), "no report");
        let report = parse("node=mta1&reload=ok&no_reload=1").unwrap().unwrap();
        assert!(report.no_reload);
    }

    #[test]
    fn malformed_values_are_refused() {
        let long = format!("node=a&error={}", "x".repeat(MAX_NODE_ERROR + 1));
        let long_reason = format!("node=a&restart={}", "x".repeat(MAX_NODE_ERROR + 1));
        let many = format!("node=a&commit={ID}&commit={ID}&commit={ID}");
        for query in [
            "node=",
            "node=a%20b",
            "node=a%1b[2J",
            "node=..%2Fx",
            "node=a&instance=x",
            "node=a&commit=x",
            "node=a&commit=0123",
            "node=a&refused=x",
            "node=a&reload=maybe",
            "node=a&version=123456789012345678901234567890123",
            "node=a&error=%0a",
            &long,
            &long_reason,
            &many,
        ] {
            assert_eq!(parse(query), Err(()), "{query}");
        }
    }
}
