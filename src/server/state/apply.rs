//! Applies requests to the state.

use std::collections::BTreeSet;

use ecconfigd_git::refs::check_ref_names;
use ecconfigd_momentum::is_same_node;

use crate::admissions::admit_member;
use crate::audit::rate;
use crate::changes::record_commit;
use crate::credentials::changes::{self as credentials, release_subcluster_name};
use crate::credentials::{api_tokens, join_tokens, node_keys};
use crate::waiting::{adopt_branches, apply_transitions, split_joint_changes};
use crate::{
    AuditAppend, Authority, ClusterTime, Command, DeletedSubcluster, LogRequest, Notification,
    Operation, Origin, Outcome, Overrides, RefTransaction, Refs, Rejection, State,
    SubclusterChange,
};

/// A side effect that a member must perform after applying a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Apply this change to the subcluster's repository.
    ChangeRepository(SubclusterChange),
    /// Take this subcluster's repository out of service.
    RemoveRepository(String),
    /// Report that this notification was dropped undelivered, because the outbox is full.
    ReportDropped(Notification),
    /// Write these records to the audit log.
    AppendAudit(AuditAppend),
    /// Record this format in the state directory.
    RecordFormat(u32),
}

/// Applies the entry at this log index. `time` is the leader's when it appended the entry. Unless the outcome is
/// [`Outcome::Applied`], there are no effects, and nothing changes but the stored outcomes.
pub fn apply(
    state: &State,
    index: u64,
    time: ClusterTime,
    request: &LogRequest,
) -> (State, Outcome, Vec<Effect>) {
    // This comes before the authorization, because the first attempt may have ended the request's own credential.
    if let Some(first) = state.outcomes.get(request.id) {
        let outcome = match first {
            Ok(()) => Outcome::AlreadyApplied,
            Err(rejection) => Outcome::Rejected(rejection),
        };
        return (state.clone(), outcome, Vec::new());
    }
    let mut next = state.clone();
    match authorize_and_change(&mut next, index, time, request) {
        Ok(effects) => {
            next.outcomes.record(request.id, time.now, None);
            (next, Outcome::Applied, effects)
        }
        Err(rejection) => {
            // Discard the partial changes, but store the rejection, so that a delayed copy cannot succeed later.
            let mut next = state.clone();
            next.outcomes.record(request.id, time.now, Some(rejection.clone()));
            (next, Outcome::Rejected(rejection), Vec::new())
        }
    }
}

/// Like [`apply`], for a command that is not in any log.
pub fn apply_command(
    state: &State,
    index: u64,
    command: &Command,
) -> (State, Outcome, Vec<Effect>) {
    let mut next = state.clone();
    match change(&mut next, index, 0, &Authority::server(), command) {
        Ok(effects) => (next, Outcome::Applied, effects),
        Err(rejection) => (state.clone(), Outcome::Rejected(rejection), Vec::new()),
    }
}

/// Whether a command would change the state.
pub fn has_effect(state: &State, command: &Command) -> bool {
    let (mut next, _, _) = apply_command(state, 0, command);
    next.count_writes() != state.clone().count_writes()
}

/// A failure may leave the state partially modified.
fn authorize_and_change(
    state: &mut State,
    index: u64,
    time: ClusterTime,
    request: &LogRequest,
) -> Result<Vec<Effect>, Rejection> {
    request.authority.check(state, time.latest)?;
    let writes = state.count_writes();
    let mut effects = change(state, index, time.now, &request.authority, &request.command)?;
    let has_effect = state.count_writes() != writes || request.command == Command::RecordAudit;
    if has_effect && !request.events.is_empty() {
        rate::charge(state, request, time.now)?;
        effects.push(Effect::AppendAudit(state.audit.append(request, time.now)));
    }
    Ok(effects)
}

