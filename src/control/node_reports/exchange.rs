//! What members ask each other about nodes, and the answers: a line of JSON for each element, and at last one with
//! the time, which tells the asking member how far the clocks differ.

use std::time::SystemTime;

use ecconfigd_api::Timestamp;
use ecconfigd_replication::MAX_ANSWER;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::clock;
use super::deliveries::RevisionDelivery;
use super::received::ReceivedReport;
use super::registry::NodeRegistry;

/// A member's question.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Question {
    /// The last report of each node, as [`ReceivedReport`].
    Reports,
    /// Each [`RevisionDelivery`] of this subcluster.
    Deliveries(String),
}

/// The last line of an answer.
#[derive(Serialize, Deserialize)]
struct End {
    /// What the clock of the member shows.
    now: Timestamp,
}

/// Answers another member. None if it asks something that this version does not know, or if the answer were longer
/// than members accept.
pub(crate) fn answer(nodes: &NodeRegistry, question: Value) -> Option<Vec<u8>> {
    match serde_json::from_value(question).ok()? {
        Question::Reports => write(&nodes.all()),
        Question::Deliveries(subcluster) => write(&nodes.deliveries(&subcluster)),
    }
}

fn write(elements: &[impl Serialize]) -> Option<Vec<u8>> {
    let mut lines = Vec::new();
    for element in elements {
        serde_json::to_writer(&mut lines, element).ok()?;
        lines.push(b'\n');
        if lines.len() > MAX_ANSWER {
            return None;
        }
    }
    serde_json::to_writer(&mut lines, &End { now: clock::now() }).ok()?;
    Some(lines)
}

/// The reports in an answer that came at this time, with all times by the clock of this server. Those that this version
/// would not have accepted are left out.
pub(super) fn read_reports(
    came: SystemTime,
    answer: &[u8],
) -> impl Iterator<Item = ReceivedReport> {
    let shifted = |(it, offset): (ReceivedReport, _)| Some(it.checked()?.shifted(offset));
    read(came, answer).filter_map(shifted)
}

/// The same for deliveries.
pub(super) fn read_deliveries(
    came: SystemTime,
    answer: &[u8],
) -> impl Iterator<Item = RevisionDelivery> {
    read(came, answer).map(|(it, offset): (RevisionDelivery, _)| it.shifted(offset))
}

/// The elements of an answer, each with the milliseconds that the clock here is ahead. Those of another version are
/// left out.
fn read<T: DeserializeOwned>(came: SystemTime, answer: &[u8]) -> impl Iterator<Item = (T, i64)> {
    let mut lines = answer.rsplit(|&byte| byte == b'\n');
    let end = lines.next().and_then(|line| serde_json::from_slice::<End>(line).ok());
    let offset = end.map(|end| Timestamp::from(came).offset_from(end.now));
    lines.filter_map(move |line| Some((serde_json::from_slice(line).ok()?, offset?)))
}
