//! Commits a change: first its pack goes to a quorum, then its entry goes to the leader. `submit` sends a change to
//! the leader, `append` runs on the leader, and `forward` sends a change to the member that its subcluster is pinned
//! to.
//!
//! An administrator can *pin* a subcluster to one member, its master, which alone may then submit commits to it.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_api::{AuditAction, Impairment};
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_changes::{ImportedHistory, may_change_rules, prepare};
use ecconfigd_momentum::{GLOBAL, is_same_node};
use ecconfigd_repository::{Applied, InlinePack, Quarantine};
use ecconfigd_state::{
    AuditEvent, Authority, Command, LogRequest, Operation, RequestId, SubclusterChange, describe,
};
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::rt::WatchReceiver;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::entry::{CommandResult, Proposal, Submission};
use crate::member::{Member, MembershipEntry};
use crate::membership::{clocks, eviction, format};
use crate::raft::MemberInfo;
use crate::transport::{FORWARD, LinkPurpose, PROPOSE, PeerError, Propose, Proposed};
use crate::{Error, health};

/// After this timeout, the request fails with an unknown outcome.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for a leader to be elected.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Added to the timeout of a forwarded commit, to leave the other member time to respond after its own.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long to wait for a committed change to be applied locally. The change is acknowledged even if this expires.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The ID for a request that this member has just received.
pub(crate) fn new_request_id(local: &Member) -> io::Result<RequestId> {
    let after = local.applied_index();
    Ok(RequestId { after, nonce: getrandom::u64().map_err(io::Error::other)? })
}

/// Builds the log entry for a command, with its request ID and audit events, but without packs.
pub(crate) fn new_proposal(
    local: &Member,
    submission: Submission,
    command: Command,
) -> io::Result<Proposal> {
    let Submission { authority, intent, id, .. } = submission;
    let id = match id {
        Some(id) => id,
        None => new_request_id(local)?,
    };
    let events = describe(&local.machine.state.current(), &command, intent);
    Ok(Proposal::new(LogRequest { id, authority, events, command }))
}

/// Logs the events of a successful request, on the member that submitted it.
fn log_events(Authority { who, from, .. }: &Authority, events: &[AuditEvent]) {
    // A line for each file that a node saves would flood the journal.
    for event in events.iter().filter(|event| event.sender.is_none()) {
        // Clients choose parts of the text, and a line feed would let them forge a log line.
        let text = format!("{who} {} from {from}", event.what).replace(char::is_control, " ");
        tracing::info!(account = who, client = from, "{text}");
    }
}

/// Proposes changes to subclusters as one command. Each quarantine holds the pack of its change. Blocks.
pub(crate) fn propose(
    local: &Member,
    submission: Submission,
    changes: &[(&SubclusterChange, Option<&Quarantine>)],
) -> Result<Vec<Applied>, Error> {
    let command = change_command(local, &submission, changes);
    // Reject the change now if the disk is full. Once it is appended, its write can only be retried. A stop may use the
    // reserve: the next one takes a commit or a retry, which cannot.
    if !local.machine.state.current().stops_rollout(&command) {
        local.machine.state.reserve_space()?;
    }
    let mut proposal = new_proposal(local, submission.clone(), command)?;
    let quarantines = changes.iter().filter_map(|(_, quarantine)| *quarantine);
    let large_packs = attach_packs(local, &mut proposal, quarantines)?;

    let committed = async {
        format::require(local, &proposal.request.command).await?;
        // The packs go first. A committed entry whose pack is lost with this member would block all later entries.
        for pack in large_packs {
            send_pack_to_quorum(local, pack).await?;
        }
        match pinned_elsewhere(local, &proposal.request.command) {
            Some(master) => forward(local, proposal, &master).await,
            None => submit_and_wait(local, proposal).await,
        }
    };
    let result = local.block_on(committed);

    // Only the caller's own events are logged here. It logs the changes to references and overrides itself.
    if result.is_ok() {
        log_events(&submission.authority, &submission.intent);
    }
    result
}

/// The command for these changes. It names this member, and says whether the changes may affect the rules. Blocks.
fn change_command(
    local: &Member,
    submission: &Submission,
    changes: &[(&SubclusterChange, Option<&Quarantine>)],
) -> Command {
    let store = &local.machine.store;
    Command::ChangeSubclusters {
        changes: changes.iter().map(|(change, _)| (*change).clone()).collect(),
        member: local.name.clone(),
        changes_rules: changes
            .iter()
            .any(|(change, quarantine)| may_change_rules(store, change, *quarantine)),
        options: submission.options.clone(),
        transitions: submission.transitions.clone(),
    }
}

