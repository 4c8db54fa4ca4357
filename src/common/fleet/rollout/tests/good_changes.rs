//! Good changes under the default plan, with the nodes' real decisions, while ordinary things go wrong.

use std::ops::Range;

use ecconfigd_api::{
    AssignedSettings, Assignment, NodeReport, Release, RolloutPhase, UpdateMethod,
};
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::Site;
use super::plain_host::PlainHost;
use super::site::time;
use crate::node::{AssignedFiles, NodeEvent, NodeHost, NodeMemory, NodeTree, RunMode, run};
use crate::rollout::NodeObservation;

const CHANGES: usize = 200;
const CONFIRM: u32 = 60;
const TICK: u64 = 5;
const TIMER_PERIOD: u64 = 60;
/// Three restarts in quick succession would be a crash loop.
const BETWEEN_RESTARTS: u64 = 400;

struct Node {
    name: String,
    updates: UpdateMethod,
    memory: NodeMemory,
    /// When the mail server is down for its last restart.
    restart: Range<u64>,
    /// When the node does nothing.
    absence: Range<u64>,
    next_poll: u64,
}

fn tree(release: Release) -> NodeTree {
    NodeTree { release, files: release.own.commit, edits: None, is_foreign: false }
}

impl Node {
    /// Returns how many restarts and absences begin now.
    fn disturb(&mut self, site: &Site, random: &mut TestRng) -> [usize; 2] {
        let now = site.now;
        let restarts = now > self.restart.end + BETWEEN_RESTARTS && random.random_ratio(1, 50);
        if restarts {
            self.restart = now..now + random.random_range(1..u64::from(CONFIRM) - TICK);
        }
        let known = self.memory.assignment().release;
        let has_fetched = known.own.revision > site.states["west"].stable.own.revision;
        let leaves = !has_fetched && now >= self.absence.end && random.random_ratio(1, 60);
        if leaves {
            self.absence = now..now + random.random_range(10..1200);
        }
        [restarts.into(), leaves.into()]
    }

    fn poll(&mut self, site: &mut Site) {
        let settings = AssignedSettings {
            confirm: CONFIRM,
            restore_after: None,
            probe: None,
            has_gates: true,
        };
        let assignment = Assignment { settings: Some(settings), ..site.assignment(&self.name) };
        let [release, stable] =
            [assignment.release, assignment.stable].map(|own| Some(tree(own).files));
        let files = AssignedFiles { release, stable };
        let is_up = !self.restart.contains(&site.now);
        let mut host = PlainHost {
            now: site.now * 1000,
            is_up,
            live: self.memory.current(),
            assignment,
            files,
        };
        let events =
            [NodeEvent::Assigned(Box::new(host.fetch())), NodeEvent::Checked(host.check_health())];
        let Ok(end) = run(&mut self.memory, &mut host, RunMode::default(), events) else {
            unreachable!()
        };
        // A pull goes on until the health checks have decided.
        let is_done = self.updates == UpdateMethod::Timer && !end.is_waiting;
        self.next_poll = site.now + if is_done { TIMER_PERIOD } else { TICK };

        let agent =
            self.memory.report(self.memory.current().release.id(), true, false, self.updates);
        let report = NodeReport {
            node: self.name.clone(),
            subcluster: "west".into(),
            agent,
            ..NodeReport::default()
        };
        site.nodes.record(NodeObservation::new(&report, time(site.now), true));
    }
}

#[test]
fn restarts_absent_nodes_and_a_lack_of_mail_stop_no_good_change() {
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[1; 32]);
    let mut site = Site::with_defaults("", 5);
    let first = tree(site.states["west"].stable);
    let new_node = |(index, name): (usize, &String)| Node {
        name: name.clone(),
        updates: if index < 3 { UpdateMethod::Watch } else { UpdateMethod::Timer },
        memory: NodeMemory::new("west", first),
        restart: site.now..site.now,
        absence: 0..0,
        next_poll: 0,
    };
    let mut nodes = Vec::from_iter(site.west.iter().enumerate().map(new_node));
    nodes.iter_mut().for_each(|node| node.poll(&mut site));

    let [mut restarts, mut absences] = [0, 0];
    for change in 0..CHANGES {
        site.commit("west", "a", "");
        let deadline = site.now + 3600;
        while site.states["west"].candidate().is_some() {
            for node in &mut nodes {
                let [restarted, left] = node.disturb(&site, &mut random);
                restarts += restarted;
                absences += left;
                if site.now >= node.next_poll && !node.absence.contains(&site.now) {
                    node.poll(&mut site);
                }
            }
            site.wait(TICK);
            assert!(site.now < deadline, "change {change}: {}", site.summary());
        }
        let status = site.status("west");
        assert_eq!(status.state, RolloutPhase::Complete, "change {change}: {:?}", status.reason);
    }
    assert!(restarts > CHANGES / 2 && absences > CHANGES / 4, "{restarts}, {absences}");
}
