//! The report that a node sends in the query of its poll. It is untrusted input, so it is validated here.
//!
//! Servers also store reports as JSON and exchange them.

use std::time::{Duration, SystemTime};

use ecconfigd_base::message::shorten;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::is_node_name;
use ecconfigd_momentum::masking::mask;
use serde::{Deserialize, Serialize};

use crate::failure::shorten_to_bytes;
use crate::query::{encode, parameter, parameters};
use crate::{AgentReport, ErrorCode, NodeFailure, Problem, TrafficReport};

const MAX_SUBCLUSTERS: usize = 8;
/// Maximum length of `error`, `restart` and `edited`, in characters.
const MAX_TEXT: usize = 300;
/// Maximum length of `differs`, in bytes. Longer values are truncated.
const MAX_OPTIONS: usize = 200;
const MAX_VERSION: usize = 32;
/// Maximum length of `search_path`, in bytes. A longer one is ignored.
const MAX_SEARCH_PATH: usize = 512;
/// Maximum length of `main_file`, in bytes. A longer one is ignored.
const MAX_MAIN_FILE: usize = 128;
/// If the texts and paths together exceed this many bytes, `failure` is dropped, so that it does not increase the
/// maximum size of a report.
const MAX_TEXTS_WITH_FAILURE: usize = 1 << 10;
/// Likewise for `search_path`, `main_file` and `traffic`.
const MAX_TEXTS_WITH_PATHS: usize = 2 << 10;
/// Maximum query length in bytes. Servers reject URLs over 8 KiB, and the path and other parameters need the rest.
const MAX_QUERY: usize = 7 << 10;

/// One node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// The node's name, in lower case.
    pub node: String,
    /// Distinguishes machines that have the same name. `None` if the node does not report it.
    pub instance: Option<u64>,
    /// The subclusters that the node pulls.
    pub parts: Vec<ReportedSubcluster>,
    /// The result of the mail server's last reload. `None` if the node does not report it.
    pub reload: Option<ReloadResult>,
    /// Whether the node has no mail server to reload, in which case `reload` is meaningless.
    pub no_reload: bool,
    /// The last failure since the last successful update, on one line.
    pub error: Option<String>,
    /// The details of `error`, if a command failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
    /// Whether the mail server passed its health check with these files. `None` if the node does not report it.
    pub confirmed: Option<bool>,
    /// Whether the mail server was unhealthy before the update, so that a failed reload does not implicate the files.
    #[serde(rename = "unjudged")]
    pub was_unhealthy: bool,
    /// The changes that require a restart of the mail server.
    pub restart: Option<String>,
    /// The files that have uncommitted changes.
    pub edited: Option<String>,
    /// The options whose running values differ from the committed files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
    /// The checks of the SMTP probe that are failing, on one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<String>,
    /// The version of the node's eccfg, if reported.
    pub version: Option<String>,
    /// The node's response to its assignment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent: Option<Box<AgentReport>>,
    /// The mail server's `EC_CONF_SEARCH_PATH`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search_path: Option<String>,
    /// The mail server's `CONFFILE`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main_file: Option<String>,
    /// The node's mail traffic, if it has counters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Box<TrafficReport>>,
}

/// A subcluster that a node pulls, and the commit that the node has checked out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedSubcluster {
    /// The subcluster's name.
    pub subcluster: String,
    /// The checked-out commit; `None` before the first checkout.
    pub commit: Option<Id>,
    /// When this commit was first reported. Set by the server.
    pub since: Timestamp,
}

/// The result of a node's last reload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum ReloadResult {
    /// No reload is outstanding.
    Ok,
    /// The mail server has not read the node's current files.
    Failed,
}