/// Applies a command in place. A failure may leave the state partially modified.
fn change(
    state: &mut State,
    index: u64,
    time: i64,
    sender: &Authority,
    command: &Command,
) -> Result<Vec<Effect>, Rejection> {
    match command {
        Command::ChangeSubclusters { changes, member, changes_rules, options, transitions } => {
            let mut names = BTreeSet::new();
            if let Some(second) = changes.iter().find(|change| !names.insert(&change.subcluster)) {
                return Err(Rejection::RepeatedSubcluster(second.subcluster.clone()));
            }
            for change in changes {
                change_subcluster(state, change, member, time)?;
            }
            let options = options.as_deref().cloned().unwrap_or_default();
            let waited = apply_transitions(state, changes, transitions, sender, time)?;
            record_commit(state, changes, sender, &options, waited, time);
            if *changes_rules {
                state.begin_rules_generation();
            }
            return Ok(changes.iter().cloned().map(Effect::ChangeRepository).collect());
        }
        Command::DeleteSubcluster { subcluster } => {
            retain_for_undeletion(state, subcluster, time);
            state.end_incarnation(subcluster);
            state.remove_subcluster(subcluster);
            return Ok(vec![Effect::RemoveRepository(subcluster.clone())]);
        }
        Command::ChangeAccount(change) => credentials::change_account(state, change, time)?,
        Command::ChangeNodeKeys(change) => node_keys::apply(state, change, sender, time)?,
        Command::ChangeJoinTokens(change) => join_tokens::apply(state, change, &sender.credential)?,
        Command::ChangeApiTokens(change) => {
            api_tokens::apply(state, change, &sender.credential, time)?
        }
        Command::ChangeSecretKeys(change) => crate::secret_keys::apply(state, change)?,
        Command::RecordAudit => {}
        Command::Expire { now, audit_days } => {
            remove_expired_subclusters(state, *now);
            credentials::remove_expired(state, *now);
            if let Some(days) = audit_days {
                state.audit.remove_expired(*now, *days);
            }
            state.advance_expiry(*now);
        }
        Command::ChangeNotifications(change) => {
            let dropped = state.outbox.apply(index, change.clone());
            return Ok(dropped.into_iter().map(Effect::ReportDropped).collect());
        }
        Command::RecordTraffic(series) if !state.has_subcluster(&series.subcluster) => {
            return Err(Rejection::NoSubcluster(series.subcluster.clone()));
        }
        Command::RecordTraffic(series) => state.traffic.record(series),
        Command::AdmitMember { name, key } => admit_member(state, name, key, &sender.credential)?,
        Command::RemoveMember { name } => state.admissions.admit(name.clone(), String::new()),
        Command::AnnounceMember { key, id } => state.admissions.announced(key, *id),
        Command::RaiseFormat { format } => {
            state.raise_format(*format);
            return Ok(vec![Effect::RecordFormat(state.format())]);
        }
    }
    Ok(Vec::new())
}

fn retain_for_undeletion(state: &mut State, name: &str, time: i64) {
    let Some(refs) = state.refs_of(name) else { return };
    // A clock that is behind must not shorten the retention.
    let when = time.max(state.expired_until());
    let deleted = DeletedSubcluster { when, refs, overrides: state.overrides_of(name) };
    state.deleted.insert(name.to_owned(), deleted);
}

impl State {
    /// Removes a subcluster. The pushers of its revisions are retained, because it may be undeleted.
    pub fn remove_subcluster(&mut self, name: &str) {
        split_joint_changes(self, name);
        self.set_subcluster(name, &Refs::new(), Overrides::default());
        self.subclusters.remove(name);
        self.traffic.truncate(name, 0);
    }

    /// Takes a subcluster as it is on disk, for the state that a new log begins with. `time` is in Unix seconds.
    pub fn adopt_repository(&mut self, name: &str, refs: &Refs, overrides: Overrides, time: i64) {
        // Root may have put a deleted repository back. Any other is a new subcluster.
        let is_other = |deleted: &DeletedSubcluster| deleted.refs != *refs;
        if !self.has_subcluster(name) && self.deleted.get(name).is_some_and(is_other) {
            release_subcluster_name(self, name, time);
        }
        self.set_subcluster(name, refs, overrides);
        adopt_branches(self, name, time);
    }
}

