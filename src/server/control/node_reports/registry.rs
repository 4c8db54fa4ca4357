//! The latest report of each node, in memory and in a file that survives restarts. The file is written with a delay, so
//! the last few seconds can be lost, but nodes soon report again. A new node is saved within a second, because nothing
//! would wait for a node that is unknown.
//!
//! Each name has a few entries for its key, which only that key can replace, and a few for passwords.
//!
//! Nodes without a key share one account, so only the address distinguishes a node from an attacker who has the
//! password. Each address may therefore report for a limited number of them. When the registry is full, they are
//! evicted from the address that has the most: offline nodes first, then the most recently added. In a flood of forged
//! names, the forged entries therefore displace each other instead of real nodes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use ecconfigd_api::{NodeReport, Timestamp};
use ecconfigd_base::files;
use ecconfigd_fleet::OFFLINE_AFTER;
use ecconfigd_fleet::rollout::NodeObservation;
use ecconfigd_http::network;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::task;
use tokio::time::{sleep, timeout};

use super::budget::LimitWarning;
use super::clock::{self, Clock};
use super::received::{ReceivedReport, Sender};
use super::unsent::{ReportBatch, UnsentReports};
use crate::limits::{
    MAX_DETAILED_FAILURES, MAX_MACHINES_PER_NAME, MAX_NODES, MAX_NODES_PER_ADDRESS,
    MAX_RECEIVED_SERIES, MIN_NODES_SAVE_INTERVAL, NODE_REPORT_TTL, NODES_SAVE_DELAY,
};

/// The latest reports of all nodes that poll this server.
pub struct NodeRegistry {
    reports: Mutex<Reports>,
    changed: Notify,
    /// Notified when the number of reports grows.
    added: Notify,
    /// Notified of a change that the planner should get at once.
    urgent: Notify,
    is_unsaved: AtomicBool,
    /// The file that persists the reports. Locked while it is being written.
    file: Mutex<PathBuf>,
}

#[derive(Default)]
struct Reports {
    by_sender: BTreeMap<Sender, ReceivedReport>,
    /// The number of reports without a key from each network.
    nodes_of: HashMap<Option<IpAddr>, usize>,
    /// The number of reports that have the details of a failure, by whether they have a key.
    failures: HashMap<bool, usize>,
    /// The latest reports that had a traffic series, oldest first.
    series: VecDeque<(Sender, Timestamp)>,
    clock: Clock,
    warning: LimitWarning,
    /// `None` while there is no leader to send them to.
    unsent: Option<UnsentReports>,
}

/// The smallest is evicted first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EvictionOrder {
    Offline { seen: Timestamp },
    Online { since: Reverse<Timestamp> },
}

impl NodeRegistry {
    /// Loads the reports from `file`, if it exists. Blocks.
    pub(crate) fn load(file: PathBuf) -> Self {
        let mut reports = Reports::default();
        let now = clock::now();
        for mut received in read_file(&file) {
            // The clock may have been set back since the file was written.
            received.seen = received.seen.min(now);
            reports.insert(received, MAX_NODES, MAX_NODES);
        }
        Self {
            reports: Mutex::new(reports),
            changed: Notify::new(),
            added: Notify::new(),
            urgent: Notify::new(),
            is_unsaved: AtomicBool::new(false),
            file: Mutex::new(file),
        }
    }

    /// Stores a report, replacing the node's previous one.
    pub fn receive(&self, report: NodeReport, client: IpAddr, key_id: Option<String>) {
        self.store(report, client, key_id, false);
    }

    /// Stores a report from another working copy with the name of a registered node. It never replaces that node's.
    pub fn receive_from_namesake(&self, report: NodeReport, client: IpAddr) {
        self.store(report, client, None, true);
    }

