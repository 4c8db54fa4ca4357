//! The way of a change into the log: first its pack to a majority, then its entry to the leader. Three
//! verbs: `submit` takes a change to the leader, `append` is what the leader does, and `forward` takes it
//! to the member that alone may submit it.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_git::protocol::UNKNOWN_OUTCOME;
use ecconfigd_momentum::is_same_node;
use ecconfigd_repository::{
    self as repository, Applied, Error, InlinePack, Quarantine, SubclusterChange,
};
use openraft::error::ClientWriteError;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::entry::{Outcome, Proposal, Refusal, StateChange};
use crate::member::Member;
use crate::raft::MemberInfo;
use crate::transport::{FORWARD, Forward, LinkPurpose, PROPOSE, PeerError, Propose, Proposed};

/// Time limit for the commit of a change. After it, whoever waits is told that the outcome is unknown.
const COMMIT_TIME: Duration = Duration::from_secs(20);
/// Time limit for the election of a leader.
const LEADERLESS_TIME: Duration = Duration::from_secs(5);
/// Time limit for the answer of one member.
const ASK_TIME: Duration = Duration::from_secs(5);
/// Time between two attempts while there is no leader.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// Time limit for applying a committed change on this member. After it, the change is acknowledged all
/// the same.
const APPLY_TIME: Duration = Duration::from_secs(10);

impl Member {
    /// Proposes a change of a subcluster. Blocks.
    pub(crate) fn propose(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        self.machine.state.reserve_space()?;
        let small = quarantine.map(InlinePack::of).transpose()?.flatten();
        let large = quarantine.filter(|_| small.is_none());
        large.map_or(Ok(()), |quarantine| self.machine.inbox.store(quarantine))?;
        let committed = async {
            if let Some(pack) = large.and_then(Quarantine::pack) {
                self.send_pack(pack).await?;
            }
            match self.submit_through_master(Forward { entry: entry.clone(), small }).await? {
                Outcome::Applied(applied) => Ok(applied),
                Outcome::Refused(refusal) => Err(refusal.into()),
                Outcome::Done => Ok(Applied::default()),
            }
        };
        self.runtime.block_on(self.until_stopped(committed))
    }

    /// A subcluster whose master an administrator has named takes commits through that member.
    async fn submit_through_master(&self, change: Forward) -> Result<Outcome, Error> {
        let entry = &change.entry;
        let master = self.machine.store.get(&entry.subcluster).ok();
        let master = master.and_then(|there| there.snapshot().overrides.master.clone());
        let (repository::Operation::Move(_), Some(master)) = (&entry.change, master) else {
            return self.submit_pending(change).await;
        };
        let members = self.members();
        let member = members.into_values().find(|(member, _)| is_same_node(&member.name, &master));
        match member.filter(|(member, _)| member.key != self.key) {
            Some((member, _)) => self.forward(change, member).await,
            None => self.submit_pending(change).await,
        }
    }

    /// Forwards a change to the only member that may submit it.
    async fn forward(&self, change: Forward, master: MemberInfo) -> Result<Outcome, Error> {
        let request = serde_json::to_vec(&change).map_err(io::Error::other)?;
        let link = self.machine.peers.link(&master, LinkPurpose::Control);
        let answer = link.ask(FORWARD, request, COMMIT_TIME + ASK_TIME).await;
        let Ok(answer) = answer.inspect_err(log_failure) else {
            let (subcluster, to) = (change.entry.subcluster, master.name);
            return Ok(Outcome::Refused(Refusal::Pinned { subcluster, to }));
        };
        let (outcome, index): (Outcome, u64) =
            serde_json::from_slice(&answer).map_err(io::Error::other)?;
        self.applied(index, APPLY_TIME).await;
        Ok(outcome)
    }

    /// Submits a change of a subcluster, and returns as soon as readers on this member see it.
    async fn submit_pending(&self, change: Forward) -> Result<Outcome, Error> {
        let mut pending = self.machine.pending.register()?;
        let submitted = self.submit(change.into_change(&self.name, pending.ticket));
        tokio::select! {
            biased;
            outcome = pending.outcome() => outcome,
            submitted = submitted => submitted.map(|(outcome, _)| outcome),
        }
    }

    /// Submits a change to the leader. Returns its outcome and the index of its entry when it is
    /// committed and applied on this member.
    pub(crate) async fn submit(&self, change: StateChange) -> Result<(Outcome, u64), Error> {
        let proposal = Proposal::new(change);
        let _pending = METRICS.pending_proposal();
        let mut is_sent = false;
        let committed = async {
            loop {
                is_sent |= self.leader().is_some();
                match self.submit_once(&proposal).await {
                    Some(committed) => return committed,
                    None => sleep(RETRY_INTERVAL).await,
                }
            }
        };
        let committed = tokio::select! {
            committed = timeout(COMMIT_TIME, committed) => committed.ok(),
            () = self.cut_off() => None,
        };
        let (outcome, index) = committed.ok_or_else(|| {
            METRICS.proposals_failed.inc();
            no_majority(is_sent)
        })?;
        self.applied(index, APPLY_TIME).await;
        Ok((outcome, index))
    }

    /// Returns when there has been no leader for longer than an election takes: whoever waits is told what is
    /// the case, and may ask another member.
    async fn cut_off(&self) {
        let mut since = Instant::now();
        while since.elapsed() < LEADERLESS_TIME {
            sleep(RETRY_INTERVAL).await;
            if !self.has_no_leader() {
                since = Instant::now();
            }
        }
    }

