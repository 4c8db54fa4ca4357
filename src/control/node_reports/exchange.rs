//! The protocol for exchanging node reports between members. A response has one JSON line per element, and a final line
//! with the sender's time, from which the receiver computes the clock offset.

use std::time::SystemTime;

use ecconfigd_api::Timestamp;
use ecconfigd_replication::MAX_RESPONSE_BYTES;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::clock;
use super::deliveries::RevisionDelivery;
use super::received::ReceivedReport;
use super::registry::NodeRegistry;

/// A request from another member.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ReportRequest {
    /// The latest [`ReceivedReport`] of each node.
    Reports,
    /// Each [`RevisionDelivery`] of this subcluster.
    Deliveries(String),
}

/// The last line of a response.
#[derive(Serialize, Deserialize)]
struct End {
    /// The time on the responding member's clock.
    now: Timestamp,
}

/// Responds to another member. Returns `None` if the request is unknown or the response would be too large.
pub(crate) fn respond(nodes: &NodeRegistry, request: Value) -> Option<Vec<u8>> {
    match serde_json::from_value(request).ok()? {
        ReportRequest::Reports => {
            let mut reports = nodes.all();
            // If a bad revision fails on every node, the response may be too large. Omit the details, not the reports.
            write(&reports).or_else(|| {
                reports.iter_mut().for_each(|received| received.report.failure = None);
                write(&reports)
            })
        }
        ReportRequest::Deliveries(subcluster) => write(&nodes.deliveries(&subcluster)),
    }
}

fn write(elements: &[impl Serialize]) -> Option<Vec<u8>> {
    let mut lines = Vec::new();
    for element in elements {
        serde_json::to_writer(&mut lines, element).ok()?;
        lines.push(b'\n');
        if lines.len() > MAX_RESPONSE_BYTES {
            return None;
        }
    }
    serde_json::to_writer(&mut lines, &End { now: clock::now() }).ok()?;
    Some(lines)
}

/// Parses the reports in a response and converts their times to this server's clock. Invalid reports are skipped.
pub(super) fn read_reports(
    received_at: SystemTime,
    response: &[u8],
) -> impl Iterator<Item = ReceivedReport> {
    let shifted = |(report, offset): (ReceivedReport, _)| Some(report.checked()?.shifted(offset));
    read(received_at, response).filter_map(shifted)
}

/// Like [`read_reports`], for deliveries.
pub(super) fn read_deliveries(
    received_at: SystemTime,
    response: &[u8],
) -> impl Iterator<Item = RevisionDelivery> {
    read(received_at, response)
        .map(|(delivery, offset): (RevisionDelivery, _)| delivery.shifted(offset))
}

/// Parses the elements of a response and pairs each with our clock's offset from the sender's, in milliseconds.
/// Elements in an unknown format are skipped.
fn read<T: DeserializeOwned>(
    received_at: SystemTime,
    response: &[u8],
) -> impl Iterator<Item = (T, i64)> {
    let mut lines = response.rsplit(|&byte| byte == b'\n');
    let end = lines.next().and_then(|line| serde_json::from_slice::<End>(line).ok());
    let offset = end.map(|end| Timestamp::from(received_at).offset_from(end.now));
    lines.filter_map(move |line| Some((serde_json::from_slice(line).ok()?, offset?)))
}