    fn store(&self, report: NodeReport, client: IpAddr, key_id: Option<String>, is_namesake: bool) {
        let received = ReceivedReport::new(report, clock::now(), Some(network(client)));
        let received = ReceivedReport { key_id, is_namesake, ..received };
        let mut reports = self.lock();
        let before = reports.by_sender.get(&received.sender());
        if is_namesake && before.is_some_and(|before| !before.is_namesake) {
            return;
        }
        let count_before = reports.by_sender.len();
        if reports.insert_tracked(received) {
            self.urgent.notify_one();
        }
        let is_added = reports.by_sender.len() > count_before;
        drop(reports);
        self.is_unsaved.store(true, Ordering::Relaxed);
        if is_added {
            self.added.notify_one();
        }
        self.changed.notify_one();
    }

    /// Removes a node's reports, from the file too: after a crash, no later report would correct them. Returns whether
    /// there were any.
    pub async fn remove_node(self: &Arc<Self>, node: &str) -> bool {
        let is_known = self.remove_from_memory(node);
        let registry = self.clone();
        let _ = task::spawn_blocking(move || registry.save()).await;
        is_known
    }

    fn remove_from_memory(&self, node: &str) -> bool {
        let mut reports = self.lock();
        let senders: Vec<Sender> = reports
            .by_sender
            .values()
            .filter(|received| received.report.node.eq_ignore_ascii_case(node))
            .map(ReceivedReport::sender)
            .collect();
        for sender in &senders {
            reports.remove(sender);
        }
        // The leader may have the node's report from a member that is down.
        if let Some(unsent) = &mut reports.unsent {
            unsent.add_removal(node);
            self.urgent.notify_one();
        }
        drop(reports);
        let is_known = !senders.is_empty();
        self.is_unsaved.fetch_or(is_known, Ordering::Relaxed);
        is_known
    }

    /// Removes the reports that were sent with these keys.
    pub(crate) fn remove_keys(&self, keys: &BTreeSet<&str>) {
        let mut reports = self.lock();
        let matching = reports.by_sender.values().filter(|received| received.has_key_among(keys));
        for sender in Vec::from_iter(matching.map(ReceivedReport::sender)) {
            reports.remove(&sender);
            self.is_unsaved.store(true, Ordering::Relaxed);
            self.changed.notify_one();
        }
    }

    /// All reports that have not expired, sorted by node name. They have a traffic total instead of a series.
    pub fn all(&self) -> Vec<ReceivedReport> {
        let mut reports = self.lock();
        reports.remove_expired();
        let with_total = |mut received: ReceivedReport| {
            received.report.drop_traffic_series();
            received
        };
        reports.by_sender.values().cloned().map(with_total).collect()
    }

    /// Marks all reports as unsent, and tracks changes from now on.
    pub(crate) fn start_tracking(&self) {
        let mut reports = self.lock();
        reports.remove_expired();
        let mut unsent = UnsentReports::default();
        for ReceivedReport { report, .. } in reports.by_sender.values() {
            unsent.add(&report.node, report.error.is_some());
        }
        reports.unsent = Some(unsent);
    }

    pub(crate) fn stop_tracking(&self) {
        self.lock().unsent = None;
    }

    /// The next changes to send to the planner.
    pub(crate) fn take_changes(&self) -> ReportBatch {
        let Reports { unsent, by_sender, .. } = &mut *self.lock();
        unsent.get_or_insert_default().take(clock::now(), |node| observe(by_sender, node))
    }

    /// Returns when there is a change that can affect a rollout.
    pub(crate) async fn urgent_change(&self) {
        self.urgent.notified().await;
    }

    /// Saves the reports shortly after each change.
    pub(crate) async fn save_changes(self: Arc<Self>) {
        loop {
            self.changed.notified().await;
            let _ = timeout(NODES_SAVE_DELAY, self.added.notified()).await;
            let registry = self.clone();
            let _ = task::spawn_blocking(move || registry.save()).await;
            sleep(MIN_NODES_SAVE_INTERVAL).await;
        }
    }

