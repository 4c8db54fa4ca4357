//! Performs the effects of a command in the repositories. Only [`ecconfigd_state::apply`] decides the outcome. A local
//! failure is retried until it succeeds, except that a server without other members may give up.
//!
//! A *joint commit* changes several repositories in one entry. An entry is *replayed* if it was in the log when the
//! server started, so the repositories may already have its changes, and those of later entries.

use std::io;
use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::repair;
use ecconfigd_repository::{Applied, Error, Head, InlinePack, Quarantine, SnapshotHold};
use ecconfigd_state::{
    AuditAppend, Effect, Operation, Outcome, RefTransaction, Rejection, State, SubclusterChange,
};
use openraft::EntryPayload;
use tokio::task;
use tokio::time::{Instant, sleep};

use super::machine::{ApplyObstacle, StateMachine};
use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::RaftEntry;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Delays between checks of a repository to which an entry cannot be applied.
const CHECK_BACKOFF: Backoff = Backoff::new(RETRY_INTERVAL, Duration::from_secs(32));

/// The context in which an effect is performed.
#[derive(Clone, Copy)]
struct Attempt {
    /// Identifies the request that may be waiting on this member.
    nonce: u64,
    /// This entry and later ones may have been applied before the server restarted.
    is_replay: bool,
    /// Whether a failure may abort the command and be returned to the client: no other member exists, and nothing has
    /// been written yet.
    may_abort: bool,
    /// Whether the client can get the response before the state is published.
    may_respond_early: bool,
}

/// How one try at performing an effect has ended.
enum WorkOutcome<T> {
    Done(T),
    /// The command is given up, with this result.
    Abandoned(CommandResult),
    /// The work must be retried.
    Failed {
        cause: String,
        is_disk_unwritable: bool,
    },
}

impl StateMachine {
    /// Applies the entry at this index to `state`, a copy of the current state. The current state remains in effect in
    /// the meantime, so a repair resets a repository to the state before this entry.
    pub(super) async fn apply_entry(
        &self,
        state: &mut State,
        index: u64,
        proposal: &Proposal,
        is_replay: bool,
    ) -> CommandResult {
        let (next, outcome, effects) =
            ecconfigd_state::apply(state, index, proposal.time, &proposal.request);
        let mut attempt = Attempt {
            nonce: proposal.request.id.nonce,
            is_replay,
            may_abort: !is_replay && self.is_only_member(),
            // The client's next request must be authorized under the new rules, and find the record of its proposal.
            may_respond_early: proposal.request.command.subcluster_changes().len() == 1
                && proposal.request.command.transitions().is_empty()
                && next.rules_generation() == state.rules_generation(),
        };
        match outcome {
            Outcome::Applied => {}
            Outcome::AlreadyApplied => return self.result_of_duplicate(proposal).await,
            Outcome::Rejected(rejection) => {
                // The state stores the rejection, so that a retry gets the same outcome.
                *state = next;
                return CommandResult::Rejected(rejection);
            }
        }

        // Fetch all packs before any repository changes, so that a joint commit does not wait while half applied. The
        // first change is skipped, because `retry` fetches its pack before anything is written.
        for change in proposal.request.command.subcluster_changes().iter().skip(1) {
            self.fetch_pack(proposal, change).await;
        }
        let _hold = self.hold_snapshots_if_joint(&effects);

        let mut applied = Vec::new();
        let mut abandoned = None;
        for effect in effects {
            if let Effect::RemoveRepository(_) = effect {
                // Record the deletion first, or a grant for the subcluster would briefly apply to directories with
                // its name.
                self.store.set_deleted(&next);
            }
            match self.perform_effect(effect, proposal, attempt).await {
                Ok(done) => applied.extend(done),
                Err(result) if attempt.may_abort => return result,
                // This repository is missing or beyond repair, but the others may already have the change.
                Err(result) => abandoned = Some(result),
            }
            // Giving up after the first effect would leave half of the command in place.
            attempt.may_abort = false;
        }

        // A command that has reached only some of its repositories must not be reported as rejected.
        let result = match abandoned {
            None => CommandResult::Applied(applied),
            Some(result) if applied.is_empty() => result,
            Some(_) => CommandResult::Failed,
        };
        // The entry may have been acknowledged, so later ones build on it even if a lost repository never gets it. A
        // joint commit would otherwise be stale, and with it every later commit to the intact repository.
        *state = next;
        result
    }

