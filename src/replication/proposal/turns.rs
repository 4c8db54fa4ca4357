//! Members take turns when commits to one live branch come through several of them.
//!
//! The leader learns first of each new revision, so its next commit would always be first too. But every member sees in
//! the log whose commit came too late, and lets that member go next. This is a courtesy that needs no message: whether a
//! commit is accepted is decided by the log alone.

use std::time::{Duration, Instant};

use ecconfigd_state::{Command, Operation, Rejection};
use parking_lot::{Condvar, Mutex};

use super::entry::CommandResult;

/// How long a member keeps its place, and how long another one waits at the most. Plain git does not try again.
const TURN_TIME: Duration = Duration::from_millis(500);

/// The members whose last commit came too late, in the order in which that happened.
#[derive(Default)]
pub(crate) struct MemberTurns {
    queue: Mutex<Vec<WaitingMember>>,
    advanced: Condvar,
}

struct WaitingMember {
    subcluster: String,
    name: String,
    until: Instant,
}

impl MemberTurns {
    /// Notes the result of a command.
    pub(crate) fn note(&self, command: &Command, result: &CommandResult) {
        let Command::ChangeSubclusters { changes, member } = command else { return };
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
        queue.retain(|it| it.until > now);
        // One that comes too late again keeps its place for no longer, or it could hold up the others for ever.
        if !queue.iter().any(|it| it.subcluster == subcluster && it.name == name) {
            let (subcluster, name) = (subcluster.to_owned(), name.to_owned());
            queue.push(WaitingMember { subcluster, name, until: now + TURN_TIME });
        }
    }

    fn dequeue(&self, subcluster: &str, name: &str) {
        self.queue.lock().retain(|it| it.subcluster != subcluster || it.name != name);
        self.advanced.notify_all();
    }

    /// Returns when no other member is ahead of the one with this name. Blocks.
    pub(crate) fn wait(&self, subcluster: &str, name: &str) {
        let (mut queue, deadline) = (self.queue.lock(), Instant::now() + TURN_TIME);
        while let Some(until) = other_ahead(&queue, subcluster, name, Instant::now())
            && let Some(time) = until.min(deadline).checked_duration_since(Instant::now())
        {
            self.advanced.wait_for(&mut queue, time);
        }
    }
}

/// Until when it is the turn of another member, if it is.
fn other_ahead(
    queue: &[WaitingMember],
    subcluster: &str,
    name: &str,
    now: Instant,
) -> Option<Instant> {
    let first = queue.iter().find(|it| it.subcluster == subcluster && it.until > now)?;
    (first.name != name).then_some(first.until)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_came_too_late_go_next_in_their_order() {
        let (turns, now) = (MemberTurns::default(), Instant::now());
        let waits = |subcluster| {
            ["a", "b", "c"]
                .map(|name| other_ahead(&turns.queue.lock(), subcluster, name, now).is_some())
        };
        ["b", "c", "b"].iter().for_each(|name| turns.enqueue("one", name));
        assert_eq!(waits("one"), [true, false, true]);
        assert_eq!(waits("other"), [false; 3]);
        turns.dequeue("one", "b");
        assert_eq!(waits("one"), [true, true, false]);
        turns.dequeue("one", "c");
        assert_eq!(waits("one"), [false; 3]);
    }

    #[test]
    fn a_member_that_does_not_try_again_loses_its_place() {
        let (turns, begun) = (MemberTurns::default(), Instant::now());
        turns.enqueue("one", "b");
        turns.wait("one", "a");
        assert!(begun.elapsed() >= TURN_TIME);
        assert_eq!(other_ahead(&turns.queue.lock(), "one", "a", Instant::now()), None);
    }
}