    /// Writes the file if there are unsaved changes. Blocks.
    pub fn save(&self) {
        let file = self.file.lock();
        // Cleared before the reports are copied, so that one that arrives meanwhile is saved next time.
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

fn with_name<'a>(
    reports: &'a BTreeMap<Sender, ReceivedReport>,
    node: &'a str,
) -> impl Iterator<Item = (&'a Sender, &'a ReceivedReport)> + Clone {
    reports.range(Sender::first_of(node)..).take_while(move |(sender, _)| sender.node == node)
}

/// The latest report with this name, as the planner sees it.
fn observe(reports: &BTreeMap<Sender, ReceivedReport>, node: &str) -> Option<NodeObservation> {
    let same_name = with_name(reports, node).filter(|(_, received)| !received.is_namesake);
    let (_, latest) = same_name.max_by_key(|(_, received)| received.seen)?;
    Some(NodeObservation::new(&latest.report, latest.seen, latest.has_key()))
}

impl Reports {
    /// Stores a new report. Returns whether the planner should get it at once.
    fn insert_tracked(&mut self, received: ReceivedReport) -> bool {
        if self.unsent.is_none() {
            self.insert(received, MAX_NODES, MAX_NODES_PER_ADDRESS);
            return false;
        }
        let node = received.report.node.clone();
        let seen = received.seen;
        let before = observe(&self.by_sender, &node);
        self.insert(received, MAX_NODES, MAX_NODES_PER_ADDRESS);

        // A node that returns from being offline is urgent, even with the same status.
        let online = before.filter(|before| seen.after(before.seen) <= OFFLINE_AFTER);
        let is_urgent = match (online, observe(&self.by_sender, &node)) {
            (Some(before), Some(after)) => !before.has_same_status(&after),
            (before, after) => before != after,
        };
        if let Some(unsent) = &mut self.unsent {
            unsent.add(&node, is_urgent);
        }
        is_urgent
    }

    fn insert(&mut self, mut received: ReceivedReport, max: usize, max_per_address: usize) {
        let sender = received.sender();
        if !received.is_namesake {
            self.remove_predecessors(&sender);
        }
        if let Some(before) = self.remove(&sender) {
            received.follow(&before);
        }
        if !self.make_room(&received, max, max_per_address) {
            return;
        }

        if !received.has_key() {
            *self.nodes_of.entry(received.from).or_default() += 1;
        }
        let failures = self.failures.entry(received.has_key()).or_default();
        if *failures == MAX_DETAILED_FAILURES {
            received.drop_failure();
        }
        *failures += usize::from(received.report.failure.is_some());
        if received.report.traffic.as_ref().is_some_and(|traffic| traffic.intervals.len() > 1) {
            self.series.push_back((sender.clone(), received.seen));
        }
        self.by_sender.insert(sender, received);
        self.limit_series();
    }

    /// Evicts what keeps this report from fitting. Returns false if the registry has only reports with keys.
    fn make_room(&mut self, received: &ReceivedReport, max: usize, max_per_address: usize) -> bool {
        let node = &received.report.node;
        let from_address = self.nodes_of.get(&received.from).copied().unwrap_or_default();
        let (limit, scope) = if let Some(surplus) = self.surplus_machine(received) {
            self.remove(&surplus);
            (MAX_MACHINES_PER_NAME, "with this name")
        } else if !received.has_key() && from_address >= max_per_address {
            self.evict(received.from);
            (max_per_address, "without a key from this address")
        } else if self.by_sender.len() >= max {
            if let Some((largest, _)) = self.nodes_of.iter().max_by_key(|(_, nodes)| **nodes) {
                self.evict(*largest);
            }
            (max, "on this server")
        } else {
            return true;
        };

        if self.warning.is_due() {
            let client = received.from.map_or("an unknown address".into(), |from| from.to_string());
            tracing::warn!(
                node,
                client,
                "dropping node reports, because that of {node} from {client} exceeds the limit of \
                 {limit} reports {scope}; to see them, run `eccfg nodes`",
            );
        }
        self.by_sender.len() < max
    }

