//! Repeated attempts to commit while others commit to the same branch.

use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_agent::jitter;
use ecconfigd_base::backoff::Backoff;
use git2::{Oid, Repository};

use crate::Error;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(2));
const DEADLINE: Duration = Duration::from_secs(60);

pub struct Retries {
    /// The subclusters to name in the error.
    target: String,
    backoff: Backoff,
    /// Starts with the first lost race, so that prompts before it do not count.
    deadline: Option<Instant>,
}

impl Retries {
    pub fn new(target: String) -> Self {
        Self { target, backoff: BACKOFF, deadline: None }
    }

    /// Sleeps after a lost race. The delay is random, or all who lost would collide again.
    ///
    /// # Errors
    /// [`Error::Refused`] after the deadline.
    pub fn back_off(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if now >= *self.deadline.get_or_insert(now + DEADLINE) {
            let message = format!(
                "commit aborted after {} seconds: {} keeps receiving concurrent commits",
                DEADLINE.as_secs(),
                self.target
            );
            return Err(Error::refused(message, ["try again"]));
        }
        thread::sleep(jitter::up_to(self.backoff.next_delay()));
        Ok(())
    }
}

/// The one of the `sent` commits that is in the history of `newest`. A push looks stale although it was applied if its
/// response was lost and somebody else has committed since.
pub fn find_applied(
    repository: &Repository,
    newest: Oid,
    sent: &[Oid],
) -> Result<Option<Oid>, Error> {
    for &commit in sent {
        if commit == newest || repository.graph_descendant_of(newest, commit)? {
            return Ok(Some(commit));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempt_whose_response_was_lost_is_found_below_later_commits() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let author = git2::Signature::now("admin", "admin@localhost").unwrap();
        let tree = repository.treebuilder(None).unwrap().write().unwrap();
        let tree = repository.find_tree(tree).unwrap();
        let add = |parent: Option<Oid>, message: &str| {
            let parent = parent.map(|id| repository.find_commit(id).unwrap());
            let parents = Vec::from_iter(&parent);
            repository.commit(None, &author, &author, message, &tree, &parents).unwrap()
        };
        let first = Some(add(None, "First"));
        let sent = [add(first, "Mine"), add(first, "Mine, through a member that lags")];
        let find = |newest| find_applied(&repository, newest, &sent).unwrap();

        assert_eq!(find(add(first, "Theirs")), None);
        assert_eq!(find(sent[0]), Some(sent[0]));
        assert_eq!(find(add(Some(sent[0]), "Theirs")), Some(sent[0]));
    }

    #[test]
    fn retries_end_at_the_deadline() {
        let mut retries = Retries::new("default".to_owned());
        retries.back_off().unwrap();
        retries.deadline = Some(Instant::now());
        assert!(matches!(retries.back_off(), Err(Error::Refused(_))));
    }
}
