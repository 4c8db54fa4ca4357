//! Checks every short sequence of events on one node: no finished update leaves its mail server with harmful files.
//!
//! The simulation has faults that no agent can overcome, so it excuses a node on which the stable release has failed.
//! Here the node always starts with files that work, and nothing is excused.

use std::collections::{HashSet, VecDeque};

use ecconfigd_api::{Assignment, AssignmentKind, NumberedCommit, Release, ReleaseId};
use ecconfigd_fleet::agent::{
    ActionResult, AgentAction, AgentMemory, AgentRequest, AgentRun, NodeFiles,
};
use ecconfigd_git::protocol::Id;

/// The length of the longest sequence.
const MAX_EVENTS: usize = 6;
/// More actions than this in one run mean that the agent is in a loop.
const MAX_ACTIONS: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    /// A new release is assigned to the node.
    Commit(Content),
    /// Like `Commit`, in the node's own working copy.
    LocalCommit(Content),
    Complete,
    Stop,
    /// The candidate that has passed its trial turns out to be harmful, and the node pulls.
    LateFailure,
    Pull(Option<Fault>),
    OfflinePull,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    Good,
    Harmful,
}

/// What happens to the first trial of a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// It fails for a reason that passes.
    Transient,
    CrashBeforeReload,
    CrashAfterReload,
    /// The trial is over, but its result is not stored.
    CrashAtEnd,
}

const EVENTS: [Event; 13] = [
    Event::Pull(None),
    Event::OfflinePull,
    Event::Commit(Content::Good),
    Event::Commit(Content::Harmful),
    Event::Complete,
    Event::Stop,
    Event::LateFailure,
    Event::LocalCommit(Content::Good),
    Event::LocalCommit(Content::Harmful),
    Event::Pull(Some(Fault::Transient)),
    Event::Pull(Some(Fault::CrashBeforeReload)),
    Event::Pull(Some(Fault::CrashAfterReload)),
    Event::Pull(Some(Fault::CrashAtEnd)),
];

/// A working copy with a linear history, in which each revision replaces the only file.
struct CheckedOut(u8);

impl NodeFiles for CheckedOut {
    fn current(&self) -> ReleaseId {
        release(self.0).id()
    }

    fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
        release.own > other.own
    }

    fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool {
        release == other
    }

    fn may_need_restart(&self, before: ReleaseId, after: ReleaseId) -> bool {
        before != after
    }

    fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool {
        release == after && before != after
    }
}

fn release(revision: u8) -> Release {
    let commit = Id::from_bytes([revision; 20]);
    let numbered = NumberedCommit { commit, revision: revision.into() };
    Release { own: numbered, global: numbered }
}

/// The servers and the node. All numbers are revisions.
#[derive(Clone, Debug)]
struct Site {
    has_waves: bool,
    /// Whether the node has a restart command. Harmful files then kill its mail server.
    can_restart: bool,
    newest: u8,
    stable: u8,
    /// The last candidate whose rollout has stopped, or 0.
    stopped: u8,
    harmful: Vec<u8>,
    checked_out: u8,
    loaded: u8,
    /// The candidate that has just passed its trial, with other files before it.
    baking: Option<u8>,
    /// The last assignment that the node has received.
    received: Option<Assignment>,
    memory: AgentMemory,
}

impl Site {
    /// The node joins when revision 1 is stable and `newest` is assigned.
    fn new(has_waves: bool, newest: u8) -> Self {
        let mut site = Self {
            has_waves,
            can_restart: false,
            newest,
            stable: 1,
            stopped: 0,
            harmful: Vec::new(),
            checked_out: newest,
            loaded: newest,
            baking: None,
            received: None,
            memory: AgentMemory::default(),
        };
        site.memory =
            AgentMemory::bootstrapped(release(newest).id(), Some(("default", &site.assignment())));
        site
    }