impl NodeReport {
    /// Decodes the query of a poll for the subclusters `names`. Returns `None` if there is no `node=` parameter.
    /// Unknown parameters are ignored.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed or too long.
    pub fn parse(query: Option<&str>, names: &[String]) -> Result<Option<Self>, Problem> {
        let Some(node) = parameter(query, "node")? else { return Ok(None) };
        let present = commits(query, "commit", names)?;
        let parts = names.iter().zip(present).map(|(name, commit)| ReportedSubcluster {
            subcluster: name.clone(),
            commit,
            since: Timestamp::default(),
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
            was_unhealthy: parameter(query, "unjudged")?.is_some(),
            error: parameter(query, "error")?.filter(|error| !error.is_empty()),
            // Ignore an unknown format from a later version instead of rejecting the poll.
            failure: parameter(query, "failure")?.and_then(|json| serde_json::from_str(&json).ok()),
            restart: parameter(query, "restart")?.filter(|reasons| !reasons.is_empty()),
            edited: parameter(query, "edited")?.filter(|edits| !edits.is_empty()),
            differs: parameter(query, "differs")?.filter(|options| !options.is_empty()),
            probe: parameter(query, "probe").unwrap_or_default(),
            version: parameter(query, "version")?.filter(|version| !version.is_empty()),
            agent: parameter(query, "agent")?.and_then(|json| serde_json::from_str(&json).ok()),
            search_path: parameter(query, "search_path").unwrap_or_default(),
            main_file: parameter(query, "main_file").unwrap_or_default(),
            traffic: TrafficReport::parse(query).map(Box::new),
        };
        report.validate().map(Some)
    }

    /// Truncates `differs`, truncates or drops `failure`, drops unusable paths, masks `error`, and checks the rest.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed or too long.
    pub fn validate(mut self) -> Result<Self, Problem> {
        self.differs = self.differs.map(|text| shorten_to_bytes(&text, MAX_OPTIONS));
        let size = |texts: &[&Option<String>]| -> usize {
            texts.iter().copied().flatten().map(String::len).sum()
        };
        let texts = size(&[&self.error, &self.restart, &self.edited]);
        let is_kept = |path: &str, max| texts <= MAX_TEXTS_WITH_PATHS && is_plain(path, max);
        self.search_path = self.search_path.filter(|path| is_kept(path, MAX_SEARCH_PATH));
        self.main_file = self.main_file.filter(|path| is_kept(path, MAX_MAIN_FILE));
        let texts = texts + size(&[&self.search_path, &self.main_file]);
        let has_space = texts <= MAX_TEXTS_WITH_FAILURE;
        self.probe = self.probe.filter(|text| has_space && is_plain(text, MAX_TEXT));
        self.failure =
            self.failure.filter(|_| has_space).map(|failure| Box::new(failure.truncated()));
        let traffic = self.traffic.filter(|_| texts <= MAX_TEXTS_WITH_PATHS);
        self.traffic = traffic.map(|traffic| Box::new(traffic.validated()));
        if !is_node_name(&self.node) {
            return Err(invalid_request("node= must be a host name"));
        }
        if self.parts.len() > MAX_SUBCLUSTERS {
            return Err(invalid_request("too many subclusters in the node's report"));
        }
        let texts = [
            ("error", &self.error, MAX_TEXT),
            ("restart", &self.restart, MAX_TEXT),
            ("edited", &self.edited, MAX_TEXT),
            ("version", &self.version, MAX_VERSION),
        ];
        for (name, text, max) in texts {
            if text.as_ref().is_some_and(|text| text.chars().count() > max) {
                return Err(invalid_request(format!("{name}= is too long")));
            }
        }
        self.error = self.error.map(|error| shorten(&mask(&error), MAX_TEXT));
        Ok(self)
    }

    /// Encodes the parameters that [`Self::parse`] reads, except `name=`. Text is shortened to the server's limits.
    pub fn to_query(&self) -> String {
        let mut query = format!("node={}", encode(&self.node));
        let mut add = |key: &str, value: Option<String>| {
            query.extend(value.map(|value| format!("&{key}={}", encode(&value))));
        };
        let hex = |id: Option<Id>| Some(id.map(|id| id.to_string()).unwrap_or_default());
        let word = |is_true, yes: &str, no: &str| if is_true { yes } else { no }.to_owned();
        let text = |text: &Option<String>| Some(shorten(text.as_ref()?, MAX_TEXT));
        add("instance", self.instance.map(|number| number.to_string()));
        self.parts.iter().for_each(|part| add("commit", hex(part.commit)));
        add("reload", self.reload.map(|result| word(result == ReloadResult::Ok, "ok", "failed")));
        add("no_reload", self.no_reload.then(|| "1".into()));
        add("confirmed", self.confirmed.map(|is_confirmed| word(is_confirmed, "yes", "no")));
        add("unjudged", self.was_unhealthy.then(|| "1".into()));
        add("version", self.version.clone());
        add("agent", self.agent.as_ref().and_then(|agent| serde_json::to_string(agent).ok()));
        add("error", text(&self.error));
        add("restart", text(&self.restart));
        add("edited", text(&self.edited));
        add("differs", text(&self.differs));
        let failure = self.failure.as_ref().map(|failure| failure.truncated());
        let failure = failure.and_then(|failure| serde_json::to_string(&failure).ok());
        let probe = text(&self.probe);
        let optional = [
            ("search_path", self.search_path.as_ref().filter(|it| is_plain(it, MAX_SEARCH_PATH))),
            ("main_file", self.main_file.as_ref().filter(|it| is_plain(it, MAX_MAIN_FILE))),
            ("failure", failure.as_ref()),
            ("probe", probe.as_ref()),
        ];
        for (key, value) in optional {
            let added = value.map(|value| format!("&{key}={}", encode(value)));
            // Encoding can make the text six times as long, and a node whose polls are rejected cannot pull the fix.
            let space = MAX_QUERY.saturating_sub(query.len());
            query.extend(added.filter(|added| added.len() <= space));
        }
        if let Some(traffic) = &self.traffic {
            let space = MAX_QUERY.saturating_sub(query.len());
            let choices = [traffic.to_query(), traffic.recent_total().to_query()];
            query.extend(choices.into_iter().find(|added| added.len() <= space));
        }
        query
    }

    /// Replaces the traffic series, which only the planner needs, with its recent total.
    pub fn drop_traffic_series(&mut self) {
        if let Some(traffic) = &mut self.traffic {
            **traffic = traffic.recent_total();
        }
    }

    /// The part of the report about one subcluster, if the node pulls it.
    pub fn part(&self, subcluster: &str) -> Option<&ReportedSubcluster> {
        self.parts.iter().find(|part| part.subcluster == subcluster)
    }

    /// When the node first reported this commit, if it is still checked out.
    pub fn checked_out_since(&self, subcluster: &str, commit: Option<Id>) -> Option<Timestamp> {
        self.part(subcluster).filter(|part| part.commit == commit).map(|part| part.since)
    }
}

impl ReloadResult {
    fn parse(text: &str) -> Result<Self, Problem> {
        match text {
            "ok" => Ok(Self::Ok),
            "failed" => Ok(Self::Failed),
            _ => Err(invalid_request("reload= must be ok or failed")),
        }
    }
}

/// The commit for each of `names` in a repeated parameter. Missing values are `None`.
fn commits(query: Option<&str>, key: &str, names: &[String]) -> Result<Vec<Option<Id>>, Problem> {
    let commits = parameters(query, key).map(|text| match &*text? {
        "" => Ok(None),
        hex => Id::from_hex(hex.as_bytes())
            .map(Some)
            .ok_or_else(|| invalid_request(format!("{key}= must be a full commit ID"))),
    });
    let mut commits: Vec<_> = commits.collect::<Result<_, _>>()?;
    if commits.len() > names.len() {
        return Err(invalid_request(format!("more {key}= than name= parameters")));
    }
    commits.resize(names.len(), None);
    Ok(commits)
}

/// Whether a reported path is short, and safe to print.
fn is_plain(path: &str, max: usize) -> bool {
    (1..=max).contains(&path.len()) && path.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

fn number(key: &str, text: &str) -> Result<u64, Problem> {
    text.parse().map_err(|_| invalid_request(format!("{key}= must be a number")))
}

fn invalid_request(detail: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::InvalidRequest, detail)
}

/// Milliseconds since 1970, or 0 if unknown. Seconds would be too coarse: an update and the poll that reports it
/// often fall in the same second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// Whether the time is known, meaning nonzero.
    pub fn is_known(self) -> bool {
        self.0 != 0
    }

