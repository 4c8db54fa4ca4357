//! The report that a node sends as the body of its poll. It is untrusted input, so it is validated here.

use std::time::{Duration, SystemTime};

use ecconfigd_momentum::masking::mask;
use ecconfigd_momentum::{GLOBAL, is_node_name};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::failure::{printable_line, shorten_to_bytes};
use crate::{AgentReport, NodeFailure, Release, TrafficReport};

// Size limits, in bytes.
const MAX_TEXT: usize = 300;
const MAX_VERSION: usize = 32;
const MAX_SUBCLUSTER: usize = 255;
const MAX_SEARCH_PATH: usize = 512;
const MAX_MAIN_FILE: usize = 128;
const MAX_INSTALLED_NAME: usize = 64;

/// Maximum number of names that a node installs.
const MAX_INSTALLED_NAMES: usize = 32;

/// One node's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeReport {
    /// The node's name. Servers convert it to lower case.
    pub node: String,
    /// The node's own subcluster.
    pub subcluster: String,
    /// Distinguishes working copies that have the same name and address.
    pub instance: u64,
    /// The version of the node's eccfg.
    pub version: String,
    /// The node's releases and health, and its response to its assignment.
    pub agent: AgentReport,
    /// Seconds between the last health check and this report. `None` if there has been no check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_age: Option<u32>,
    /// The last failure since the last successful update, on one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The details of `error`, if a command failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
    /// The changes that require a restart of the mail server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart: Option<String>,
    /// The last release that has added to `restart`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_for: Option<Release>,
    /// The files that have uncommitted changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edited: Option<String>,
    /// The options whose running values differ from the committed files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub differs: Option<String>,
    /// The checks of the SMTP probe that are failing, on one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<String>,
    /// A problem that needs attention but does not fail the release, on one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The newest directory with uncommitted edits that a revert has set aside, until it is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set_aside: Option<String>,
    /// The mail server's `EC_CONF_SEARCH_PATH`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search_path: Option<String>,
    /// The mail server's `CONFFILE`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main_file: Option<String>,
    /// The top-level names that the node installs for its services, such as `postfix` and `aliases`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub installed_names: Vec<String>,
    /// The node's mail traffic, if it has counters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Box<TrafficReport>>,
}

impl NodeReport {
    /// Maximum size of a report, in bytes of JSON.
    pub const MAX_BYTES: usize = 32 << 10;

    /// Decodes and validates the body of a poll. Unknown fields are ignored.
    pub fn parse(body: &[u8]) -> Option<Self> {
        serde_json::from_slice::<Self>(body).ok()?.validated()
    }

    /// The body of a poll. It fits into [`Self::MAX_BYTES`].
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(&self.clone().bounded()).unwrap_or_default()
    }

    /// A report that is safe to store and print. `None` if a name is invalid.
    pub fn validated(mut self) -> Option<Self> {
        self.node.make_ascii_lowercase();
        let is_valid = is_node_name(&self.node) && is_plain(&self.subcluster, MAX_SUBCLUSTER);
        is_valid.then(|| self.bounded())
    }

    /// Shortens or drops what exceeds a limit. Rejecting the report would hide a node just when it has failed.
    fn bounded(mut self) -> Self {
        let line = |text: String| shorten_to_bytes(&printable_line(&text), MAX_TEXT);
        self.installed_names.retain(|name| is_plain(name, MAX_INSTALLED_NAME));
        self.installed_names.truncate(MAX_INSTALLED_NAMES);
        // Nodes with the same services then have equal lists, and count once toward the servers' limits.
        self.installed_names.sort();
        Self {
            version: shorten_to_bytes(&printable_line(&self.version), MAX_VERSION),
            error: self.error.map(|error| line(mask(&error).to_string())),
            failure: self.failure.map(|failure| Box::new(failure.truncated())),
            restart: self.restart.map(line),
            edited: self.edited.map(line),
            differs: self.differs.map(line),
            probe: self.probe.map(line),
            warning: self.warning.map(line),
            set_aside: self.set_aside.map(line),
            search_path: self.search_path.filter(|path| is_plain(path, MAX_SEARCH_PATH)),
            main_file: self.main_file.filter(|path| is_plain(path, MAX_MAIN_FILE)),
            traffic: self.traffic.map(|traffic| Box::new(traffic.validated())),
            ..self
        }
    }

    /// Replaces the traffic series, which only the planner needs, with its recent total.
    pub fn drop_traffic_series(&mut self) {
        if let Some(traffic) = &mut self.traffic {
            **traffic = traffic.recent_total();
        }
    }

    /// Whether the node gets the revisions of this subcluster.
    pub fn pulls(&self, subcluster: &str) -> bool {
        subcluster == self.subcluster || subcluster == GLOBAL
    }
}

