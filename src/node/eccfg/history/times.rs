//! The time of a revision is when the server accepted it. Its commit only says when it was written.

use std::collections::HashMap;

use ecconfigd_api::AcceptedCommits;
use ecconfigd_base::message::Message;
use ecconfigd_client::{self as client, Remote, SubclusterHead, percent_encode};
use ecconfigd_worktree::{Checkout, WorkingCopy};
use git2::{Commit, Oid, Time};

use crate::connection::best_effort::try_accepted_changes;
use crate::session::Session;

/// When revisions were accepted, in Unix seconds.
#[derive(Default)]
pub struct RevisionTimes(HashMap<Oid, i64>);

impl RevisionTimes {
    /// `commits` are those of the revisions, newest first.
    pub fn new(commits: &[Oid], accepted: &[AcceptedCommits]) -> Self {
        let changes: HashMap<Oid, &AcceptedCommits> =
            accepted.iter().map(|change| (change.commit.into(), change)).collect();
        let mut times = HashMap::new();
        for (position, last) in commits.iter().enumerate() {
            if let Some(change) = changes.get(last) {
                let revisions = commits[position..].iter().take(change.revisions as usize);
                times.extend(revisions.map(|commit| (*commit, change.time)));
            }
        }
        Self(times)
    }

    /// The time in the committer's time zone. A revision without a record has the time of its commit.
    pub fn of(&self, commit: &Commit<'_>) -> Time {
        let written = commit.time();
        self.0.get(&commit.id()).map_or(written, |time| Time::new(*time, written.offset_minutes()))
    }
}

/// Requests when the changes of a subcluster were accepted, oldest first.
pub fn request_accepted(
    remote: &mut Remote,
    subcluster: &str,
) -> Result<Vec<AcceptedCommits>, client::Error> {
    let path = format!("/subclusters/{}?accepted=true", percent_encode(subcluster));
    let head: SubclusterHead = remote.get(&path)?;
    Ok(head.accepted)
}

/// When the changes of a checkout were accepted, for a command that also works without a server.
pub fn accepted_changes(
    session: &Session,
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    selects_by_time: bool,
) -> Vec<AcceptedCommits> {
    let subcluster = &checkout.subcluster;
    let accepted = try_accepted_changes(session, working_copy, subcluster);
    if accepted.is_none() && selects_by_time {
        session.output.warn(
            Message::new(format!("selecting revisions of {subcluster} by when they were written"))
                .note("no server has responded with the times at which they were accepted"),
        );
    }
    accepted.unwrap_or_default()
}