fn remove_expired_subclusters(state: &mut State, now: i64) {
    for (name, _) in state.deleted.clone().iter().filter(|(_, deleted)| deleted.has_expired(now)) {
        state.deleted.remove(name);
        // If the name is in use again, these belong to the new subcluster.
        if !state.has_subcluster(name) {
            state.pushers.remove_subcluster(name);
            state.forced.remove_subcluster(name);
            release_subcluster_name(state, name, now);
        }
    }
}

fn change_subcluster(
    state: &mut State,
    change: &SubclusterChange,
    member: &str,
    time: i64,
) -> Result<(), Rejection> {
    let name = &change.subcluster;
    let mut overrides = state.overrides_of(name);
    match &change.change {
        Operation::Create(transaction) => {
            claim_name(state, name, transaction, time)?;
            state.set_overrides(name, transaction.initial_overrides());
            apply_transaction(state, change, transaction)?;
            adopt_branches(state, name, time);
        }
        _ if !state.has_subcluster(name) => return Err(Rejection::NoSubcluster(name.clone())),
        // Its objects may be in the deleted repository only.
        Operation::Move(transaction) if transaction.incarnation != state.incarnation(name) => {
            return Err(Rejection::StaleSubcluster(name.clone()));
        }
        Operation::Move(transaction) => {
            check_commit(state, name, transaction, &overrides, member)?;
            if !has_new_values(state, name, transaction) {
                apply_transaction(state, change, transaction)?;
            }
        }
        // A step that was planned from an older state would undo the steps since then.
        Operation::SetRollout(next) if next.serial != overrides.rollout_serial() + 1 => {
            return Err(Rejection::StaleRollouts(name.clone()));
        }
        _ => {
            overrides.apply(change);
            state.set_overrides(name, overrides);
        }
    }
    Ok(())
}

/// Takes the name for a subcluster that is created. Only an undeletion inherits what was granted for that name, so it
/// must restore exactly what was deleted.
fn claim_name(
    state: &mut State,
    name: &str,
    creation: &RefTransaction,
    time: i64,
) -> Result<(), Rejection> {
    if state.has_subcluster(name) {
        return Err(Rejection::SubclusterExists(name.to_owned()));
    }
    if creation.origin != Some(Origin::Undeleted) {
        release_subcluster_name(state, name, time);
        return Ok(());
    }
    if !state.deleted.get(name).is_some_and(|deleted| deleted.is_restored_by(creation)) {
        return Err(Rejection::StaleDeletion(name.to_owned()));
    }
    state.deleted.remove(name);
    Ok(())
}

/// Sets the references, and records who has pushed or forced the new revisions.
fn apply_transaction(
    state: &mut State,
    change: &SubclusterChange,
    transaction: &RefTransaction,
) -> Result<(), Rejection> {
    let name = &change.subcluster;
    // No repository could store conflicting names, so the entry would block every member.
    let prefix = format!("{name}/");
    check_ref_names(&transaction.updates, |from| {
        state.refs.first_key_from(&format!("{prefix}{from}"))?.strip_prefix(&prefix)
    })?;

    state.subclusters.insert(name.clone(), ());
    for update in &transaction.updates {
        state.set_ref(name, &update.name, update.new);
    }

    if let Some(origin) = &transaction.origin {
        state.pushers.record(name, &change.author, origin);
    }
    if let Some(reason) = &transaction.forced
        && let Some(boot) = transaction.boot()
    {
        state.forced.record_forced(name, &change.author, boot.new, reason);
    }
    Ok(())
}