/// Whether a reported name or path is short, and safe to print.
fn is_plain(text: &str, max: usize) -> bool {
    (1..=max).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

/// Milliseconds since 1970, or 0 if unknown. Seconds would be too coarse: an update and the poll that reports it
/// often fall in the same second.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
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
    use serde_json::{Value, json};

    use super::*;
    use crate::{TrafficCounts, TrafficInterval};

    const TEXTS: [&str; 8] =
        ["set_aside", "error", "restart", "edited", "differs", "probe", "warning", "version"];

    fn report() -> NodeReport {
        NodeReport { node: "mta1".into(), subcluster: "west".into(), ..NodeReport::default() }
    }

    /// What a server keeps of a field. `None` if it ignores the report.
    fn received(field: &str, value: impl Serialize) -> Option<Value> {
        let mut body = json!(report());
        body[field] = json!(value);
        NodeReport::parse(body.to_string().as_bytes()).map(|parsed| json!(parsed)[field].clone())
    }

    #[test]
    fn texts_are_shortened_between_words_and_made_printable() {
        for field in TEXTS {
            let shortened = received(field, "word ".repeat(100)).unwrap();
            assert!(shortened.as_str().unwrap().ends_with(" word..."), "{field}");
            assert_eq!(received(field, "a\n\x1b[2J").unwrap(), "a \u{fffd}[2J");
        }
        assert_eq!(received("error", "pwd=word").unwrap(), "pwd=********");
    }

    #[test]
    fn paths_round_trip_and_unusable_ones_are_ignored() {
        for field in ["search_path", "main_file"] {
            assert_eq!(received(field, "/a b:/c&d").unwrap(), "/a b:/c&d");
            for path in ["", "\x1b[2J", "\u{202e}", &"x".repeat(MAX_SEARCH_PATH + 1)] {
                assert_eq!(received(field, path), Some(Value::Null), "{path}");
            }
        }
    }

    #[test]
    fn installed_names_are_sorted_and_bounded() {
        let names = ["b", "", "\x1b[2J", &"x".repeat(MAX_INSTALLED_NAME + 1), "a"];
        assert_eq!(received("installed_names", names).unwrap(), json!(["a", "b"]));
        let many = Vec::from_iter((0..99).map(|number| number.to_string()));
        let kept = received("installed_names", many).unwrap();
        assert_eq!(kept.as_array().unwrap().len(), MAX_INSTALLED_NAMES);
    }

    #[test]
    fn largest_report_fits_and_keeps_its_output_and_traffic() {
        let count = Some(u32::MAX.into());
        let counts = TrafficCounts {
            received: count,
            rejected: count,
            delivered: count,
            deferred: count,
            failed: count,
        };
        let interval = |index: u32| TrafficInterval {
            from: u32::MAX - index,
            to: u32::MAX - index - 1,
            counts,
            queue: count,
        };
        let intervals = Vec::from_iter((0..TrafficReport::MAX_INTERVALS as u32).map(interval));
        for letter in ["\"", "語", "\0"] {
            let text = letter.repeat(9999);
            let mut body = json!(report());
            for field in TEXTS {
                body[field] = json!(text);
            }
            body["search_path"] = json!("\"".repeat(MAX_SEARCH_PATH));
            let names = (0..99).map(|number| format!("{number:\"<MAX_INSTALLED_NAME$}"));
            body["installed_names"] = names.collect();
            body["failure"] = json!({ "command": text, "output": vec![letter.repeat(41); 200] });
            body["traffic"] = json!({ "intervals": intervals, "error": text });
            let sent = serde_json::from_value::<NodeReport>(body).unwrap().to_json();
            assert!(sent.len() <= NodeReport::MAX_BYTES, "{}", sent.len());
            let parsed = NodeReport::parse(&sent).unwrap();
            assert!(parsed.failure.unwrap().output.concat().len() > 4000);
            assert_eq!(parsed.traffic.unwrap().intervals, intervals);
        }
    }

    #[test]
    fn malformed_report_is_ignored() {
        assert_eq!(received("node", "MTA1").unwrap(), "mta1");
        for name in ["", "a b", "a\x1b[2J", "../x"] {
            assert_eq!(received("node", name), None, "{name}");
        }
        for field in ["subcluster", "instance", "agent", "health_age", "failure", "traffic"] {
            assert_eq!(received(field, "\n"), None, "{field}");
        }
    }
}