    async fn submit_once(&self, proposal: &Proposal) -> Option<(Outcome, u64)> {
        let answer = match self.leader()? {
            (id, _) if id == self.id => self.append(proposal.clone()).await.ok()?,
            leader => {
                let request = serde_json::to_vec(&Propose { proposal: proposal.clone() }).ok()?;
                let answer = self.ask_leader(&leader, PROPOSE, request, COMMIT_TIME).await?;
                serde_json::from_slice(&answer).ok()?
            }
        };
        match answer {
            Proposed::Decided { outcome, index } => Some((outcome, index)),
            Proposed::NotLeader(_) => None,
        }
    }

    /// Appends a change to the log, if this member leads. Returns when the entry is committed and applied.
    pub(crate) async fn append(&self, proposal: Proposal) -> Result<Proposed, Error> {
        let closed = |error: &dyn Display| Error::Unreplicated(error.to_string());
        let applied = self.machine.state.now().applied.map_or(0, |id| id.index);
        self.machine.committed.wait_for_backlog(applied).await;
        let gate = self.leadership.append_gate.read().await;
        let appended = self.raft.client_write_ff(proposal).await.map_err(|e| closed(&e))?;
        drop(gate);
        // openraft warns of every answer that nobody takes.
        let appended = tokio::spawn(appended);
        let applied = tokio::select! {
            biased;
            applied = appended => applied.map_err(|e| closed(&e))?.map_err(|e| closed(&e))?,
            // The next leader returns the outcome when the change is proposed there.
            () = self.leadership.cannot_apply_and_follows(&self.machine.state) => return Ok(Proposed::NotLeader(None)),
        };
        match applied {
            Ok(applied) => {
                Ok(Proposed::Decided { outcome: applied.data, index: applied.log_id.index })
            }
            Err(ClientWriteError::ForwardToLeader(to)) => Ok(Proposed::NotLeader(to.leader_id)),
            Err(error) => Err(closed(&error)),
        }
    }

    /// Sends a request to the leader and waits for as long as no other member leads: a connection to a
    /// host that has fallen silent ends much later.
    pub(crate) async fn ask_leader(
        &self,
        (id, leader): &(u64, MemberInfo),
        path: &str,
        request: Vec<u8>,
        limit: Duration,
    ) -> Option<Bytes> {
        let mut metrics = self.raft.metrics();
        let is_other = |current: Option<u64>| current.is_some_and(|current| current != *id);
        let (link, path) = (self.machine.peers.link(leader, LinkPurpose::Control), path.to_owned());
        // The answer is read even if nobody waits for it any more: cancelling one request after the other
        // would end the connection (`max_local_error_reset_streams` in h2).
        let answer = tokio::spawn(async move { link.ask(&path, request, limit).await });
        tokio::select! {
            answer = answer => answer.ok()?.inspect_err(|e| tracing::debug!("{e}")).ok(),
            _ = metrics.wait_for(|now| is_other(now.current_leader)) => None,
        }
    }

    /// Returns when this member has applied the log up to `index`, or false after the time limit.
    pub(crate) async fn applied(&self, index: u64, limit: Duration) -> bool {
        timeout(limit, self.wait_applied_to(index)).await.unwrap_or(false)
    }

    /// Returns when this member has applied the log up to `index`; false if the log has been closed.
    pub(crate) async fn wait_applied_to(&self, index: u64) -> bool {
        let mut metrics = self.raft.metrics();
        let come = metrics.wait_for(|now| now.last_applied.map_or(0, |id| id.index) >= index);
        come.await.is_ok()
    }

    /// Sends the pack to the other members. Returns when a majority of the voters has it on disk.
    async fn send_pack(&self, pack: &str) -> Result<(), Error> {
        let members = self.members();
        let voters = members.values().filter(|(_, votes)| *votes).count();
        let mut storing = JoinSet::new();
        for (member, votes) in members.into_values() {
            let (peers, inbox) = (self.machine.peers.clone(), self.machine.inbox.clone());
            let (pack, is_own) = (pack.to_owned(), member.key == self.key);
            storing.spawn(async move {
                let stored = match is_own {
                    true => peers.sync_own_inbox(inbox).await,
                    false => peers.send_pack(&member, &inbox, &pack).await,
                };
                (votes, stored)
            });
        }
        let mut have = 0;
        while 2 * have <= voters {
            match storing.join_next().await {
                None => return Err(no_majority(false)),
                Some(Ok((votes, Ok(())))) => have += votes as usize,
                Some(Ok((_, Err(error)))) => log_failure(&error),
                Some(Err(_)) => {}
            }
        }
        // The others get it too, but nobody waits for them.
        storing.detach_all();
        Ok(())
    }
}

fn log_failure(error: &PeerError) {
    tracing::debug!("objects of a change could not be sent: {error}");
}

/// The error if no majority has answered. `is_sent` says whether the change may have reached another member.
fn no_majority(is_sent: bool) -> Error {
    let outcome = match is_sent {
        true => format!("can be changed; {UNKNOWN_OUTCOME}: look before you try again"),
        false => "was changed; try again when they are back".to_owned(),
    };
    Error::Unreplicated(format!(
        "fewer than half of the cluster's servers can be reached, so nothing {outcome} (ecconfigd members, \
         on a server, tells which are away)"
    ))
}
