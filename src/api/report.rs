//! What a node reports about itself in the query of its poll. Anybody may have written it, so it is validated here.
//!
//! Servers also store reports as JSON and exchange them, so no parameter or field may be renamed.

use std::time::{Duration, SystemTime};

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::is_node_name;
use serde::{Deserialize, Serialize};

use crate::query::{encode, parameter, parameters};
use crate::{ErrorCode, Problem};

const MAX_SUBCLUSTERS: usize = 8;
/// In characters, for each of `error`, `restart` and `edited`.
const MAX_TEXT: usize = 300;
/// In bytes. A longer `differs` is cut.
const MAX_OPTIONS: usize = 200;
const MAX_VERSION: usize = 32;

/// One node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// The node's name, in lower case.
    pub node: String,
    /// A number that no other working copy on the node's machine has; none if the node does not tell.
    pub instance: Option<u64>,
    /// The subclusters that it pulls.
    pub parts: Vec<ReportedSubcluster>,
    /// Whether the mail server took the configuration when it last reloaded it; none if the node
    /// does not tell.
    pub reload: Option<ReloadResult>,
    /// Whether the node tells no mail server to reload. Then `reload` means nothing.
    pub no_reload: bool,
    /// The last failure, if there was one since the last success.
    pub error: Option<String>,
    /// Whether the mail server has confirmed what the node has; none if the node does not tell.
    pub confirmed: Option<bool>,
    /// Whether a failed reload says nothing of what the node has, because the mail server was not healthy before.
    pub unjudged: bool,
    /// Why the mail server must be started again, if it must.
    pub restart: Option<String>,
    /// Which files have local changes on the node, if any.
    pub edited: Option<String>,
    /// In which options the running configuration differs from the committed files, if in any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
    /// The version of the node's eccfg; none if it does not tell.
    pub version: Option<String>,
}

/// A subcluster that a node pulls, and the commit of it that the node has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedSubcluster {
    /// Its name.
    pub subcluster: String,
    /// `None` before the first checkout.
    pub commit: Option<Id>,
    /// When a report first showed this commit. The server sets it.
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
    /// No reload is outstanding.
    Ok,
    /// The mail server has not read the node's current files.
    Failed,
}

impl NodeReport {
    /// Decodes the query of a poll for the subclusters `names`. `None` without `node=`. Unknown parameters are
    /// ignored.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed or too long.
    pub fn parse(query: Option<&str>, names: &[String]) -> Result<Option<Self>, Problem> {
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
    /// `invalid-request` if they are not.
    pub fn check(mut self) -> Result<Self, Problem> {
        self.differs =
            self.differs.map(|text| text[..text.floor_char_boundary(MAX_OPTIONS)].to_owned());
        if !is_node_name(&self.node) {
            return Err(bad("node= takes a host name"));
        }
        if self.parts.len() > MAX_SUBCLUSTERS {
            return Err(bad("a node has too many subclusters"));
        }
        let texts = [
            ("error", &self.error, MAX_TEXT),
            ("restart", &self.restart, MAX_TEXT),
            ("edited", &self.edited, MAX_TEXT),
            ("version", &self.version, MAX_VERSION),
        ];
        for (name, text, max) in texts {
            if text.as_ref().is_some_and(|text| text.chars().count() > max) {
                return Err(bad(format!("{name}= is too long")));
            }
        }
        Ok(self)
    }

    /// The parameters that [`Self::parse`] reads, except `name=`. Texts are cut to the length that servers accept.
    pub fn to_query(&self) -> String {
        let mut query = format!("node={}", encode(&self.node));
        let mut add = |key: &str, value: Option<String>| {
            query.extend(value.map(|value| format!("&{key}={}", encode(&value))));
        };
        let hex = |id: Option<Id>| Some(id.map(|id| id.to_string()).unwrap_or_default());
        let word = |is_so, yes: &str, no: &str| if is_so { yes } else { no }.to_owned();
        let text = |text: &Option<String>| Some(text.as_ref()?.chars().take(MAX_TEXT).collect());
        add("instance", self.instance.map(|number| number.to_string()));
        self.parts.iter().for_each(|part| add("commit", hex(part.commit)));
        if self.parts.iter().any(|part| part.refused.is_some()) {
            for part in &self.parts {
                add("refused", hex(part.refused));
                add("attempt", Some(part.attempt.to_string()));
            }
        }
        add("reload", self.reload.map(|it| word(it == ReloadResult::Ok, "ok", "failed")));
        add("no_reload", self.no_reload.then(|| "1".into()));
        add("confirmed", self.confirmed.map(|it| word(it, "yes", "no")));
        add("unjudged", self.unjudged.then(|| "1".into()));
        add("version", self.version.clone());
        add("error", text(&self.error));
        add("restart", text(&self.restart));
        add("edited", text(&self.edited));
        add("differs", text(&self.differs));
        query
    }

    /// What the node reports about one subcluster, if it pulls it.
    pub fn part(&self, subcluster: &str) -> Option<&ReportedSubcluster> {
        self.parts.iter().find(|part| part.subcluster == subcluster)
    }

    /// Since when the node has had this commit of a subcluster, if it has it.
    pub fn has_since(&self, subcluster: &str, commit: Option<Id>) -> Option<Timestamp> {
        self.part(subcluster).filter(|part| part.commit == commit).map(|part| part.since)
    }
}

impl ReloadResult {
    fn parse(text: &str) -> Result<Self, Problem> {
        match text {
            "ok" => Ok(Self::Ok),
            "failed" => Ok(Self::Failed),
            _ => Err(bad("reload= takes ok or failed")),
        }
    }
}

/// The commits that a parameter names for these subclusters, in their order. Those that are left out are none.
fn commits(query: Option<&str>, key: &str, names: &[String]) -> Result<Vec<Option<Id>>, Problem> {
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

fn number(key: &str, text: &str) -> Result<u64, Problem> {
    text.parse().map_err(|_| bad(format!("{key}= takes a number")))
}

fn bad(what: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::InvalidRequest, what)
}

/// Milliseconds since 1970; 0 if the moment is not known. An update and the question that tells of it are often
/// in the same second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// False for the default.
    pub fn is_known(self) -> bool {
        self.0 != 0
    }

    /// In whole seconds since 1970.
    pub fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// The time from another moment to this one; zero if that is later.
    pub fn after(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// The moment that was this much earlier.
    pub fn minus(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(milliseconds(time)))
    }

    /// By how many milliseconds this is later than another moment.
    pub fn offset_from(self, other: Self) -> i64 {
        self.0.cast_signed().saturating_sub(other.0.cast_signed())
    }

    /// The same moment by a clock that shows so many milliseconds more. One that is not known stays so.
    pub fn shifted(self, milliseconds: i64) -> Self {
        if self.is_known() { Self(self.0.saturating_add_signed(milliseconds)) } else { self }
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        let since_1970 = time.duration_since(SystemTime::UNIX_EPOCH);
        Self(milliseconds(since_1970.unwrap_or(Duration::ZERO)))
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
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
        let long = format!("node=a&error={}", "x".repeat(MAX_TEXT + 1));
        let long_reason = format!("node=a&restart={}", "x".repeat(MAX_TEXT + 1));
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