    /// The entry that this report replaces if its name has too many.
    fn surplus_machine(&self, received: &ReceivedReport) -> Option<Sender> {
        let node = &received.report.node;
        let same_name = with_name(&self.by_sender, node);
        let machines = same_name.filter(|(_, other)| other.has_key() == received.has_key());
        if machines.clone().count() < MAX_MACHINES_PER_NAME {
            return None;
        }
        // The newest gives way, so that a flood displaces itself and not the machine that was there first.
        machines.max_by_key(|(_, other)| other.since).map(|(sender, _)| sender.clone())
    }

    /// A series is larger than the rest of a report, and has usually reached the planner within a second.
    fn limit_series(&mut self) {
        if self.series.len() > MAX_RECEIVED_SERIES
            && let Some((sender, seen)) = self.series.pop_front()
            && let Some(received) = self.by_sender.get_mut(&sender)
            && received.seen == seen
        {
            received.report.drop_traffic_series();
        }
    }

    /// Removes offline entries with the same name. They are usually the same node, before its address changed or before
    /// it was reinstalled.
    fn remove_predecessors(&mut self, sender: &Sender) {
        let offline = clock::now().minus(OFFLINE_AFTER);
        let same_name = with_name(&self.by_sender, &sender.node);
        let stale =
            same_name.filter(|(other, received)| *other != sender && received.seen < offline);
        let stale: Vec<Sender> = stale.map(|(other, _)| other.clone()).collect();
        for other in &stale {
            self.remove(other);
        }
    }

    fn remove(&mut self, sender: &Sender) -> Option<ReceivedReport> {
        let received = self.by_sender.remove(sender)?;
        if received.report.failure.is_some() {
            self.failures.entry(received.has_key()).and_modify(|failures| *failures -= 1);
        }
        if let Some(unsent) = &mut self.unsent {
            unsent.add(&sender.node, false);
        }
        if !received.has_key()
            && let Some(nodes) = self.nodes_of.get_mut(&received.from)
        {
            *nodes -= 1;
            if *nodes == 0 {
                self.nodes_of.remove(&received.from);
            }
        }
        Some(received)
    }

    /// Evicts a sixteenth of this network's nodes without a key, which amortizes the cost over the following reports.
    fn evict(&mut self, from: Option<IpAddr>) {
        let offline = clock::now().minus(OFFLINE_AFTER);
        let candidates =
            self.by_sender.values().filter(|received| received.from == from && !received.has_key());
        let mut candidates: Vec<_> = candidates
            .map(|received| {
                if received.seen < offline {
                    (EvictionOrder::Offline { seen: received.seen }, received.sender())
                } else {
                    (EvictionOrder::Online { since: Reverse(received.since) }, received.sender())
                }
            })
            .collect();
        candidates.sort_unstable();
        let count = candidates.len() / 16 + 1;
        for (_, sender) in candidates.iter().take(count) {
            self.remove(sender);
        }
    }

    /// Adjusts all times after a clock step. A host may boot with its clock a year behind, and correcting that must not
    /// make every node look offline.
    fn follow_clock(&mut self) {
        let step = self.clock.step();
        if step != 0 {
            let by_sender = std::mem::take(&mut self.by_sender).into_iter();
            self.by_sender =
                by_sender.map(|(sender, received)| (sender, received.shifted(step))).collect();
            self.series.iter_mut().for_each(|(_, seen)| *seen = seen.shifted(step));
        }
    }

