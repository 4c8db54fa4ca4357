//! Which of the reports that several members have of a node counts.

use ecconfigd_api::Timestamp;
use ecconfigd_fleet::OFFLINE_AFTER;

use super::received::ReceivedReport;

/// Keeps the newest report of each node, sorted as [`ReceivedReport::key`] is.
pub(super) fn newest_of_each(mut reports: Vec<ReceivedReport>) -> Vec<ReceivedReport> {
    reports.sort_by(|a, b| a.key().cmp(&b.key()).then(b.seen.cmp(&a.seen)));
    reports.dedup_by(|older, newest| {
        let is_same = older.key() == newest.key();
        if is_same {
            newest.add_earlier(older);
        }
        is_same
    });
    let mut is_current = Vec::with_capacity(reports.len());
    for namesakes in reports.chunk_by(|a, b| a.report.node == b.report.node) {
        // As at one server: whoever asks takes the place of namesakes that had fallen silent.
        let last = last_seen(namesakes.iter());
        for addresses in namesakes.chunk_by(|a, b| a.report.instance == b.report.instance) {
            let last_anywhere = last_seen(addresses.iter());
            let last_local = last_seen(addresses.iter().filter(|received| is_local(received)));
            is_current.extend(addresses.iter().map(|received| {
                let successor = if is_local(received) { last_anywhere } else { last_local };
                received.seen >= successor && last.after(received.seen) <= OFFLINE_AFTER
            }));
        }
    }
    let mut is_current = is_current.into_iter();
    reports.retain(|_| is_current.next().unwrap_or(true));
    reports
}

fn last_seen<'a>(reports: impl Iterator<Item = &'a ReceivedReport>) -> Timestamp {
    reports.map(|received| received.seen).max().unwrap_or_default()
}

/// Whether the node is on the machine of the server that it has asked. Others see it come from another address.
fn is_local(received: &ReceivedReport) -> bool {
    // The network of ::1 is the unspecified address.
    received.from.is_some_and(|from| from.is_loopback() || from.is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::node_reports::clock;
    use ecconfigd_api::NodeReport;

    fn received(node: &str, instance: u64, from: &str, seconds_ago: u64) -> ReceivedReport {
        let report =
            NodeReport { node: node.into(), instance: Some(instance), ..NodeReport::default() };
        let seen = clock::now().minus(Duration::from_secs(seconds_ago));
        ReceivedReport { report, seen, since: seen, from: Some(from.parse().unwrap()) }
    }

    /// The addresses that are left, each with the number of the instance.
    fn left(reports: &[ReceivedReport]) -> Vec<(u64, String)> {
        let newest = newest_of_each(reports.to_vec());
        let address = |received: &ReceivedReport| received.from.unwrap().to_string();
        newest.iter().map(|it| (it.report.instance.unwrap(), address(it))).collect()
    }

    #[test]
    fn a_node_on_a_servers_machine_is_the_same_when_it_asks_another_server() {
        let (here, elsewhere) = ("127.0.0.1", "192.0.2.1");
        let reports = [received("mta", 7, here, 60), received("mta", 7, elsewhere, 1)];
        assert_eq!(left(&reports), [(7, elsewhere.into())]);
        let reports = [received("mta", 7, "::", 1), received("mta", 7, elsewhere, 60)];
        assert_eq!(left(&reports), [(7, "::".into())]);
        let reports = [received("mta", 7, here, 60), received("mta", 8, elsewhere, 1)];
        assert_eq!(left(&reports).len(), 2, "another machine");
    }

    #[test]
    fn namesakes_are_kept_until_they_are_silent() {
        let (one, other) = ("192.0.2.1", "192.0.2.2");
        let gone = OFFLINE_AFTER.as_secs() + 10;
        let reports = [received("mta", 7, one, 60), received("mta", 7, other, 1)];
        assert_eq!(left(&reports).len(), 2);
        let reports = [received("mta", 7, one, gone), received("mta", 8, other, 1)];
        assert_eq!(left(&reports), [(8, other.into())]);
        let reports = [received("mta", 7, one, gone), received("mta1", 8, other, 1)];
        assert_eq!(left(&reports).len(), 2, "not a namesake");
    }

    #[test]
    fn the_time_since_a_node_was_first_heard_of_is_that_of_all_members() {
        let [older, newer] = [60, 1].map(|ago| received("mta", 7, "192.0.2.1", ago));
        let newest = newest_of_each(vec![older.clone(), newer.clone()]);
        assert_eq!((newest.len(), newest[0].seen, newest[0].since), (1, newer.seen, older.since));
    }
}