    /// The time in whole Unix seconds.
    pub fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// The time elapsed since `earlier`, or zero if that is later.
    pub fn after(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// Adds a duration.
    pub fn plus(self, time: Duration) -> Self {
        Self(self.0.saturating_add(milliseconds(time)))
    }

    /// Subtracts a duration, saturating at zero.
    pub fn minus(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(milliseconds(time)))
    }

    /// The signed difference in milliseconds.
    pub fn offset_from(self, other: Self) -> i64 {
        self.0.cast_signed().saturating_sub(other.0.cast_signed())
    }

    /// Converts to a clock that is this many milliseconds ahead. An unknown time stays unknown.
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
    fn parses_all_parameters() {
        let report = parse(&format!(
            "node=MTA1&instance=7&commit={ID}&commit=&reload=failed&error=no%20way&restart=SpoolBase%20(a:1)&edited=a.conf&version=1.0.0&later=x"
        ));
        let part = |subcluster: &str, commit| ReportedSubcluster {
            subcluster: subcluster.into(),
            commit,
            since: Timestamp::default(),
        };
        let id = Id::from_hex(ID.as_bytes());
        let expected = NodeReport {
            agent: None,
            search_path: None,
            main_file: None,
            traffic: None,
            differs: None,
            probe: None,
            node: "mta1".into(),
            instance: Some(7),
            parts: vec![part("west", id), part("global", None)],
            reload: Some(ReloadResult::Failed),
            no_reload: false,
            confirmed: None,
            was_unhealthy: false,
            error: Some("no way".into()),
            failure: None,
            restart: Some("SpoolBase (a:1)".into()),
            edited: Some("a.conf".into()),
            version: Some("1.0.0".into()),
        };
        assert_eq!(report, Ok(Some(expected)));
        assert_eq!(parse("commit=x&reload=x"), Ok(None), "no report");
        let report = parse("node=mta1&reload=ok&no_reload=1").unwrap().unwrap();
        assert!(report.no_reload);
    }