/// Checks that the references have their old values, that the keys of new secrets still exist, and that the overrides
/// allow a commit through this member.
fn check_commit(
    state: &State,
    name: &str,
    transaction: &RefTransaction,
    overrides: &Overrides,
    member: &str,
) -> Result<(), Rejection> {
    let subcluster = name.to_owned();
    let stale =
        transaction.updates.iter().find(|update| state.value_of(name, &update.name) != update.old);
    if let Some(stale) = stale {
        return Err(Rejection::StaleRef { subcluster, reference: stale.name.clone() });
    }
    if !transaction.secret_keys.iter().all(|recipient| state.secret_keys.has(name, recipient)) {
        return Err(Rejection::StaleSecretKeys(subcluster));
    }
    if overrides.conflict.is_some() {
        return Err(Rejection::InConflict(subcluster));
    }
    match overrides.master.clone().filter(|master| !is_same_node(master, member)) {
        Some(master) => Err(Rejection::Pinned { subcluster, master }),
        None => Ok(()),
    }
}

fn has_new_values(state: &State, name: &str, transaction: &RefTransaction) -> bool {
    transaction.updates.iter().all(|update| state.value_of(name, &update.name) == update.new)
}

#[cfg(test)]
mod tests {
    use ecconfigd_fleet::rollout::RolloutState;
    use ecconfigd_git::protocol::Id;
    use ecconfigd_git::refs::{Author, BOOT, RefUpdate};

    use super::*;

    const DAY: i64 = 24 * 60 * 60;

    fn id(byte: u8) -> Id {
        Id::from_bytes([byte; 20])
    }

    fn update(name: &str, old: u8, new: u8) -> RefTransaction {
        let updates = vec![RefUpdate { name: name.into(), old: id(old), new: id(new) }];
        RefTransaction { updates, ..RefTransaction::default() }
    }

    fn moves(old: u8, new: u8) -> Operation {
        Operation::Move(update(BOOT, old, new))
    }

    fn command<const N: usize>(changes: [(&str, Operation); N]) -> Command {
        let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
        let changes = changes.map(|(name, change)| SubclusterChange {
            subcluster: name.into(),
            change,
            author: author.clone(),
        });
        Command::ChangeSubclusters {
            changes: changes.into(),
            member: "m0".into(),
            changes_rules: false,
            options: None,
            transitions: Vec::new(),
        }
    }

    /// `global` and `west`, with `boot` at 1.
    fn two_subclusters() -> State {
        let create = Operation::Create(update(BOOT, 0, 1));
        apply_command(
            &State::default(),
            1,
            &command([("global", create.clone()), ("west", create)]),
        )
        .0
    }

    #[test]
    fn references_of_several_subclusters_move_together() {
        let both = command([("global", moves(1, 2)), ("west", moves(1, 3))]);
        let (state, outcome, effects) = apply_command(&two_subclusters(), 2, &both);
        assert_eq!((outcome, effects.len()), (Outcome::Applied, 2));
        assert_eq!(["global", "west"].map(|name| state.value_of(name, BOOT)), [id(2), id(3)]);
    }

    #[test]
    fn one_rejected_change_rejects_the_whole_command() {
        let stale = Rejection::StaleRef { subcluster: "west".into(), reference: BOOT.into() };
        let pinned = Rejection::Pinned { subcluster: "west".into(), master: "m1".into() };
        let reference = "refs/heads/boot/x".to_owned();
        let other = BOOT.to_owned();
        let below_boot = Operation::Move(update(&reference, 0, 2));
        let none = Operation::EndConflict;
        let pin = Operation::Pin { node: "m1".into() };
        for (before, second, rejection) in [
            (none.clone(), ("west", moves(9, 3)), stale.clone()),
            (moves(1, 3), ("west", moves(1, 3)), stale),
            (Operation::BeginConflict, ("west", moves(1, 3)), Rejection::InConflict("west".into())),
            (pin, ("west", moves(1, 3)), pinned),
            (none.clone(), ("west", below_boot), Rejection::RefNameConflict { reference, other }),
            (none.clone(), ("east", moves(1, 3)), Rejection::NoSubcluster("east".into())),
            (none, ("global", moves(2, 3)), Rejection::RepeatedSubcluster("global".into())),
        ] {
            let state = apply_command(&two_subclusters(), 2, &command([("west", before)])).0;
            let result = apply_command(&state, 3, &command([("global", moves(1, 2)), second]));
            assert_eq!(result, (state, Outcome::Rejected(rejection), Vec::new()));
        }
    }

