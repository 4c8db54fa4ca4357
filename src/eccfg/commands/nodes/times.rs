//! `eccfg nodes times`: shows how long recent revisions took to reach the nodes.

use ecconfigd_api::DeliveryTimes;
use ecconfigd_client::{percent_encode, sanitize};

use super::table::fitted_lines;
use crate::Error;
use crate::cli::args::{OutputFormat, TimesOptions};
use crate::login::LoginAs;
use crate::session::Session;

const HEADING: [&str; 6] = ["REVISION", "NODES", "MEDIAN", "P95", "MAX", "SLOWEST"];

/// Lists the delivery times of a subcluster's recent revisions.
pub fn times(session: &Session, options: &TimesOptions) -> Result<(), Error> {
    let subcluster = session.subcluster_or_own(options.cluster.as_deref())?;
    let (mut remote, _) = session.connect_to_any(LoginAs::Reader)?;
    let path = format!("/subclusters/{}/deliveries", percent_encode(&subcluster));
    let times: Vec<DeliveryTimes> = remote.get(&path)?;
    if options.format == OutputFormat::Json {
        session.output.print_json(&times);
        return Ok(());
    }
    if times.is_empty() {
        session.output.info(format_args!(
            "No revisions of {subcluster} since the servers started. Delivery times are not kept across restarts."
        ));
        return Ok(());
    }
    let heading = std::iter::once(HEADING.map(str::to_owned));
    let rows = heading.chain(times.iter().map(row)).map(Vec::from).collect();
    fitted_lines(rows, &[HEADING.len() - 1]).iter().for_each(|line| session.output.print(line));
    Ok(())
}

fn row(times: &DeliveryTimes) -> [String; HEADING.len()] {
    let unknown = || "-".to_owned();
    let time = |time: Option<u64>| time.map_or_else(unknown, duration);
    let slowest = times.slowest.as_ref().map(|node| sanitize(node.as_bytes()));
    [
        times.revision.map_or_else(unknown, |revision| revision.to_string()),
        times.nodes.to_string(),
        time(times.p50),
        time(times.p95),
        time(times.max),
        slowest.unwrap_or_else(unknown),
    ]
}

fn duration(milliseconds: u64) -> String {
    match milliseconds {
        0..120_000 => format!("{}.{} s", milliseconds / 1000, milliseconds / 100 % 10),
        120_000..7_200_000 => format!("{} min", milliseconds / 60_000),
        _ => format!("{} h", milliseconds / 3_600_000),
    }
}
