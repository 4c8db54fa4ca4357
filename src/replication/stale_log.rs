//! A log that may lack entries which this server has acknowledged.
//!
//! A log that lies elsewhere than where it was written is a copy, and may be an old one: a backup that
//! was put back. It may lack acknowledged entries and votes, and with its help others could decide
//! something else instead. So until such a server knows that its log is complete, it does not vote, is
//! not elected, and follows a leader only when enough of the others know no later one.
//!
//! The same is true of a log that was damaged (`log::open`), except that this server still knows its
//! vote and the last entry that it had.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::Vote;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use super::log::{Database, FileIdentity, LOST, fact, last_log_id};
use super::member::Member;
use super::raft::{LogId, MemberInfo};
use super::transport::{LOG_POSITION, LinkPurpose, LogPosition};

/// The name under which the database has its own file's identity.
const FILE_IDENTITY: &str = "place";
/// Time between two checks whether the log is complete.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for another member's answer.
const ASK_TIME: Duration = Duration::from_secs(1);
/// Time limit for applying what the leader has, before the leader is asked again.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);

/// Whether this server's log may lack entries.
pub(super) struct StaleLog {
    database: Arc<Database>,
    is_suspect: AtomicBool,
    /// Whether the log lies elsewhere than where it was written.
    pub(super) is_copy: bool,
    /// The last entry that the log has lost.
    lost: Option<LogId>,
    /// The vote of the leader that may be followed meanwhile.
    followed: Mutex<Option<Vote<u64>>>,
}

impl StaleLog {
    /// Compares the log's file with the one that was written. Blocks.
    ///
    /// # Errors
    /// If the file or the database cannot be read.
    pub(super) fn check(database: Arc<Database>) -> io::Result<Self> {
        let here = FileIdentity::of(database.path())?;
        let is_copy = match database.get::<FileIdentity>(FILE_IDENTITY)? {
            Some(written) => written != here,
            None => {
                database.put(&[fact(FILE_IDENTITY, &here)?]);
                false
            }
        };
        let lost = database.get::<Option<LogId>>(LOST)?.flatten();
        let is_suspect = AtomicBool::new(is_copy || lost.is_some());
        Ok(Self { database, is_suspect, is_copy, lost, followed: Mutex::default() })
    }

    /// Whether the log may lack entries.
    pub(super) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Relaxed)
    }

    /// Whether a log that ends with `last` has all that this one has lost.
    fn is_covered_by(&self, last: Option<LogId>) -> bool {
        !self.is_copy && self.lost.is_some() && self.lost <= last
    }

    /// Notes that the log is complete. Blocks.
    fn clear(&self) -> io::Result<()> {
        let here = FileIdentity::of(self.database.path())?;
        self.database.put(&[fact(FILE_IDENTITY, &here)?, fact(LOST, &None::<LogId>)?]);
        self.is_suspect.store(false, Ordering::Relaxed);
        Ok(())
    }
}

/// Returns when this server's log is complete: a leader that others have elected has filled it, or no
/// voter has more entries.
pub(super) async fn verify_log_loop(local: Arc<Member>) {
    if !local.stale_log.is_suspect() {
        return;
    }
    if local.stale_log.is_copy {
        tracing::warn!(
            "the cluster's log in {} is a copy of the one that was written, and may be an old one: this server does not vote before it has heard from the others that it lacks nothing",
            local.stale_log.database.path().display(),
        );
    }
    while !is_complete(&local).await {
        sleep(CHECK_INTERVAL).await;
    }
    let this = local.clone();
    match task::spawn_blocking(move || this.stale_log.clear()).await {
        Ok(Ok(())) => tracing::info!("the cluster's log lacks nothing: this server votes"),
        Ok(Err(error)) => tracing::error!("the cluster's log cannot be looked at: {error}"),
        Err(_) => {}
    }
    local.leadership.log_is_complete();
}

/// Whether this server may vote for a candidate: not if that may lack entries which are missing here.
pub(super) async fn may_vote(local: &Member, request: &VoteRequest<u64>) -> bool {
    if !local.stale_log.is_suspect() || local.stale_log.is_covered_by(request.last_log_id) {
        return true;
    }
    let newest = newest_voter_log(local).await;
    newest.is_some_and(|newest| newest <= request.last_log_id)
}

/// Whether this server may follow a leader: not if it may have elected a later one with a vote that is
/// missing here. Any majority with this server in it has one of the voters that are asked.
pub(super) async fn may_follow(local: &Member, vote: &Vote<u64>) -> bool {
    let followed = || local.stale_log.followed.lock();
    // A server whose log was damaged still knows its vote.
    if !local.stale_log.is_suspect() || !local.stale_log.is_copy {
        return true;
    }
    if followed().as_ref() == Some(vote) {
        return true;
    }
    let positions = voter_positions(local).await;
    let needed = (positions.len().div_ceil(2) + 1).min(positions.len());
    let knows_no_later = |position: &&Option<LogPosition>| {
        position.as_ref().is_some_and(|position| position.vote <= *vote)
    };
    if positions.iter().filter(knows_no_later).count() < needed {
        return false;
    }
    *followed() = Some(*vote);
    true
}

async fn is_complete(local: &Member) -> bool {
    if local.stale_log.lost.is_some() && !local.stale_log.is_copy {
        let own = own_position(local).await;
        return own.is_ok_and(|own| local.stale_log.is_covered_by(own.last));
    }
    has_caught_up_with_leader(local).await || has_newest_of_voters(local).await
}

async fn has_caught_up_with_leader(local: &Member) -> bool {
    match local.read_index().await {
        Some(index) if !local.is_leader() => {
            crate::proposal::submit::applied(local, index, CATCH_UP_TIME).await
        }
        _ => false,
    }
}

async fn has_newest_of_voters(local: &Member) -> bool {
    let newest = newest_voter_log(local).await;
    let own = own_position(local).await.map(|own| own.last);
    newest.zip(own.ok()).is_some_and(|(newest, own)| newest <= own)
}

/// The last entry of the longest log of all voters, if all of them answer.
async fn newest_voter_log(local: &Member) -> Option<Option<LogId>> {
    let own = own_position(local).await.ok()?.last;
    let others: Option<Vec<LogPosition>> = voter_positions(local).await.into_iter().collect();
    others?.into_iter().map(|position| position.last).chain([own]).max()
}

/// The positions of the other voters; none for each that does not answer.
async fn voter_positions(local: &Member) -> Vec<Option<LogPosition>> {
    let mut positions = Vec::new();
    for member in possible_voters(local) {
        let link = local.machine.peers.link(&member, LinkPurpose::Control);
        let answer = link.ask(LOG_POSITION, Vec::new(), ASK_TIME).await.ok();
        positions.push(answer.and_then(|answer| serde_json::from_slice(&answer).ok()));
    }
    positions
}

/// The other voters, as far as this server knows: if its log is lost, all members that it was
/// introduced to.
fn possible_voters(local: &Member) -> Vec<MemberInfo> {
    let members = local.members();
    if members.is_empty() {
        let known = local.machine.state.members();
        return local.machine.peers.others(&known).cloned().collect();
    }
    let voters = members.into_iter().filter(|(id, (_, votes))| *votes && *id != local.id);
    voters.map(|(_, (member, _))| member).collect()
}

/// The position of this server's own log.
pub(super) async fn own_position(local: &Member) -> io::Result<LogPosition> {
    let database = local.stale_log.database.clone();
    let last = task::spawn_blocking(move || last_log_id(&database)).await??;
    Ok(LogPosition { last, vote: local.raft.metrics().borrow().vote })
}
