//! Handles a log that may be missing entries that this server has acknowledged.
//!
//! A log file other than the original is a copy, perhaps a restored backup. It may be missing acknowledged entries and
//! votes, and could help other members commit conflicting entries. Until the server knows that its log is complete, it
//! neither votes nor starts elections, and it follows a leader only if enough other voters confirm that they know of
//! no later leader.
//!
//! The same applies to a damaged log (`log::open`), except that the server still knows its vote and its last entry.
//!
//! A reverted disk is not recognizable as a copy. If a majority has gone back that way, the members with newer disks
//! have entries that the cluster has since replaced. They give up their logs, and rejoin.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ecconfigd_base::{events, files};
use openraft::raft::VoteRequest;
use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use super::health::divergence;
use super::health::divergence::Divergence;
use super::log::{Database, FileIdentity, LOST, last_log_id, metadata_row};
use super::member::Member;
use super::raft::{LogId, MemberInfo, Types, Vote};
use super::transport::{LOG_POSITION, LinkPurpose, LogPosition};

/// The metadata key under which the database stores the identity of its own file.
const FILE_IDENTITY: &str = "place";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the leader's read index to be applied before requesting it again.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// Tracks whether this server's log may be missing entries.
pub(super) struct StaleLog {
    database: Arc<Database>,
    is_suspect: AtomicBool,
    /// Whether the log file is a copy of the original.
    is_copy: bool,
    /// The last entry that the log has lost.
    lost: Option<LogId>,
    /// The vote of the leader that may be followed while the log is suspect.
    followed: Mutex<Option<Vote>>,
}

impl StaleLog {
    /// Determines whether the log is a copy or has lost entries. A new log records the identity of its file here, so
    /// that a later start can recognize a copy. Blocks.
    pub(super) fn check(database: Arc<Database>) -> io::Result<Self> {
        let actual = FileIdentity::of(database.path())?;
        let is_copy = match database.get::<FileIdentity>(FILE_IDENTITY)? {
            Some(written) => written != actual,
            None => {
                database.put(&[metadata_row(FILE_IDENTITY, &actual)?]);
                false
            }
        };
        let lost = database.get::<Option<LogId>>(LOST)?.flatten();
        let is_suspect = AtomicBool::new(is_copy || lost.is_some());
        Ok(Self { database, is_suspect, is_copy, lost, followed: Mutex::default() })
    }

    /// Whether the log may be missing entries.
    pub(super) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Relaxed)
    }

    /// Whether the log is known to be missing entries.
    pub(super) fn has_lost_entries(&self) -> bool {
        self.lost.is_some()
    }

    /// Whether a log that ends with `last` contains every entry that this log has lost.
    fn is_covered_by(&self, last: Option<LogId>) -> bool {
        !self.is_copy && self.lost.is_some() && self.lost <= last
    }

    /// Records that the log is complete. Blocks.
    pub(super) fn mark_complete(&self) -> io::Result<()> {
        let actual = FileIdentity::of(self.database.path())?;
        self.database
            .put(&[metadata_row(FILE_IDENTITY, &actual)?, metadata_row(LOST, &None::<LogId>)?]);
        self.is_suspect.store(false, Ordering::Relaxed);
        Ok(())
    }
}

/// If the log may be missing entries, waits until it is complete, and then lets this server vote and start elections.
pub(super) async fn verify_log_loop(local: Arc<Member>) {
    if !local.stale_log.is_suspect() {
        return;
    }
    if local.stale_log.is_copy {
        tracing::warn!(
            "replication log {} is a copy and may be out of date; this server will not vote until \
             the other members confirm that it is complete",
            local.stale_log.database.path().display(),
        );
    }
    while !is_complete(&local).await {
        sleep(CHECK_INTERVAL).await;
    }
    let this = local.clone();
    match task::spawn_blocking(move || this.stale_log.mark_complete()).await {
        Ok(Ok(())) => tracing::info!("replication log is complete; this server can vote again"),
        Ok(Err(error)) => {
            tracing::error!("cannot record that the replication log is complete: {error}")
        }
        Err(_) => {}
    }
    local.raft.runtime_config().elect(true);
}