/// Puts small packs into the proposal, and large ones into the inbox. Returns the names of the large ones. Blocks.
fn attach_packs<'a>(
    local: &Member,
    proposal: &mut Proposal,
    quarantines: impl Iterator<Item = &'a Quarantine>,
) -> Result<Vec<&'a str>, Error> {
    let mut large = Vec::new();
    for quarantine in quarantines {
        let Some(name) = quarantine.pack() else { continue };
        if let Some(pack) = InlinePack::of(quarantine)? {
            proposal.packs.insert(name.to_owned(), pack);
        } else {
            local.machine.inbox.store(quarantine)?;
            large.push(name);
        }
    }
    Ok(large)
}

/// The other member that a subcluster in a command is pinned to, if any.
fn pinned_elsewhere(local: &Member, command: &Command) -> Option<MemberInfo> {
    for change in command.subcluster_changes() {
        // A pin restricts only commits, so that any member can still remove it.
        if matches!(change.change, Operation::Move(_))
            && let Some(master) = pinned_member(local, &change.subcluster)
            && master.key != local.key
        {
            return Some(master);
        }
    }
    None
}

fn pinned_member(local: &Member, subcluster: &str) -> Option<MemberInfo> {
    let snapshot = local.machine.store.get(subcluster).ok()?.snapshot();
    let master = snapshot.overrides.master.as_ref()?;
    local.member_infos().find(|member| is_same_node(&member.name, master))
}

/// Forwards a commit to the only member that may submit it.
async fn forward(
    local: &Member,
    proposal: Proposal,
    master: &MemberInfo,
) -> Result<Vec<Applied>, Error> {
    let request =
        serde_json::to_vec(&Propose { proposal: proposal.clone() }).map_err(io::Error::other)?;
    let link = local.machine.peers.link(master, LinkPurpose::Control);
    let response = link.call(FORWARD, request, COMMIT_TIMEOUT + REQUEST_TIMEOUT).await;
    let Ok(response) = response.inspect_err(log_failure) else {
        // The master may have committed the change, and only its response may be lost. Submitting the same request ID
        // from here settles that: the log returns the earlier outcome, or else rejects the request permanently.
        return submit_and_wait(local, proposal).await.map_err(|error| match error {
            Error::Unreplicated(_) => no_quorum(local, SendState::MaybeSent),
            other => other,
        });
    };
    let (result, index): (CommandResult, u64) =
        serde_json::from_slice(&response).map_err(io::Error::other)?;
    wait_applied_within(local, index, APPLY_TIMEOUT).await;
    result.into_result()
}

/// Submits a forwarded proposal under this member's name.
pub(crate) async fn submit_forwarded(
    local: &Member,
    mut proposal: Proposal,
) -> Result<(CommandResult, u64), Error> {
    if let Command::ChangeSubclusters { member, .. } = &mut proposal.request.command {
        member.clone_from(&local.name);
    }
    commit(local, proposal).await
}

/// Submits a command that has no packs. Returns when it has been applied on this member.
pub(crate) async fn submit(
    local: &Member,
    submission: Submission,
    command: Command,
) -> Result<(), Error> {
    format::require(local, &command).await?;
    let proposal = new_proposal(local, submission, command)?;
    let authority = proposal.request.authority.clone();
    let events = proposal.request.events.clone();
    submit_and_wait(local, proposal).await?;
    log_events(&authority, &events);
    Ok(())
}

/// Returns as soon as readers on this member see the change.
async fn submit_and_wait(local: &Member, proposal: Proposal) -> Result<Vec<Applied>, Error> {
    // Register first, because the entry may be applied here before the leader responds.
    let pending = local.machine.pending.register(proposal.request.id.nonce);
    let committed = async { commit(local, proposal).await.map(|(result, _index)| result) };
    pending.outcome(committed).await?.into_result()
}

/// Sends an entry to the leader. Returns its result and index once it is committed and applied on this member.
async fn commit(local: &Member, proposal: Proposal) -> Result<(CommandResult, u64), Error> {
    tracing::trace!("submitting a request by {}", proposal.request.authority.who);
    if local.has_diverged() {
        return Err(no_quorum(local, SendState::NotSent));
    }
    let _pending = METRICS.pending_proposal();
    let mut send_state = SendState::NotSent;
    // Every attempt has the same request ID, so the command takes effect at most once.
    let attempts = async {
        loop {
            if local.leader().is_some() {
                send_state = SendState::MaybeSent;
            }
            match submit_once(local, &proposal).await {
                Some(committed) => return committed,
                None => sleep(RETRY_INTERVAL).await,
            }
        }
    };
    let committed = tokio::select! {
        committed = timeout(COMMIT_TIMEOUT, attempts) => committed.ok(),
        () = leader_timeout(local) => None,
    };
    let Some((outcome, index)) = committed else {
        METRICS.proposals_failed.inc();
        return Err(no_quorum(local, send_state));
    };

    // Otherwise the client's next read from this member could miss its own change.
    wait_applied_within(local, index, APPLY_TIMEOUT).await;
    Ok((outcome, index))
}

