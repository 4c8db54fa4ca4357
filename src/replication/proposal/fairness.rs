//! Fairness between members that commit to the same live branch.
//!
//! The leader learns of each new revision first, so its next commit would always win the race. Every member can see
//! from the log whose commit lost, and lets that member go next. This is advisory and needs no messages: only the log
//! decides whether a commit is accepted.

use std::time::{Duration, Instant};

use ecconfigd_state::{Command, Operation, Rejection};
use parking_lot::{Condvar, Mutex};

use super::entry::CommandResult;

/// How long a member keeps its place in the queue, and so the maximum wait for others. Plain git does not retry.
const MAX_WAIT: Duration = Duration::from_millis(500);

/// The members whose last commit lost a race, in the order in which they lost.
#[derive(Default)]
pub(crate) struct FairnessQueue {
    queue: Mutex<Vec<WaitingMember>>,
    advanced: Condvar,
}

struct WaitingMember {
    subcluster: String,
    name: String,
    until: Instant,
}

impl FairnessQueue {
    /// Updates the queue with the result of a command.
    pub(crate) fn note(&self, command: &Command, result: &CommandResult) {
        let Command::ChangeSubclusters { changes, member, .. } = command else { return };
        for change in changes {
            if matches!(&change.change, Operation::Move(moved) if moved.boot().is_some()) {
                match result {
                    CommandResult::Rejected(Rejection::StaleRef { .. }) => {
                        self.enqueue(&change.subcluster, member);
                    }
                    _ => self.dequeue(&change.subcluster, member),
                }
            }
        }
    }

    fn enqueue(&self, subcluster: &str, name: &str) {
        let (mut queue, now) = (self.queue.lock(), Instant::now());
        queue.retain(|member| member.until > now);
        // Losing again does not extend the deadline, or one member could block the others forever.
        if !queue.iter().any(|member| member.subcluster == subcluster && member.name == name) {
            let (subcluster, name) = (subcluster.to_owned(), name.to_owned());
            queue.push(WaitingMember { subcluster, name, until: now + MAX_WAIT });
        }
    }

    fn dequeue(&self, subcluster: &str, name: &str) {
        self.queue.lock().retain(|member| member.subcluster != subcluster || member.name != name);
        self.advanced.notify_all();
    }

    /// Blocks until no other member is ahead of `name`.
    pub(crate) fn wait(&self, subcluster: &str, name: &str) {
        let (mut queue, deadline) = (self.queue.lock(), Instant::now() + MAX_WAIT);
        while let Some(until) = other_ahead(&queue, subcluster, name, Instant::now())
            && let Some(time) = until.min(deadline).checked_duration_since(Instant::now())
        {
            self.advanced.wait_for(&mut queue, time);
        }
    }
}

/// The deadline of the member at the head of the queue, unless that member is `name`.
fn other_ahead(
    queue: &[WaitingMember],
    subcluster: &str,
    name: &str,
    now: Instant,
) -> Option<Instant> {
    let first =
        queue.iter().find(|member| member.subcluster == subcluster && member.until > now)?;
    (first.name != name).then_some(first.until)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_lost_a_race_go_next_in_order() {
        let (fairness, now) = (FairnessQueue::default(), Instant::now());
        let waits = |subcluster| {
            ["a", "b", "c"]
                .map(|name| other_ahead(&fairness.queue.lock(), subcluster, name, now).is_some())
        };
        ["b", "c", "b"].iter().for_each(|name| fairness.enqueue("one", name));
        assert_eq!(waits("one"), [true, false, true]);
        assert_eq!(waits("other"), [false; 3]);
        fairness.dequeue("one", "b");
        assert_eq!(waits("one"), [true, true, false]);
        fairness.dequeue("one", "c");
        assert_eq!(waits("one"), [false; 3]);
    }

    #[test]
    fn member_that_does_not_retry_leaves_the_queue() {
        let (fairness, started) = (FairnessQueue::default(), Instant::now());
        fairness.enqueue("one", "b");
        fairness.wait("one", "a");
        assert!(started.elapsed() >= MAX_WAIT);
        assert_eq!(other_ahead(&fairness.queue.lock(), "one", "a", Instant::now()), None);
    }
}