    /// If several repositories change, readers keep their earlier snapshots until the hold is dropped. They would
    /// otherwise see half of a joint commit.
    fn hold_snapshots_if_joint(&self, effects: &[Effect]) -> Option<SnapshotHold<'_>> {
        let mut changed = Vec::new();
        for effect in effects {
            if let Effect::ChangeRepository(change) = effect {
                changed.push(change.subcluster.as_str());
            }
        }
        (changed.len() > 1).then(|| SnapshotHold::new(&self.store, changed))
    }

    /// Looks up the revisions that an earlier entry for this request has created.
    async fn result_of_duplicate(&self, proposal: &Proposal) -> CommandResult {
        let store = self.store.clone();
        let changes = proposal.request.command.subcluster_changes().to_vec();
        let heads =
            move || changes.iter().map(|change| result_from_history(&store, change)).collect();
        CommandResult::Applied(task::spawn_blocking(heads).await.unwrap_or_default())
    }

    /// Performs one effect, retrying local failures. Returns `Some` only for an effect that changes a repository. If
    /// the server gives up on the command, the error is the result to report for it.
    async fn perform_effect(
        &self,
        effect: Effect,
        proposal: &Proposal,
        attempt: Attempt,
    ) -> Result<Option<Applied>, CommandResult> {
        match effect {
            Effect::ChangeRepository(change) => {
                let own = change.clone();
                let inline = proposal.inline_pack(&change).cloned();
                let work =
                    move |this: &Self| this.change_repository(&own, inline.as_ref(), attempt);
                self.retry(proposal, Some(&change), attempt, work).await.map(Some)
            }
            Effect::RemoveRepository(name) => {
                let work = move |this: &Self| this.store.remove(&name);
                self.retry(proposal, None, attempt, work).await.map(|()| None)
            }
            Effect::AppendAudit(AuditAppend { file, offset, text }) => {
                let work = move |this: &Self| {
                    // A revocation must get its record even if the disk is full.
                    let write = || this.audit.write(&file, offset, text.as_bytes());
                    Ok(this.state.with_reserve(write)?)
                };
                self.retry(proposal, None, attempt, work).await.map(|()| None)
            }
            Effect::RecordFormat(format) => {
                // After a crash before this write, the entry itself keeps an older version out (`log::newer`).
                let work = move |this: &Self| Ok(this.record_format(format)?);
                self.retry(proposal, None, attempt, work).await.map(|()| None)
            }
            Effect::ReportDropped(notification) => {
                tracing::error!(
                    "dropped the notification to {} about event {}: too many notifications are \
                     pending",
                    notification.receiver,
                    notification.event.id
                );
                Ok(None)
            }
        }
    }

    /// Runs blocking work until it succeeds, because a member that skipped a committed entry would differ from the
    /// others. If the work applies a `change`, its pack is fetched and its repository repaired between attempts. The
    /// error is the result of an abandoned command.
    async fn retry<T: Send + 'static>(
        &self,
        proposal: &Proposal,
        change: Option<&SubclusterChange>,
        attempt: Attempt,
        work: impl FnOnce(&Self) -> Result<T, Error> + Clone + Send + 'static,
    ) -> Result<T, CommandResult> {
        let mut is_logged = false;
        let mut repairs = RepairSchedule::default();
        let result = loop {
            if let Some(change) = change
                && !self.fetch_pack(proposal, change).await
            {
                let damage = Error::Corrupt("the pack of a change is missing".into());
                self.skip_repository(&change.subcluster, &damage);
                break Err(CommandResult::Failed);
            }
            let (mut cause, is_disk_unwritable) = match self.try_once(attempt, work.clone()).await {
                WorkOutcome::Done(done) => break Ok(done),
                WorkOutcome::Abandoned(result) => break Err(result),
                WorkOutcome::Failed { cause, is_disk_unwritable } => (cause, is_disk_unwritable),
            };
            self.state.set_stuck(true);

            // A repair cannot fix a full or read-only disk. It would also undo what readers have seen, because after a
            // restart the references may be ahead of the state.
            if let Some(change) = change
                && !is_disk_unwritable
                && repairs.start_if_due()
            {
                match self.repair_pack_and_repository(change).await {
                    // The first repair may well have fixed it, so retry before logging an error.
                    Ok(()) if repairs.is_first() => continue,
                    Ok(()) => {}
                    Err(damage) if self.is_only_member() && !damage.is_disk_unwritable() => {
                        self.skip_repository(&change.subcluster, &damage);
                        break Err(CommandResult::Failed);
                    }
                    Err(error) => cause = format!("{cause}; {}", text_with_cause(&error)),
                }
            }

            if !std::mem::replace(&mut is_logged, true) {
                tracing::error!(
                    "cannot apply a committed change on this host, which blocks all later changes; \
                     retrying: {cause}",
                );
            }
            self.obstacles.send_replace(Some(ApplyObstacle::Local(cause)));
            self.wait_before_retry(&mut repairs).await;
        };
        self.state.set_stuck(false);
        result
    }

    /// Runs `work` on a blocking thread, and decides whether a failure abandons the command or must be retried.
    async fn try_once<T: Send + 'static>(
        &self,
        attempt: Attempt,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> WorkOutcome<T> {
        let this = self.clone();
        let error = match task::spawn_blocking(move || work(&this)).await {
            Ok(Ok(done)) => return WorkOutcome::Done(done),
            Ok(Err(error)) => error,
            Err(panicked) => {
                return WorkOutcome::Failed {
                    cause: panicked.to_string(),
                    is_disk_unwritable: false,
                };
            }
        };

        // A recovery gives up a missing repository, which must not block the other subclusters.
        if let Error::NoSubcluster(name) = &error
            && self.is_recovering
        {
            let rejection = Rejection::NoSubcluster(name.clone());
            return WorkOutcome::Abandoned(CommandResult::Rejected(rejection));
        }
        if attempt.may_abort {
            // `CommandResult::Failed` has no cause, so the waiting request receives it directly.
            self.pending.resolve(attempt.nonce, Err(error.into()));
            return WorkOutcome::Abandoned(CommandResult::Failed);
        }
        let is_disk_unwritable = error.is_disk_unwritable();
        WorkOutcome::Failed { cause: text_with_cause(&error), is_disk_unwritable }
    }

    /// Deletes the change's pack if it is damaged, so that the next attempt fetches it, and repairs the repository.
    async fn repair_pack_and_repository(&self, change: &SubclusterChange) -> Result<(), Error> {
        // Without other members, the pack could not be fetched again.
        if !self.is_only_member() {
            self.discard_damaged_pack(change).await;
        }
        self.repair(&change.subcluster).await?;
        // The repair covers only the references before this entry, and no pack supplies the new values.
        if change.pack().is_none() {
            self.fetch_from_history(change).await;
        }
        Ok(())
    }

    async fn wait_before_retry(&self, repairs: &mut RepairSchedule) {
        tokio::select! {
            () = sleep(RETRY_INTERVAL) => {}
            // An administrator has reloaded the server, usually after fixing the cause, so a repair is due at once.
            () = self.state.retry_now.notified() => *repairs = RepairSchedule::default(),
        }
    }

    /// Lets the state advance without a repository that an administrator must put back, so that it does not block the
    /// other subclusters. The repair then adds the skipped changes from the log.
    fn skip_repository(&self, name: &str, damage: &Error) {
        // The name is valid, because the state has it.
        let _ = repair::take_offline(&self.store, name);
        self.obstacles.send_replace(Some(ApplyObstacle::Local(text_with_cause(damage))));
    }

    /// Whether this server is the only member, so that no other can supply missing data.
    pub(crate) fn is_only_member(&self) -> bool {
        self.peers.others(&self.state.members()).next().is_none()
    }

    /// Applies a change to its repository. Fails only for local reasons. Blocks.
    fn change_repository(
        &self,
        change: &SubclusterChange,
        inline: Option<&InlinePack>,
        Attempt { nonce, is_replay, may_abort, may_respond_early }: Attempt,
    ) -> Result<Applied, Error> {
        let name = &change.subcluster;
        if is_replay && let Operation::Move(transaction) = &change.change {
            self.prepare_replay(name, transaction)?;
        }

        let quarantine = self.local_pack(change, inline)?;
        let quarantine = quarantine.as_ref();
        let mut applied = self.store.apply(change, quarantine);
        // A stop must be stored even if the disk is full.
        while matches!((&applied, &change.change), (Err(Error::DiskFull), Operation::SetRollout(_)))
            && self.state.database.release_reserve()
        {
            applied = self.store.apply(change, quarantine);
        }
        let applied = match applied {
            // This server stopped after applying the change but before recording that it had.
            Err(Error::Stale { .. }) if self.is_in_history(change)? => {
                result_from_history(&self.store, change)
            }
            Err(Error::Stale { name: reference }) => {
                if !is_replay {
                    log_manual_change(name, &reference);
                }
                self.reset_refs(name)?;
                self.store.apply(change, quarantine)?
            }
            // The state has no such subcluster: the directory is from a later entry, or was added manually.
            Err(Error::Exists(_)) if !may_abort => self.recreate(change, quarantine)?,
            applied => applied?,
        };
        if may_respond_early {
            self.pending.resolve(nonce, Ok(CommandResult::Applied(vec![applied])));
        }
        Ok(applied)
    }

    /// The pack of a change, from its entry or from the inbox. Blocks.
    pub(crate) fn local_pack(
        &self,
        change: &SubclusterChange,
        inline: Option<&InlinePack>,
    ) -> Result<Option<Quarantine>, Error> {
        Ok(match (change.pack(), inline) {
            (Some(pack), Some(inline)) => Some(Quarantine::from_inline(inline, pack)?),
            (Some(pack), None) => self.inbox.find(pack),
            (None, _) => None,
        })
    }

    /// Prepares a repository for a transaction that it may have received before the restart. Blocks.
    fn prepare_replay(&self, name: &str, transaction: &RefTransaction) -> Result<(), Error> {
        // The repository may have the overrides of a later entry, so reset them to those that this one had.
        self.store.set_overrides(name, &self.state.current().overrides_of(name))?;

        self.store.prepare_replay(name, &transaction.updates)
    }

    /// Replays the creation of a subcluster whose repository already exists. If the repository was damaged before the
    /// creation was checkpointed, it is replaced.
    fn recreate(
        &self,
        change: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let updates = change.updates().iter();
        let refs: Vec<_> = updates.map(|update| (update.name.clone(), update.new)).collect();
        let overrides = change.transaction().map(RefTransaction::initial_overrides);
        let overrides = overrides.unwrap_or_default();
        match repair::restore(&self.store, &change.subcluster, &refs, &overrides) {
            Err(Error::Unreadable { .. }) => {
                self.store.remove(&change.subcluster)?;
                self.store.apply(change, quarantine)
            }
            restored => restored.map(|()| result_from_history(&self.store, change)),
        }
    }

    /// Whether the history already contains the new values of a change.
    fn is_in_history(&self, change: &SubclusterChange) -> Result<bool, Error> {
        let Operation::Move(transaction) = &change.change else { return Ok(false) };
        self.store.get(&change.subcluster)?.has_applied(&transaction.updates)
    }

    /// The index of the last unapplied entry that commits to several repositories and has reached at least one of them;
    /// 0 if there is none. Such an entry is committed, so it will be replayed. Blocks.
    pub(crate) fn last_interrupted_joint_commit(&self) -> io::Result<u64> {
        let is_interrupted = |entry: &RaftEntry| {
            let EntryPayload::Normal(proposal) = &entry.payload else { return false };
            let changes = proposal.request.command.subcluster_changes();
            changes.len() > 1
                && changes.iter().any(|change| self.is_in_history(change).unwrap_or(false))
        };
        let last = self.state.unapplied_entries()?.into_iter().rfind(is_interrupted);
        Ok(last.map_or(0, |entry| entry.log_id.index))
    }

    /// Whether readers of a subcluster see anything other than the replicated state.
    pub(crate) fn differs_from_log(&self, name: &str) -> bool {
        let Ok(subcluster) = self.store.get(name) else { return true };
        let snapshot = subcluster.snapshot();
        let state = self.state.current();
        let visible = snapshot.refs().iter().map(|value| (value.name.clone(), value.target));
        snapshot.overrides != state.overrides_of(name)
            || state.refs_of(name) != Some(visible.collect())
    }

    /// Resets the references of a subcluster to the replicated state. Blocks.
    fn reset_refs(&self, name: &str) -> Result<(), Error> {
        let refs = self.refs_of(name);
        // In an old copy, the commits would look unknown only because their descendants are missing.
        if let Some(missing) = repair::find_missing_history(&self.store, name, &refs)? {
            return Err(Error::Corrupt(missing));
        }
        self.set_aside_unknown_commits(name, &refs)?;
        repair::restore(&self.store, name, &refs, &self.state.current().overrides_of(name))
    }
}

