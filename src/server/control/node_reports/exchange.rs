//! The protocol for exchanging node reports between members. A response has one JSON line per report, and a final line
//! with the sender's time, from which the receiver computes the clock offset.

use std::time::SystemTime;

use ecconfigd_api::Timestamp;
use ecconfigd_replication::MAX_RESPONSE_BYTES;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::received::ReceivedReport;
use super::registry::NodeRegistry;
use super::{budget, clock};
use crate::limits::MAX_NODE_LIST;

/// A request from another member.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ReportRequest {
    /// The latest [`ReceivedReport`] of each node.
    Reports,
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
        ReportRequest::Reports => write(&budget::fit(nodes.all(), MAX_NODE_LIST)),
    }
}

fn write(reports: &[ReceivedReport]) -> Option<Vec<u8>> {
    let mut lines = Vec::new();
    for report in reports {
        serde_json::to_writer(&mut lines, report).ok()?;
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
    let mut lines = response.rsplit(|&byte| byte == b'\n');
    let end = lines.next().and_then(|line| serde_json::from_slice::<End>(line).ok());
    let offset = end.map(|end| Timestamp::from(received_at).offset_from(end.now));
    lines.filter_map(move |line| {
        let report: ReceivedReport = serde_json::from_slice(line).ok()?;
        Some(report.checked()?.shifted(offset?))
    })
}