/// Stops the server once a majority has another history. openraft cannot take back what it has applied, so the next
/// start sets the log aside ([`crate::restore_membership`]).
pub(super) async fn give_way_loop(local: Arc<Member>) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if divergence(&local) != Divergence::Outvoted {
            continue;
        }
        let this = local.clone();
        // After `eccfg join`, the directory is no longer that of this log.
        let mark = move || {
            !this.membership.log_directory.is_replaced()
                && files::replace_private(&this.layout.outvoted(), "").is_ok()
        };
        if task::spawn_blocking(mark).await.unwrap_or(false) {
            break;
        }
    }
    tracing::error!(
        message_id = events::HISTORY_DIFFERS,
        "this server has changes that a majority of the members has lost and replaced, probably \
         because their disks were reverted; at its next start, it saves its log and its own commits \
         in {}, and copies the data of the majority",
        local.layout.set_aside().display(),
    );
    local.stale_log.database.fail("its history differs from that of the majority".into());
}

/// Whether this server may vote for a candidate, which must have every entry that may be missing here.
pub(super) async fn may_vote(local: &Member, request: &VoteRequest<Types>) -> bool {
    if !local.stale_log.is_suspect() || local.stale_log.is_covered_by(request.last_log_id) {
        return true;
    }
    // Any other voter may be the only one that still has a missing entry, so all of them must respond.
    let newest = newest_voter_log(local).await;
    newest.is_some_and(|newest| newest <= request.last_log_id)
}

/// Whether this server may follow a leader. A vote missing from the log may have elected a later leader, so this
/// queries enough voters to overlap with any quorum that included this server.
pub(super) async fn may_follow(local: &Member, vote: &Vote) -> bool {
    // A server whose log was damaged still knows its vote.
    if !local.stale_log.is_suspect() || !local.stale_log.is_copy {
        return true;
    }
    if local.stale_log.followed.lock().as_ref() == Some(vote) {
        return true;
    }

    let positions = voter_positions(local).await;
    // For example, 2 of 2 other voters must confirm, or 3 of 4.
    let other_voters = positions.len();
    let needed = (other_voters.div_ceil(2) + 1).min(other_voters);
    let confirming = positions.iter().flatten().filter(|position| position.vote <= *vote);
    if confirming.count() < needed {
        return false;
    }
    *local.stale_log.followed.lock() = Some(*vote);
    true
}

/// Whether the log now has every entry that this server may have acknowledged.
async fn is_complete(local: &Member) -> bool {
    // A damaged log knows where it has ended. A copy does not, and must compare itself with the others.
    if local.stale_log.lost.is_some() && !local.stale_log.is_copy {
        let own = own_position(local).await;
        return own.is_ok_and(|own| local.stale_log.is_covered_by(own.last));
    }
    has_caught_up_with_leader(local).await || has_newest_log(local).await
}

async fn has_caught_up_with_leader(local: &Member) -> bool {
    match local.read_index().await {
        // This member's own read index would prove nothing about its log.
        Some(index) if !local.is_leader() => {
            crate::proposal::submit::wait_applied_within(local, index, CATCH_UP_TIMEOUT).await
        }
        _ => false,
    }
}

async fn has_newest_log(local: &Member) -> bool {
    let newest = newest_voter_log(local).await;
    let Ok(own) = own_position(local).await else { return false };
    newest.is_some_and(|newest| newest <= own.last)
}

/// The last entry of the most recent log among all voters, if all of them respond. It is `Some(None)` if all logs are
/// empty.
async fn newest_voter_log(local: &Member) -> Option<Option<LogId>> {
    let mut newest = own_position(local).await.ok()?.last;
    for position in voter_positions(local).await {
        newest = newest.max(position?.last);
    }
    Some(newest)
}

/// The log positions of the other voters; `None` for each that does not respond.
async fn voter_positions(local: &Member) -> Vec<Option<LogPosition>> {
    let mut positions = Vec::new();
    for member in possible_voters(local) {
        let link = local.machine.peers.link(&member, LinkPurpose::Control);
        let response = link.call(LOG_POSITION, Vec::new(), REQUEST_TIMEOUT).await.ok();
        positions.push(response.and_then(|response| serde_json::from_slice(&response).ok()));
    }
    positions
}

/// The other voters or, if the log is lost, all members that this server was introduced to.
fn possible_voters(local: &Member) -> Vec<MemberInfo> {
    let members = local.members();
    if members.is_empty() {
        let known = local.machine.state.members();
        return local.machine.peers.others(&known).cloned().collect();
    }
    let voters = members.into_iter().filter(|(id, member)| member.is_voter && *id != local.id);
    voters.map(|(_, member)| member.info).collect()
}

pub(super) async fn own_position(local: &Member) -> io::Result<LogPosition> {
    let database = local.stale_log.database.clone();
    let last = task::spawn_blocking(move || last_log_id(&database)).await??;
    Ok(LogPosition { last, vote: local.raft.metrics().borrow_watched().vote })
}
