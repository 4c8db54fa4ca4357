//! Keeps the list of nodes small enough for clients and members, however many reports are sent with a password.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::received::ReceivedReport;
use crate::limits::MAX_DETAILED_FAILURES;

/// The size of a row in the list of nodes without the text that the node has sent, in bytes of JSON.
const ROW_BYTES: usize = 1200;
/// Replaces a text for which the list has no space. The node's state depends on whether it has one.
const OMITTED: &str = "(omitted)";
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static LIST_WARNING: Mutex<LimitWarning> = Mutex::new(LimitWarning(None));

/// Keeps a flood of reports from also flooding the log.
#[derive(Default)]
pub(super) struct LimitWarning(Option<Instant>);

impl LimitWarning {
    /// Whether to log the warning now.
    pub(super) fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|logged| logged.elapsed() >= WARNING_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

/// Reduces the reports without a key until the list fits into `max_bytes`. The nodes that have been known longest keep
/// their rows and their texts. The order is preserved.
pub(super) fn fit(mut reports: Vec<ReceivedReport>, max_bytes: usize) -> Vec<ReceivedReport> {
    limit_failures(&mut reports);
    let sizes: Vec<usize> = reports.iter().map(size).collect();
    if sizes.iter().sum::<usize>() <= max_bytes {
        return reports;
    }

    let with_key = (0..reports.len()).filter(|&index| reports[index].has_key());
    let available = max_bytes.saturating_sub(with_key.map(|index| sizes[index]).sum());
    let mut others = Vec::from_iter((0..reports.len()).filter(|&index| !reports[index].has_key()));
    others.sort_by_key(|&index| reports[index].since);
    // Texts have a budget of their own, so that a few long ones cannot push other nodes off the list.
    let mut for_texts = available / 4;
    let mut for_rows = available - for_texts;
    let mut is_listed = vec![true; reports.len()];
    for index in others {
        let brief = without_texts(reports[index].clone());
        let row = size(&brief);
        let texts = sizes[index].saturating_sub(row);
        if row > for_rows {
            is_listed[index] = false;
            continue;
        }
        for_rows -= row;
        match for_texts.checked_sub(texts) {
            Some(remaining) => for_texts = remaining,
            None => reports[index] = brief,
        }
    }

    if LIST_WARNING.lock().is_due() {
        let omitted = is_listed.iter().filter(|is_listed| !**is_listed).count();
        tracing::warn!(
            "the list of nodes exceeds {} MiB, so it omits {omitted} nodes without a key, and the \
             texts of others; to give a node a key, run `eccfg register` on it",
            max_bytes >> 20,
        );
    }
    let listed = reports.into_iter().zip(is_listed);
    listed.filter_map(|(received, is_listed)| is_listed.then_some(received)).collect()
}

/// A bad revision can fail on every node, with much the same output.
fn limit_failures(reports: &mut [ReceivedReport]) {
    let mut failed =
        Vec::from_iter(reports.iter_mut().filter(|received| received.report.failure.is_some()));
    failed.sort_by_key(|received| (!received.has_key(), received.since));
    for received in failed.into_iter().skip(MAX_DETAILED_FAILURES) {
        received.drop_failure();
    }
}

/// The bytes that a report takes in the list.
fn size(received: &ReceivedReport) -> usize {
    let report = &received.report;
    let texts = [
        &report.error,
        &report.restart,
        &report.edited,
        &report.differs,
        &report.probe,
        &report.warning,
        &report.set_aside,
        &report.search_path,
        &report.main_file,
    ];
    let names = (&report.node, &report.subcluster, &report.version, &report.installed_names);
    let parts = (names, texts, &report.failure, &received.secret_failure, &report.traffic);
    ROW_BYTES + serde_json::to_vec(&parts).map_or(0, |json| json.len())
}

fn without_texts(mut received: ReceivedReport) -> ReceivedReport {
    received.drop_failure();
    let report = &mut received.report;
    let texts = [
        &mut report.error,
        &mut report.restart,
        &mut report.edited,
        &mut report.differs,
        &mut report.probe,
        &mut report.warning,
        &mut report.set_aside,
    ];
    for text in texts.into_iter().flatten() {
        *text = OMITTED.to_owned();
    }
    received
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{NodeReport, Timestamp};

    use super::*;

    fn failing(node: &str, since: u64, has_key: bool) -> ReceivedReport {
        let error = Some("\"".repeat(300));
        let since = Timestamp::default().plus(Duration::from_secs(since));
        let report = NodeReport { node: node.into(), error, ..NodeReport::default() };
        ReceivedReport::new(report, since, None).with_key(has_key)
    }

    #[test]
    fn only_the_most_trusted_failures_keep_their_output() {
        let mut reports = vec![failing("forged", 0, false); MAX_DETAILED_FAILURES];
        reports.push(failing("registered", 9, true));
        for received in &mut reports {
            received.report.failure = Some(Box::default());
        }
        let mut listed = fit(reports, usize::MAX);
        listed.retain(|received| received.report.failure.is_some());
        assert_eq!(listed.len(), MAX_DETAILED_FAILURES);
        assert_eq!(listed.last().unwrap().report.node, "registered");
    }

    #[test]
    fn flood_loses_its_own_texts_and_rows() {
        const MAX_BYTES: usize = 100_000;
        let real = [failing("oldest", 0, false), failing("registered", 9999, true)];
        let forged = (1..1000).map(|since| failing("forged", since, false));
        let listed = fit(forged.chain(real.clone()).collect(), MAX_BYTES);
        assert!(listed.iter().map(size).sum::<usize>() <= MAX_BYTES);
        assert!(listed.ends_with(&real));
        assert_eq!(listed[listed.len() - 3].report.error.as_deref(), Some(OMITTED));
    }
}