    fn remove_expired(&mut self) {
        let limit = clock::now().minus(NODE_REPORT_TTL);
        let expired = self.by_sender.values().filter(|received| received.seen <= limit);
        let expired: Vec<Sender> = expired.map(ReceivedReport::sender).collect();
        for sender in &expired {
            self.remove(sender);
        }
    }
}

/// Reads the saved reports. An unreadable file is only logged, because the nodes will report again.
fn read_file(path: &Path) -> Vec<ReceivedReport> {
    match fs::read(path).and_then(|text| Ok(serde_json::from_slice::<Vec<_>>(&text)?)) {
        Ok(reports) => reports.into_iter().filter_map(ReceivedReport::checked).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => {
            tracing::warn!(
                "cannot read the saved node reports from {}: {error}; each node will reappear at \
                 its next poll",
                path.display(),
            );
            Vec::new()
        }
    }
}

/// Replaces the file. A failure is logged, and the write is retried after the next change.
fn write_file(path: &Path, reports: &[ReceivedReport]) {
    let text = serde_json::to_string(reports).expect("reports can be written as JSON");
    if let Err(error) = files::replace(path, &text, 0o640, None) {
        tracing::warn!(
            "cannot save the node reports to {}: {error}; after a restart, nodes will be missing \
             until their next poll",
            path.display(),
        );
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use super::*;
    use ecconfigd_api::{TrafficInterval, TrafficReport};

    const MAX: usize = 64;
    const MAX_PER_ADDRESS: usize = 48;

    fn ago(seconds: u64) -> Timestamp {
        clock::now().minus(Duration::from_secs(seconds))
    }

    fn received(node: &str, seen: Timestamp, from: u8) -> ReceivedReport {
        let report = NodeReport { node: node.into(), ..NodeReport::default() };
        ReceivedReport::new(report, seen, Some(Ipv4Addr::new(192, 0, 2, from).into()))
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

    fn count(nodes: &NodeRegistry, prefix: &str) -> usize {
        names(nodes).iter().filter(|name| name.starts_with(prefix)).count()
    }

    #[test]
    fn flood_of_forged_names_does_not_evict_real_nodes() {
        let nodes = registry();
        let started = 100;
        (0..20)
            .for_each(|number| insert(&nodes, received(&format!("mta{number}"), ago(started), 1)));
        // These nodes share their address with the attacker.
        (0..20)
            .for_each(|number| insert(&nodes, received(&format!("near{number}"), ago(started), 2)));
        for number in 0..1000 {
            insert(&nodes, received(&format!("forged{number}"), ago(started - number / 20), 2));
        }
        assert_eq!((count(&nodes, "mta"), count(&nodes, "near")), (20, 20));
        assert!(count(&nodes, "forged") <= MAX_PER_ADDRESS - 20);
    }

    #[test]
    fn flood_does_not_evict_a_later_node_that_has_a_key() {
        let nodes = registry();
        let flood = |names: std::ops::Range<u32>| {
            names.for_each(|number| insert(&nodes, received(&format!("f{number}"), ago(50), 1)));
        };
        flood(0..100);
        insert(&nodes, received("mta", ago(0), 1).with_key(true));
        flood(100..200);
        assert_eq!(count(&nodes, "mta"), 1);
    }

    #[test]
    fn flood_does_not_evict_an_offline_node_that_has_a_key() {
        let nodes = registry();
        let offline = ago(OFFLINE_AFTER.as_secs() + 10);
        insert(&nodes, received("mta", offline, 1).with_key(true));
        for number in 0..200 {
            insert(&nodes, received(&format!("forged{number}"), ago(0), 1));
        }
        assert_eq!(count(&nodes, "mta"), 1);
    }

    #[test]
    fn registry_that_is_full_of_keys_evicts_nothing() {
        let nodes = registry();
        let keyed = |name: &str| received(name, ago(0), 1).with_key(true);
        for number in 0..MAX {
            insert(&nodes, keyed(&format!("mta{number}")));
        }
        insert(&nodes, keyed("late"));
        insert(&nodes, received("forged", ago(0), 1));
        insert(&nodes, keyed("mta0"));
        assert_eq!((count(&nodes, "mta"), nodes.all().len()), (MAX, MAX));
    }

    #[test]
    fn one_name_has_a_few_entries_for_its_key_and_a_few_for_passwords() {
        let nodes = registry();
        for has_key in [true, false] {
            insert(&nodes, received("mta", ago(9), has_key.into()).with_key(has_key));
        }
        for number in 2..200 {
            let has_key = number % 2 == 0;
            let mut forged = received("mta", ago(0), number).with_key(has_key);
            forged.report.instance = number.into();
            insert(&nodes, forged);
        }
        let all = nodes.all();
        let with_key = all.iter().filter(|received| received.has_key()).count();
        assert_eq!([with_key, all.len() - with_key], [MAX_MACHINES_PER_NAME; 2]);
        assert_eq!(all.iter().filter(|received| received.report.instance == 0).count(), 2);
    }

    #[test]
    fn new_node_is_accepted_when_the_registry_is_full() {
        let nodes = registry();
        for number in 0..200 {
            insert(&nodes, received(&format!("forged{number}"), ago(50), 1 + number % 3));
        }
        insert(&nodes, received("mta", ago(0), 9));
        assert_eq!(count(&nodes, "mta"), 1);
        assert!(nodes.all().len() <= MAX);
    }

    #[test]
    fn offline_nodes_are_evicted_first() {
        let nodes = registry();
        let offline = ago(OFFLINE_AFTER.as_secs() + 10);
        (0..8).for_each(|number| insert(&nodes, received(&format!("offline{number}"), offline, 1)));
        (0..40).for_each(|number| insert(&nodes, received(&format!("mta{number}"), ago(0), 1)));
        insert(&nodes, received("new", ago(0), 1));
        assert_eq!((count(&nodes, "offline"), count(&nodes, "mta")), (4, 40));
    }

    #[test]
    fn per_address_counts_match_the_entries() {
        let nodes = registry();
        for number in 0..500_u32 {
            let age = if number % 7 == 0 { NODE_REPORT_TTL.as_secs() + 9 } else { 0 };
            let name = format!("mta{}", number % 90);
            insert(&nodes, received(&name, ago(age), (number % 5) as u8));
        }
        nodes.all();
        let reports = nodes.lock();
        assert_eq!(reports.nodes_of.values().sum::<usize>(), reports.by_sender.len());
    }

    #[test]
    fn changed_reports_are_urgent_and_come_before_heartbeats() {
        let report = |node: &str, error: Option<&str>| {
            let mut received = received(node, ago(0), 1);
            received.report.error = error.map(str::to_owned);
            received
        };
        let sent = |batch: ReportBatch| -> Vec<String> {
            batch.observations.into_iter().map(|(_, observation)| observation.node).collect()
        };
        let nodes = registry();
        assert!(!nodes.lock().insert_tracked(report("a", None)));
        nodes.start_tracking();
        assert!(nodes.lock().insert_tracked(report("b", None)));
        assert_eq!(sent(nodes.take_changes()), ["b", "a"]);
        assert!(sent(nodes.take_changes()).is_empty());
        assert!(!nodes.lock().insert_tracked(report("a", None)));
        assert!(nodes.lock().insert_tracked(report("b", Some("why"))));
        assert_eq!(sent(nodes.take_changes()), ["b", "a"]);
        nodes.remove_from_memory("A");
        assert_eq!(nodes.take_changes().removed, ["a"]);
    }

    #[test]
    fn namesake_is_listed_but_does_not_speak_for_the_node() {
        let nodes = registry();
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let report = |instance, error: Option<&str>| NodeReport {
            instance,
            error: error.map(str::to_owned),
            ..received("mta1", ago(0), 1).report
        };
        nodes.receive(report(1, None), address, Some("key".into()));
        [1, 2].iter().for_each(|&instance| {
            nodes.receive_from_namesake(report(instance, Some("x")), address)
        });
        assert_eq!(names(&nodes), ["mta1", "mta1"]);
        let observed = observe(&nodes.lock().by_sender, "mta1").unwrap();
        assert!(observed.has_key && observed.error.is_none());
    }

    #[test]
    fn only_the_planner_gets_traffic_series_and_their_number_is_limited() {
        let nodes = registry();
        let report = |node: &str| {
            let interval =
                |from| TrafficInterval { from, to: from - 4, ..TrafficInterval::default() };
            let traffic = TrafficReport {
                intervals: vec![interval(9), interval(5)],
                ..TrafficReport::default()
            };
            NodeReport { node: node.into(), traffic: Some(traffic.into()), ..NodeReport::default() }
        };
        let send = |node| nodes.receive(report(node), Ipv4Addr::LOCALHOST.into(), None);
        let observed = |node| observe(&nodes.lock().by_sender, node).unwrap().traffic.unwrap();
        send("a");
        assert_eq!(observed("a").intervals.len(), 2);
        assert_eq!(nodes.all()[0].report.traffic.as_ref().unwrap().intervals.len(), 1);
        (0..MAX_RECEIVED_SERIES).for_each(|_| send("b"));
        assert_eq!(["a", "b"].map(|node| observed(node).intervals.len()), [1, 2]);
    }

    #[test]
    fn old_reports_expire() {
        let nodes = registry();
        insert(&nodes, received("old", ago(NODE_REPORT_TTL.as_secs() + 1), 1));
        insert(&nodes, received("new", ago(NODE_REPORT_TTL.as_secs() - 60), 1));
        assert_eq!(names(&nodes), ["new"]);
    }

    #[test]
    fn nodes_with_the_same_name_are_listed_until_they_go_offline() {
        let nodes = registry();
        let mut clone = received("mta1", ago(0), 1);
        clone.report.instance = 7;
        for received in [received("mta1", ago(0), 1), received("mta1", ago(0), 2), clone.clone()] {
            insert(&nodes, received);
        }
        insert(&nodes, received("mta10", ago(0), 1));
        assert_eq!(names(&nodes), ["mta1", "mta1", "mta1", "mta10"]);
        let offline = ago(OFFLINE_AFTER.as_secs() + 10);
        nodes.lock().by_sender.values_mut().for_each(|received| received.seen = offline);
        insert(&nodes, clone);
        assert_eq!(names(&nodes), ["mta1", "mta10"]);
    }

    #[test]
    fn clock_step_does_not_make_nodes_offline() {
        const YEAR: u64 = 365 * 24 * 60 * 60;
        let nodes = registry();
        insert(&nodes, received("mta1", ago(YEAR), 1));
        nodes.reports.lock().clock = Clock::stepped_by(1000 * YEAR as i64);
        assert!(nodes.all()[0].seen > ago(60));
    }

    #[test]
    fn flood_of_failures_is_bounded_and_leaves_room_for_nodes_with_keys() {
        let nodes = registry();
        let fail = |node: &str, has_key| {
            let mut received = received(node, ago(0), 1).with_key(has_key);
            received.report.failure = Some(Box::default());
            let sender = received.sender();
            let mut reports = nodes.lock();
            reports.insert(received, MAX_NODES, MAX_NODES);
            reports.by_sender[&sender].report.failure.is_some()
        };
        assert!((0..MAX_DETAILED_FAILURES).all(|number| fail(&format!("forged{number}"), false)));
        assert!(!fail("late", false));
        assert!(fail("registered", true));
        nodes.remove_from_memory("forged0");
        assert!(fail("late", false));
    }

    #[tokio::test]
    async fn new_node_is_saved_without_the_usual_delay() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("nodes.json");
        let nodes = Arc::new(NodeRegistry::load(file.clone()));
        tokio::spawn(nodes.clone().save_changes());
        for name in ["first", "second"] {
            let mut report = received(name, ago(0), 1).report;
            report.subcluster = "default".to_owned();
            nodes.receive(report, Ipv4Addr::LOCALHOST.into(), None);
            let saved = async {
                while count(&NodeRegistry::load(file.clone()), name) == 0 {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            timeout(NODES_SAVE_DELAY / 2, saved).await.expect(name);
        }
    }
}