/// Returns when the cluster has had no leader for longer than an election takes, so that the client can fail over.
async fn leader_timeout(local: &Member) {
    let mut since = Instant::now();
    while since.elapsed() < LEADER_TIMEOUT {
        sleep(RETRY_INTERVAL).await;
        if health::has_leader(local) {
            since = Instant::now();
        }
    }
}

/// Sends an entry to the current leader, which may be this member, and returns the entry's result and index. After
/// `None`, the entry may or may not be in the log.
async fn submit_once(local: &Member, proposal: &Proposal) -> Option<(CommandResult, u64)> {
    let (leader_id, leader) = local.leader()?;
    let response = if leader_id == local.id {
        append(local, proposal.clone()).await.ok()?
    } else {
        let request = serde_json::to_vec(&Propose { proposal: proposal.clone() }).ok()?;
        let response =
            call_leader(local, leader_id, &leader, PROPOSE, request, COMMIT_TIMEOUT).await?;
        serde_json::from_slice(&response).ok()?
    };
    match response {
        Proposed::Committed { outcome, index } => Some((outcome, index)),
        Proposed::NotLeader(_) => None,
    }
}

/// Appends a change to the log, if this member is the leader. Returns when the entry is committed and applied.
pub(crate) async fn append(local: &Member, mut proposal: Proposal) -> Result<Proposed, Error> {
    let unreplicated = |error: &dyn Display| Error::Unreplicated(error.to_string().into());

    local.machine.committed.wait_for_backlog(local.applied_index()).await;
    let _membership_guard = tokio::select! {
        biased;
        prepared = eviction::prepare(local, &proposal.request.command) => {
            prepared.map_err(|reason| unreplicated(&reason))?
        }
        () = deposed(local) => return Ok(Proposed::NotLeader(None)),
    };
    // A leader that cannot read the clocks of a majority could not commit the entry either.
    let Some(time) = clocks::time_for_entry(local).await else {
        return Ok(Proposed::NotLeader(None));
    };
    proposal.time = time;

    let (responder, appended) = ProgressResponder::complete_only();
    local
        .raft
        .client_write_ff(proposal, Some(responder))
        .await
        .map_err(|error| unreplicated(&error))?;

    let applied = tokio::select! {
        biased;
        applied = appended => applied.map_err(|error| unreplicated(&error))?,
        // The change is proposed again to the next leader, which returns the outcome.
        () = deposed(local) => return Ok(Proposed::NotLeader(None)),
    };
    match applied {
        Ok(applied) => {
            Ok(Proposed::Committed { outcome: applied.data, index: applied.log_id.index })
        }
        Err(ClientWriteError::ForwardToLeader(to)) => Ok(Proposed::NotLeader(to.leader_id)),
        Err(error) => Err(unreplicated(&error)),
    }
}

/// Returns when this member no longer leads. It may then never apply the entries that it has appended.
async fn deposed(local: &Member) {
    loop {
        sleep(RETRY_INTERVAL).await;
        if !local.is_leader() {
            return;
        }
    }
}

/// Sends a request to the leader, and stops waiting if another member becomes the leader. A connection to an
/// unresponsive host would time out much later.
pub(crate) async fn call_leader(
    local: &Member,
    leader_id: u64,
    leader: &MemberInfo,
    path: &str,
    request: Vec<u8>,
    limit: Duration,
) -> Option<Bytes> {
    let mut metrics = local.raft.metrics();
    let is_other = |current: Option<u64>| current.is_some_and(|current| current != leader_id);
    let link = local.machine.peers.link(leader, LinkPurpose::Control);
    let path = path.to_owned();
    // The response is read even if the caller has given up, because repeatedly canceling requests would close the
    // connection (`max_local_error_reset_streams` in h2).
    let response = tokio::spawn(async move { link.call(&path, request, limit).await });
    tokio::select! {
        response = response => response.ok()?.inspect_err(|error| tracing::debug!("{error}")).ok(),
        _ = metrics.wait_until(|latest| is_other(latest.current_leader)) => None,
    }
}

/// Waits until this member has applied the log up to `index`. Returns false on timeout.
pub(crate) async fn wait_applied_within(local: &Member, index: u64, limit: Duration) -> bool {
    timeout(limit, wait_applied_to(local, index)).await.unwrap_or(false)
}

/// Waits until this member has applied the log up to `index`. Returns false if the log is closed.
pub(crate) async fn wait_applied_to(local: &Member, index: u64) -> bool {
    let mut metrics = local.raft.metrics();
    let reached =
        metrics.wait_until(|latest| latest.last_applied.map_or(0, |id| id.index) >= index);
    reached.await.is_ok()
}