    #[test]
    fn deleting_a_subcluster_removes_its_refs_and_overrides() {
        let state =
            apply_command(&two_subclusters(), 2, &command([("west", Operation::BeginConflict)])).0;
        let state =
            apply_command(&state, 3, &Command::DeleteSubcluster { subcluster: "west".into() }).0;
        assert_eq!((state.subclusters.len(), state.refs.len()), (1, 1));
        assert_eq!(state.overrides_of("west"), Overrides::default());
    }

    #[test]
    fn move_for_a_deleted_subcluster_does_not_apply_to_its_successor() {
        let tag = |incarnation| {
            let transaction = RefTransaction { incarnation, ..update("refs/tags/keep", 0, 1) };
            let mut state = two_subclusters();
            for step in [
                Command::DeleteSubcluster { subcluster: "west".into() },
                command([("west", Operation::Create(update(BOOT, 0, 2)))]),
            ] {
                state = apply_command(&state, 2, &step).0;
            }
            apply_command(&state, 3, &command([("west", Operation::Move(transaction))])).1
        };
        assert_eq!(tag(0), Outcome::Rejected(Rejection::StaleSubcluster("west".into())));
        assert_eq!(tag(1), Outcome::Applied);
    }

    #[test]
    fn undeletion_needs_the_recorded_references_within_30_days() {
        let deletion = Command::DeleteSubcluster { subcluster: "west".into() };
        let deleted = apply_command(&two_subclusters(), 2, &deletion).0;
        let undelete = |now, boot| {
            let state = apply_command(&deleted, 3, &Command::Expire { now, audit_days: None }).0;
            let transaction =
                RefTransaction { origin: Some(Origin::Undeleted), ..update(BOOT, 0, boot) };
            apply_command(&state, 4, &command([("west", Operation::Create(transaction))])).1
        };
        let stale = Outcome::Rejected(Rejection::StaleDeletion("west".into()));
        assert_eq!(undelete(30 * DAY, 1), Outcome::Applied);
        assert_eq!(undelete(30 * DAY + 1, 1), stale);
        assert_eq!(undelete(0, 2), stale);
    }

    fn rollout(serial: u64) -> Operation {
        let half = serde_json::json!({ "commit": "1".repeat(40), "revision": 1 });
        let stable =
            serde_json::from_value(serde_json::json!({ "own": half, "global": half })).unwrap();
        let mut state = RolloutState::new(stable);
        state.serial = serial;
        Operation::SetRollout(state.into())
    }

    #[test]
    fn planner_step_applies_only_to_the_states_that_it_was_based_on() {
        let pin = Operation::Pin { node: "m1".into() };
        let locks = command([("global", pin), ("west", Operation::BeginConflict)]);
        let before = apply_command(&two_subclusters(), 2, &locks).0;
        let step = command([("global", rollout(1)), ("west", rollout(1))]);
        let (state, outcome, _) = apply_command(&before, 3, &step);
        assert_eq!(outcome, Outcome::Applied);
        for serial in [1, 3] {
            let step = command([("global", rollout(2)), ("west", rollout(serial))]);
            let stale = Outcome::Rejected(Rejection::StaleRollouts("west".into()));
            assert_eq!(apply_command(&state, 4, &step), (state.clone(), stale, Vec::new()));
        }
    }
}
