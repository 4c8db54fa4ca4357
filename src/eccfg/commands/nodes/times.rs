//! `eccfg nodes times`: how long the last revisions took to reach the nodes.

use ecconfigd_client::{percent_encode, sanitize};
use serde::Deserialize;
use serde_json::Value;

use super::reported_node::other_version;
use super::table::lines;
use crate::Error;
use crate::cli::args::{OutputFormat, TimesOptions};
use crate::login::LoginAs;
use crate::session::Session;

/// The times of one revision, as the server reports them, in milliseconds.
#[derive(Deserialize)]
struct RevisionTimes {
    revision: Option<u64>,
    nodes: u64,
    p50: Option<u64>,
    p95: Option<u64>,
    max: Option<u64>,
    slowest: Option<String>,
}

const HEADING: [&str; 6] = ["REVISION", "NODES", "HALF", "95 %", "ALL", "SLOWEST"];

/// Lists the last revisions of a subcluster.
pub fn times(session: &Session, options: &TimesOptions) -> Result<(), Error> {
    let subcluster = session.subcluster_or_own(options.cluster.as_deref())?;
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let path = format!("/subclusters/{}/deliveries", percent_encode(&subcluster));
    let answer: Value = remote.get(&path)?;
    if options.format == OutputFormat::Json {
        session.output.print_json(&answer);
        return Ok(());
    }
    let times = Vec::<RevisionTimes>::deserialize(answer).map_err(other_version)?;
    if times.is_empty() {
        session.output.info(format_args!(
            "{subcluster} has no new revision since its servers were started: they remember the times only while \
             they run."
        ));
        return Ok(());
    }
    let heading = std::iter::once(HEADING.map(str::to_owned));
    let rows: Vec<_> = heading.chain(times.iter().map(RevisionTimes::row)).collect();
    lines(&rows).iter().for_each(|line| session.output.print(line));
    Ok(())
}

impl RevisionTimes {
    fn row(&self) -> [String; HEADING.len()] {
        let unknown = || "-".to_owned();
        let time = |time: Option<u64>| time.map_or_else(unknown, duration);
        let slowest = self.slowest.as_ref().map(|node| sanitize(node.as_bytes()));
        [
            self.revision.map_or_else(unknown, |revision| revision.to_string()),
            self.nodes.to_string(),
            time(self.p50),
            time(self.p95),
            time(self.max),
            slowest.unwrap_or_else(unknown),
        ]
    }
}

fn duration(milliseconds: u64) -> String {
    match milliseconds {
        0..120_000 => format!("{}.{} s", milliseconds / 1000, milliseconds / 100 % 10),
        120_000..7_200_000 => format!("{} min", milliseconds / 60_000),
        _ => format!("{} h", milliseconds / 3_600_000),
    }
}