/// Schedules checks for damage while an entry cannot be applied: immediately, then with backoff, because a check
/// reads the entire repository.
#[derive(Default)]
struct RepairSchedule {
    count: u32,
    next: Option<Instant>,
}

impl RepairSchedule {
    /// Returns whether a check is due, and if so schedules the next one.
    fn start_if_due(&mut self) -> bool {
        let now = Instant::now();
        if self.next.is_some_and(|next| now < next) {
            return false;
        }
        self.next = Some(now + CHECK_BACKOFF.delay(self.count));
        self.count += 1;
        true
    }

    fn is_first(&self) -> bool {
        self.count == 1
    }
}

/// Formats an error with its direct cause.
pub(crate) fn text_with_cause(error: &Error) -> String {
    let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
    format!("{error}{}", cause.unwrap_or_default())
}

pub(crate) fn log_manual_change(name: &str, references: &str) {
    tracing::error!(
        subcluster = name,
        "repository of subcluster {name} was changed or replaced outside ecconfigd; resetting \
         {references} as the replication log has them; make changes only with eccfg or `git push`",
    );
}

/// The result of a change that was already applied. Blocks.
fn result_from_history(store: &ConfigStore, change: &SubclusterChange) -> Applied {
    let head = change.transaction().and_then(RefTransaction::boot).and_then(|update| {
        let revision = store.get(&change.subcluster).ok()?.revision_of(update.new)?;
        Some(Head { commit: update.new, revision })
    });
    Applied { head, ..Applied::default() }
}
