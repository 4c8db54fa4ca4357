//! The last report of each node, in memory, and in a file over a restart. The file is written now and then: the last
//! seconds may be lost, which the nodes soon report again.
//!
//! All nodes have one account, so nothing but the address tells a node from somebody else who has
//! its password. So one address may report for a limited number of nodes. When there are too many
//! nodes, the address that reports for most of them loses some: first those that have been silent
//! for long, then those that were first heard of last. So a flood of invented names replaces
//! itself, and no real node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use ecconfigd_api::{NodeReport, Timestamp};
use ecconfigd_base::files;
use ecconfigd_fleet::OFFLINE_AFTER;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::network;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::task;
use tokio::time::sleep;

use super::clock::{self, Clock};
use super::deliveries::{Deliveries, RevisionDelivery};
use super::received::{ReceivedReport, Sender};
use crate::limits::{MAX_NODES, MAX_NODES_PER_ADDRESS, NODE_FORGOTTEN_AFTER, NODES_SAVE_DELAY};

/// The last reports of all nodes.
pub struct NodeRegistry {
    reports: Mutex<Reports>,
    changed: Notify,
    is_unsaved: AtomicBool,
    /// The file that keeps them over a restart. Locked while it is written.
    file: Mutex<PathBuf>,
}

#[derive(Default)]
struct Reports {
    by_sender: BTreeMap<Sender, ReceivedReport>,
    /// How many nodes each network reports for.
    nodes_of: HashMap<Option<IpAddr>, usize>,
    deliveries: Deliveries,
    clock: Clock,
}

impl NodeRegistry {
    /// The nodes that this file has, which need not be there. Blocks.
    pub(crate) fn load(file: PathBuf) -> Self {
        let mut reports = Reports::default();
        let now = clock::now();
        for mut received in read_file(&file) {
            // The clock may have been ahead then, or be behind now.
            received.seen = received.seen.min(now);
            reports.insert(received, MAX_NODES, MAX_NODES);
        }
        let (reports, changed, is_unsaved) = (reports.into(), Notify::new(), false.into());
        Self { reports, changed, is_unsaved, file: file.into() }
    }

    /// Keeps a report in the place of the one that the node sent before.
    pub fn receive(&self, mut report: NodeReport, client: IpAddr) {
        let now = clock::now();
        report.parts.iter_mut().for_each(|part| part.since = now);
        let received =
            ReceivedReport { report, seen: now, since: now, from: Some(network(client)) };
        self.lock().insert(received, MAX_NODES, MAX_NODES_PER_ADDRESS);
        self.is_unsaved.store(true, Ordering::Relaxed);
        self.changed.notify_one();
    }

    /// Forgets what a node has said. Returns whether it had said anything.
    pub fn forget(&self, node: &str) -> bool {
        let mut reports = self.lock();
        let senders: Vec<Sender> = reports
            .by_sender
            .values()
            .filter(|received| received.report.node.eq_ignore_ascii_case(node))
            .map(ReceivedReport::sender)
            .collect();
        senders.iter().for_each(|sender| _ = reports.remove(sender));
        drop(reports);
        let is_known = !senders.is_empty();
        if is_known {
            self.is_unsaved.store(true, Ordering::Relaxed);
            self.changed.notify_one();
        }
        is_known
    }

    /// The reports of all nodes that are not forgotten yet, sorted by the names of the nodes.
    pub fn all(&self) -> Vec<ReceivedReport> {
        let mut reports = self.lock();
        reports.remove_silent();
        reports.by_sender.values().cloned().collect()
    }

    /// This server has just made a revision of a subcluster known.
    pub(crate) fn revision_made_known(&self, subcluster: &str, commit: Id) {
        let Reports { deliveries, by_sender, .. } = &mut *self.lock();
        deliveries.begin(subcluster, commit, by_sender.values());
    }

    /// How the last revisions of a subcluster have reached the nodes that ask this server.
    pub(super) fn deliveries(&self, subcluster: &str) -> Vec<RevisionDelivery> {
        self.lock().deliveries.of(subcluster)
    }

    /// Saves changes for as long as the process runs, each a while after it was made.
    pub(crate) async fn save_changes(self: Arc<Self>) {
        loop {
            self.changed.notified().await;
            sleep(NODES_SAVE_DELAY).await;
            let registry = self.clone();
            let _ = task::spawn_blocking(move || registry.save()).await;
        }
    }