    fn is_rolling_out(&self) -> bool {
        self.newest != self.stable && self.newest != self.stopped
    }

    fn is_healthy(&self) -> bool {
        !self.harmful.contains(&self.loaded)
    }

    fn has_untried_harmful_stable(&self) -> bool {
        self.harmful.contains(&self.stable) && !self.has_stable_failed()
    }

    fn has_stable_failed(&self) -> bool {
        let mut failures = self.memory.failures.iter().chain(&self.memory.past_failures);
        failures.any(|failed| failed.release == release(self.stable).id())
    }

    /// Whether the node is assigned the stable release, and has neither installed it nor found that it fails.
    fn lacks_stable_release(&self) -> bool {
        let is_installed = self.memory.installed == Some(release(self.stable).id());
        !self.is_rolling_out() && !is_installed && !self.has_stable_failed()
    }

    fn assignment(&self) -> Assignment {
        let is_stopped = self.stopped == self.newest;
        let kind = if !self.has_waves && !is_stopped {
            AssignmentKind::Newest
        } else if self.is_rolling_out() {
            AssignmentKind::Wave
        } else {
            AssignmentKind::Released
        };
        Assignment {
            epoch: 0,
            generation: 1,
            release: release(if is_stopped { self.stable } else { self.newest }),
            kind,
            stable: release(if kind == AssignmentKind::Newest { self.newest } else { self.stable }),
            reverted_at: self.stopped.into(),
            is_stopped,
            attempt: 0,
            bake: 0,
            traffic_interval: None,
            newest: None,
            settings: None,
        }
    }

    /// Returns whether the event has included a pull that ran to its end. An event that is impossible changes nothing.
    fn apply(&mut self, event: Event) -> bool {
        match event {
            // A stop of the next release would send the node to a stable one that it cannot know to be harmful.
            Event::Commit(_) | Event::LocalCommit(_) if self.has_untried_harmful_stable() => {}
            Event::Commit(content) => self.commit(content),
            Event::LocalCommit(content) if self.checked_out == self.newest => {
                self.commit(content);
                self.checked_out = self.newest;
            }
            Event::Complete if self.is_rolling_out() => self.stable = self.newest,
            Event::Stop if self.is_rolling_out() => self.stopped = self.newest,
            Event::LateFailure
                if self.has_waves && self.is_rolling_out() && self.baking == Some(self.newest) =>
            {
                self.harmful.push(self.newest);
                self.baking = None;
                return self.pull(None);
            }
            Event::Pull(fault) => return self.pull(fault),
            Event::OfflinePull => {
                let offline = AgentRequest { is_offline: true, ..AgentRequest::default() };
                return self.run_agent(offline, None);
            }
            _ => {}
        }
        false
    }

    fn commit(&mut self, content: Content) {
        self.newest += 1;
        if content == Content::Harmful {
            self.harmful.push(self.newest);
        }
    }

    /// Returns false if the agent has crashed.
    fn pull(&mut self, fault: Option<Fault>) -> bool {
        self.received = Some(self.assignment());
        self.run_agent(AgentRequest::default(), fault)
    }

    fn run_agent(&mut self, request: AgentRequest, mut fault: Option<Fault>) -> bool {
        let Some(assignment) = self.received.clone() else { return false };
        let request =
            AgentRequest { has_mail_server: true, can_restart: self.can_restart, ..request };
        let files = CheckedOut(self.checked_out);
        let mut run =
            AgentRun::start(&mut self.memory, &files, "default", assignment, request).unwrap();
        for _ in 0..MAX_ACTIONS {
            let before = self.memory.clone();
            let action = run.next(&mut self.memory, &CheckedOut(self.checked_out));
            let Some(result) = self.perform(action, &mut fault) else {
                return matches!(action, AgentAction::Done(_));
            };
            run.finish(&mut self.memory, &before, &CheckedOut(self.checked_out), action, result);
        }
        panic!("the update does not end: {self:?}");
    }