    #[test]
    fn failure_round_trips_and_an_unreadable_one_is_ignored() {
        let failure = NodeFailure { output: vec!["a \"b\" & c".into()], ..NodeFailure::default() };
        let failure = Some(Box::new(failure));
        let report = NodeReport { node: "mta1".into(), failure, ..NodeReport::default() };
        assert_eq!(parse(&report.to_query()).unwrap().unwrap().failure, report.failure);
        assert_eq!(parse("node=mta1&failure=later").unwrap().unwrap().failure, None);
    }

    #[test]
    fn probe_failures_are_shortened_and_unprintable_ones_are_ignored() {
        let probe = Some("554 no ".repeat(100));
        let report = NodeReport { node: "mta1".into(), probe, ..NodeReport::default() };
        assert!(parse(&report.to_query()).unwrap().unwrap().probe.unwrap().ends_with("..."));
        assert_eq!(parse("node=a&probe=%1b[2J").unwrap().unwrap().probe, None);
    }

    #[test]
    fn paths_round_trip_and_unusable_ones_are_ignored() {
        let (search_path, main_file) = (Some("/a b:/c&d".into()), Some("edge.conf".into()));
        let report =
            NodeReport { node: "mta1".into(), search_path, main_file, ..Default::default() };
        let parsed = parse(&report.to_query()).unwrap().unwrap();
        assert_eq!((parsed.search_path, parsed.main_file), (report.search_path, report.main_file));
        for path in ["", "%1b[2J", "%ff", "%e2%80%ae", &"x".repeat(MAX_SEARCH_PATH + 1)] {
            let parsed = parse(&format!("node=a&search_path={path}&main_file={path}"));
            let parsed = parsed.unwrap().unwrap();
            assert_eq!((parsed.search_path, parsed.main_file), (None, None), "{path}");
        }
    }

    #[test]
    fn failure_is_omitted_if_the_query_would_be_too_long() {
        let output = "語".repeat(600);
        let failure = NodeFailure { output: vec![output.clone()], ..NodeFailure::default() };
        let (error, failure) = (Some(output), Some(Box::new(failure)));
        let (node, edited) = ("mta1".into(), error.clone());
        let query = NodeReport { node, error, edited, failure, ..NodeReport::default() }.to_query();
        assert!(!query.contains("&failure="));
        assert!(query.len() <= MAX_QUERY, "{}", query.len());
        let parsed = parse(&query).unwrap().unwrap();
        assert!(parsed.error.is_some() && parsed.failure.is_none());
    }

    #[test]
    fn failure_is_dropped_from_a_report_with_large_texts() {
        let text = encode(&"語".repeat(MAX_TEXT));
        let has_failure = |texts: String| {
            parse(&format!("node=mta1&failure=%7B%7D&{texts}")).unwrap().unwrap().failure.is_some()
        };
        assert!(has_failure(format!("error={text}")));
        assert!(!has_failure(format!("error={text}&edited={text}")));
    }

    #[test]
    fn long_texts_are_shortened_between_words() {
        let long = Some("word ".repeat(100));
        let report = NodeReport {
            node: "mta1".into(),
            error: long.clone(),
            differs: long,
            ..NodeReport::default()
        };
        let parsed = parse(&report.to_query()).unwrap().unwrap();
        for text in [parsed.error, parsed.differs] {
            assert!(text.unwrap().ends_with(" word..."));
        }
    }

    #[test]
    fn rejects_malformed_values() {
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