    /// Writes the file if anything has changed since it was written. Blocks.
    pub fn save(&self) {
        let file = self.file.lock();
        if self.is_unsaved.swap(false, Ordering::Relaxed) {
            write_file(&file, &self.all());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Reports> {
        let mut reports = self.reports.lock();
        reports.follow_clock();
        reports
    }
}

impl Reports {
    fn insert(&mut self, mut received: ReceivedReport, max: usize, max_per_address: usize) {
        let sender = received.sender();
        self.remove_predecessors(&sender);
        if let Some(before) = self.remove(&sender) {
            received.follow(&before);
            if received.report.reload.is_none() {
                received.report.reload = before.report.reload;
                received.report.error = before.report.error.clone();
                received.report.restart = before.report.restart.clone();
            }
            self.deliveries.note(&before, &received);
        } else if self.nodes_of.get(&received.from).is_some_and(|nodes| *nodes >= max_per_address) {
            self.make_room(received.from);
        } else if self.by_sender.len() >= max
            && let Some((largest, _)) = self.nodes_of.iter().max_by_key(|(_, nodes)| **nodes)
        {
            self.make_room(*largest);
        }
        *self.nodes_of.entry(received.from).or_default() += 1;
        self.by_sender.insert(sender, received);
    }

    /// Removes what others of the same name have reported before they fell silent: mostly it was the
    /// same node, with another address or before it was set up anew.
    fn remove_predecessors(&mut self, sender: &Sender) {
        let gone = clock::now().minus(OFFLINE_AFTER);
        let namesakes = self.by_sender.range(Sender::first_of(&sender.node)..);
        let namesakes = namesakes.take_while(|(other, _)| other.node == sender.node);
        let silent = namesakes.filter(|(other, received)| *other != sender && received.seen < gone);
        let silent: Vec<Sender> = silent.map(|(other, _)| other.clone()).collect();
        silent.iter().for_each(|other| _ = self.remove(other));
    }

    fn remove(&mut self, sender: &Sender) -> Option<ReceivedReport> {
        let received = self.by_sender.remove(sender)?;
        if let Some(nodes) = self.nodes_of.get_mut(&received.from) {
            *nodes -= 1;
            if *nodes == 0 {
                self.nodes_of.remove(&received.from);
            }
        }
        Some(received)
    }

    /// Removes a sixteenth of the nodes that this network reports for, so that the next report need
    /// not do it again.
    fn make_room(&mut self, from: Option<IpAddr>) {
        let gone = clock::now().minus(OFFLINE_AFTER);
        let theirs = self.by_sender.values().filter(|received| received.from == from);
        let mut theirs: Vec<_> = theirs
            .map(|received| match received.seen < gone {
                true => (false, Reverse(Timestamp::default()), received.seen, received.sender()),
                false => (true, Reverse(received.since), Timestamp::default(), received.sender()),
            })
            .collect();
        theirs.sort_unstable();
        let count = theirs.len() / 16 + 1;
        theirs.iter().take(count).for_each(|(.., sender)| _ = self.remove(sender));
    }

    /// Moves all times with the clock if it was set: a host may boot a year behind, and no node has been
    /// silent for a year because of that.
    fn follow_clock(&mut self) {
        let step = self.clock.step();
        if step != 0 {
            let by_sender = std::mem::take(&mut self.by_sender).into_iter();
            self.by_sender =
                by_sender.map(|(sender, received)| (sender, received.shifted(step))).collect();
            self.deliveries.shift(step);
        }
    }

    fn remove_silent(&mut self) {
        let limit = clock::now().minus(NODE_FORGOTTEN_AFTER);
        let silent = self.by_sender.values().filter(|received| received.seen <= limit);
        let silent: Vec<Sender> = silent.map(ReceivedReport::sender).collect();
        silent.iter().for_each(|sender| _ = self.remove(sender));
    }
}

/// Reads the reports that were saved. A file that cannot be read is no reason not to serve: the log
/// tells of it, and the nodes will report again.
fn read_file(path: &Path) -> Vec<ReceivedReport> {
    match fs::read(path).and_then(|text| Ok(serde_json::from_slice::<Vec<_>>(&text)?)) {
        Ok(reports) => reports.into_iter().filter_map(ReceivedReport::checked).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => {
            tracing::warn!(
                "what nodes have reported before is forgotten, as {} cannot be read: {error}; each node appears again when it asks next",
                path.display(),
            );
            Vec::new()
        }
    }
}

/// Replaces the file. A failure is logged, and the next change is written again.
fn write_file(path: &Path, reports: &[ReceivedReport]) {
    let text = serde_json::to_string(reports).expect("reports can be written as JSON");
    if let Err(error) = files::replace(path, &text, 0o640, None) {
        tracing::warn!(
            "what nodes have reported could not be written to {}: {error}; after a restart, nodes are missing until they ask again",
            path.display(),
        );
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use super::*;
    use ecconfigd_api::ReloadResult;

    const MAX: usize = 64;
    const MAX_PER_ADDRESS: usize = 48;

    /// The time that is `seconds` before now.
    fn ago(seconds: u64) -> Timestamp {
        clock::now().minus(Duration::from_secs(seconds))
    }

    fn received(node: &str, seen: Timestamp, from: u8) -> ReceivedReport {
        let (node, parts) = (node.into(), Vec::new());
        let report = NodeReport { node, parts, ..NodeReport::default() };
        let from = Some(IpAddr::V4(Ipv4Addr::new(192, 0, 2, from)));
        ReceivedReport { report, seen, since: seen, from }
    }

    fn registry() -> NodeRegistry {
        NodeRegistry::load("/nonexistent".into())
    }

    fn insert(nodes: &NodeRegistry, received: ReceivedReport) {
        nodes.lock().insert(received, MAX, MAX_PER_ADDRESS);
    }

    fn names(nodes: &NodeRegistry) -> Vec<String> {
        nodes.all().into_iter().map(|received| received.report.node).collect()
    }

    fn count(nodes: &NodeRegistry, beginning: &str) -> usize {
        names(nodes).iter().filter(|name| name.starts_with(beginning)).count()
    }

    #[test]
    fn a_flood_of_names_replaces_itself_and_no_node() {
        let nodes = registry();
        let begun = 100;
        (0..20).for_each(|number| insert(&nodes, received(&format!("mta{number}"), ago(begun), 1)));
        // Behind the address that the flood comes from.
        (0..20)
            .for_each(|number| insert(&nodes, received(&format!("near{number}"), ago(begun), 2)));
        for number in 0..1000 {
            insert(&nodes, received(&format!("forged{number}"), ago(begun - number / 20), 2));
        }
        assert_eq!((count(&nodes, "mta"), count(&nodes, "near")), (20, 20));
        assert!(count(&nodes, "forged") <= MAX_PER_ADDRESS - 20);
    }

    #[test]
    fn one_that_comes_late_is_heard_all_the_same() {
        let nodes = registry();
        for number in 0..200 {
            insert(&nodes, received(&format!("forged{number}"), ago(50), 1 + number % 3));
        }
        insert(&nodes, received("mta", ago(0), 9));
        assert_eq!(count(&nodes, "mta"), 1);
        assert!(nodes.all().len() <= MAX);
    }

    #[test]
    fn those_that_have_been_silent_for_long_go_first() {
        let nodes = registry();
        let gone = ago(OFFLINE_AFTER.as_secs() + 10);
        (0..8).for_each(|number| insert(&nodes, received(&format!("gone{number}"), gone, 1)));
        (0..40).for_each(|number| insert(&nodes, received(&format!("mta{number}"), ago(0), 1)));
        insert(&nodes, received("new", ago(0), 1));
        assert_eq!((count(&nodes, "gone"), count(&nodes, "mta")), (4, 40));
    }

    #[test]
    fn what_is_counted_is_what_is_there() {
        let nodes = registry();
        for number in 0..500_u32 {
            let silent = if number % 7 == 0 { NODE_FORGOTTEN_AFTER.as_secs() + 9 } else { 0 };
            let name = format!("mta{}", number % 90);
            insert(&nodes, received(&name, ago(silent), (number % 5) as u8));
        }
        nodes.all();
        let reports = nodes.lock();
        assert_eq!(reports.nodes_of.values().sum::<usize>(), reports.by_sender.len());
    }

    #[test]
    fn one_that_has_been_silent_for_very_long_is_forgotten() {
        let nodes = registry();
        insert(&nodes, received("old", ago(NODE_FORGOTTEN_AFTER.as_secs() + 1), 1));
        insert(&nodes, received("new", ago(NODE_FORGOTTEN_AFTER.as_secs() - 60), 1));
        assert_eq!(names(&nodes), ["new"]);
    }

    #[test]
    fn of_two_with_one_name_each_is_kept_until_it_is_silent() {
        let nodes = registry();
        let mut twin = received("mta1", ago(0), 1);
        twin.report.instance = Some(7);
        for received in [received("mta1", ago(0), 1), received("mta1", ago(0), 2), twin.clone()] {
            insert(&nodes, received);
        }
        insert(&nodes, received("mta10", ago(0), 1));
        assert_eq!(names(&nodes), ["mta1", "mta1", "mta1", "mta10"]);
        let gone = ago(OFFLINE_AFTER.as_secs() + 10);
        nodes.lock().by_sender.values_mut().for_each(|received| received.seen = gone);
        insert(&nodes, twin);
        assert_eq!(names(&nodes), ["mta1", "mta10"]);
    }

    #[test]
    fn a_clock_that_is_set_makes_no_node_silent() {
        const YEAR: u64 = 365 * 24 * 60 * 60;
        let nodes = registry();
        insert(&nodes, received("mta1", ago(YEAR), 1));
        nodes.reports.lock().clock = Clock::set_by(1000 * YEAR as i64);
        assert!(nodes.all()[0].seen > ago(60));
    }

    #[test]
    fn who_says_nothing_of_a_reload_takes_nothing_back() {
        let nodes = registry();
        let client = Ipv4Addr::LOCALHOST.into();
        let mut failed = received("mta1", ago(0), 1);
        failed.report.reload = Some(ReloadResult::Failed);
        failed.report.error = Some("why".into());
        nodes.receive(failed.report.clone(), client);
        nodes.receive(received("mta1", ago(0), 1).report, client);
        assert_eq!(nodes.all()[0].report, failed.report);
    }
}