    /// Returns `None` if the run ends with this action.
    fn perform(&mut self, action: AgentAction, fault: &mut Option<Fault>) -> Option<ActionResult> {
        let is_dead = self.can_restart && !self.is_healthy();
        let (revision, is_trial, may_restart) = match action {
            AgentAction::Done(_) => return None,
            AgentAction::CheckHealth if self.is_healthy() => return Some(ActionResult::Succeeded),
            AgentAction::CheckHealth => return Some(ActionResult::Failed),
            AgentAction::Reload { .. } if is_dead => return Some(ActionResult::Failed),
            AgentAction::Restart if !is_dead => return Some(ActionResult::Blocked),
            AgentAction::Reload { .. } | AgentAction::Restart => {
                self.loaded = self.checked_out;
                return Some(ActionResult::Succeeded);
            }
            AgentAction::TryWithoutEdits | AgentAction::Force(_) => {
                return Some(ActionResult::Blocked);
            }
            AgentAction::Install { release, is_trial, may_restart } => {
                (release.own.as_bytes()[0], is_trial, may_restart)
            }
            AgentAction::Adopt { is_trial, may_restart } => {
                (self.checked_out, is_trial, may_restart)
            }
        };
        if is_trial {
            self.memory.may_have_restarted |= may_restart && self.can_restart;
            return self.run_trial(revision, fault.take());
        }
        self.checked_out = revision;
        Some(ActionResult::Installed { needs_reload: true })
    }

    /// Returns `None` if the agent crashes.
    fn run_trial(&mut self, revision: u8, fault: Option<Fault>) -> Option<ActionResult> {
        if fault == Some(Fault::CrashBeforeReload) {
            return None;
        }
        let previous = std::mem::replace(&mut self.loaded, revision);
        match fault {
            None if self.is_healthy() => {
                self.checked_out = revision;
                self.baking = (previous != revision).then_some(revision);
                Some(ActionResult::Installed { needs_reload: false })
            }
            None | Some(Fault::Transient) => Some(ActionResult::Failed),
            Some(Fault::CrashAtEnd) if self.is_healthy() => {
                self.checked_out = revision;
                None
            }
            Some(_) => None,
        }
    }
}

/// Searches breadth first, so that the first sequence that fails is a shortest one.
fn explore(start: Site) {
    let mut seen = HashSet::new();
    let mut failures = Vec::new();
    let with_restarts = Site { can_restart: true, ..start.clone() };
    let mut queue = VecDeque::from([(start, Vec::new()), (with_restarts, Vec::new())]);
    while let Some((before, events)) = queue.pop_front() {
        for event in EVENTS {
            let mut site = before.clone();
            let has_pulled = site.apply(event);
            let events = [events.as_slice(), &[event]].concat();
            let is_stuck = event == Event::Pull(None) && site.lacks_stable_release();
            if has_pulled && !site.is_healthy() || is_stuck {
                let Site { loaded, can_restart, .. } = site;
                failures.push(format!(
                    "{events:?} ends on revision {loaded} (can_restart: {can_restart})"
                ));
            } else if events.len() < MAX_EVENTS && seen.insert(format!("{site:?}")) {
                queue.push_back((site, events));
            }
        }
    }
    let count = failures.len();
    failures.truncate(10);
    assert!(count == 0, "{count} sequences fail, such as:\n{}", failures.join("\n"));
}

#[test]
fn node_leaves_harmful_files_with_waves() {
    explore(Site::new(true, 1));
}

#[test]
fn node_leaves_harmful_files_without_waves() {
    explore(Site::new(false, 1));
}

#[test]
fn node_that_starts_on_a_candidate_leaves_harmful_files() {
    explore(Site::new(true, 2));
}

#[test]
fn node_that_joined_before_a_majority_has_confirmed_leaves_harmful_files() {
    explore(Site::new(false, 2));
}