/// Sends the pack to the other members. Returns when a quorum has it on disk.
async fn send_pack_to_quorum(local: &Member, pack: &str) -> Result<(), Error> {
    let members = local.members();
    let voters = members.values().filter(|member| member.is_voter).count();
    let mut storing = JoinSet::new();
    for MembershipEntry { info: member, is_voter } in members.into_values() {
        let peers = local.machine.peers.clone();
        let inbox = local.machine.inbox.clone();
        let pack = pack.to_owned();
        let is_own = member.key == local.key;
        storing.spawn(async move {
            let stored = if is_own {
                peers.sync_own_inbox(inbox).await
            } else {
                peers.send_pack(&member, &inbox, &pack).await
            };
            (is_voter, stored)
        });
    }

    // Learners get the pack too, but only a majority of the voters overlaps with every later quorum.
    let mut voters_with_pack = 0;
    while 2 * voters_with_pack <= voters {
        match storing.join_next().await {
            None => return Err(no_quorum(local, SendState::NotSent)),
            Some(Ok((is_voter, Ok(())))) => voters_with_pack += usize::from(is_voter),
            Some(Ok((_, Err(error)))) => log_failure(&error),
            Some(Err(_)) => {}
        }
    }
    // The remaining transfers continue in the background.
    storing.detach_all();
    Ok(())
}

fn log_failure(error: &PeerError) {
    tracing::debug!("cannot send a change to a member: {error}");
}

/// Whether a change may have reached a leader, which could still commit it.
#[derive(Clone, Copy)]
pub(crate) enum SendState {
    NotSent,
    MaybeSent,
}

/// The error for a change that no quorum has confirmed. Scripts match the words "may or may not".
pub(crate) fn no_quorum(local: &Member, send_state: SendState) -> Error {
    let outcome = match send_state {
        SendState::NotSent => "nothing was changed",
        SendState::MaybeSent => {
            "the change may or may not have been committed; check before you retry"
        }
    };
    let error = match send_state {
        SendState::NotSent => Error::Unreplicated,
        SendState::MaybeSent => Error::OutcomeUnknown,
    };
    // The other members may well have a quorum.
    if let Some(
        impairment @ (Impairment::DiskFull
        | Impairment::Stuck
        | Impairment::CutOff
        | Impairment::Diverged),
    ) = local.impairment()
    {
        return error(format!("this server is impaired, so {outcome}\n{impairment}").into());
    }
    error(
        format!(
            "no quorum: cannot reach a majority of the cluster's servers, so {outcome}; mail is \
             not affected; to see which are down, run `ecconfigd members` on a server; if they cannot \
             return, run `ecconfigd recover` there"
        )
        .into(),
    )
}

/// Commits a history from Subversion as one entry. Blocks.
pub(crate) fn import(
    local: &Member,
    mut submission: Submission,
    history: ImportedHistory,
) -> Result<(), Error> {
    // Read the generation before the rules, so that the entry is rejected if they change in between.
    let state = local.machine.state.current();
    submission.authority.rules = Some(state.rules_generation());
    if let Some(rejection) = history.rejection(&local.machine.store)? {
        return Err(Error::RejectedImport(rejection.to_message()));
    }
    let store = &local.machine.store;
    let author = history.author.clone();
    let is_global = history.subcluster == GLOBAL;
    let (mut change, mut quarantine) = prepare::import(store, history)?;
    // A node that has those samples would refuse the other history.
    if !is_global
        && state.node_keys.valid().next().is_none()
        && let Some((emptied, objects)) = prepare::without_sample_global(store, author)?
    {
        propose(local, Submission::by_server(), &[(&emptied, Some(&objects))])?;
        let _ = local.block_on(local.catch_up());
        submission.authority.rules = Some(local.machine.state.current().rules_generation());
    }
    if matches!(change.change, Operation::Move(_)) {
        let subcluster = local.machine.store.get(&change.subcluster)?;
        let spool_dir = local.layout.spool();
        let completed = prepare::make_replicable(
            &state,
            &subcluster,
            &mut change.change,
            Some(&quarantine),
            &spool_dir,
        )?;
        quarantine = completed.unwrap_or(quarantine);
    }
    let what = format!("imported {} from Subversion", change.subcluster);
    submission.intent.push(AuditEvent::in_subcluster(AuditAction::Push, &change.subcluster, what));
    propose(local, submission, &[(&change, Some(&quarantine))])?;
    // The next command reads the repository on disk, which is written after the acknowledgment. The import is
    // committed even if this fails.
    let _ = local.block_on(local.catch_up());
    Ok(())
}
