//! Applies commands to the state.

use std::collections::BTreeSet;

use ecconfigd_accounts::AccountChange;
use ecconfigd_git::refs::check_ref_names;
use ecconfigd_momentum::is_same_node;

use crate::{
    Command, Notification, Operation, Outcome, Overrides, RefTransaction, Refs, Rejection, State,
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
}

/// Applies the command at this log index. Unless the outcome is [`Outcome::Applied`], the state is
/// unchanged and there are no effects.
pub fn apply(state: &State, index: u64, command: &Command) -> (State, Outcome, Vec<Effect>) {
    let mut next = state.clone();
    match change(&mut next, index, command) {
        Ok(effects) => (next, Outcome::Applied, effects),
        Err(rejection) if is_already_applied(state, command, &rejection) => {
            (state.clone(), Outcome::AlreadyApplied(rejection), Vec::new())
        }
        Err(rejection) => (state.clone(), Outcome::Rejected(rejection), Vec::new()),
    }
}

/// Applies a command in place. A failure may leave the state partially modified.
fn change(state: &mut State, index: u64, command: &Command) -> Result<Vec<Effect>, Rejection> {
    match command {
        Command::ChangeSubclusters { changes, member } => {
            let mut names = BTreeSet::new();
            if let Some(second) = changes.iter().find(|change| !names.insert(&change.subcluster)) {
                return Err(Rejection::RepeatedSubcluster(second.subcluster.clone()));
            }
            for change in changes {
                change_subcluster(state, index, change, member)?;
            }
            return Ok(changes.iter().cloned().map(Effect::ChangeRepository).collect());
        }
        Command::DeleteSubcluster { subcluster } => {
            // The pushers of the subcluster's revisions are retained, because it may be undeleted.
            state.set_subcluster(subcluster, &Refs::new(), Overrides::default());
            state.subclusters.remove(subcluster);
            state.traffic.truncate(subcluster, 0);
            return Ok(vec![Effect::RemoveRepository(subcluster.clone())]);
        }
        Command::AdoptRepository { subcluster, refs, overrides } => {
            state.set_subcluster(subcluster, refs, overrides.clone());
        }
        Command::ChangeAccount(change @ AccountChange { name, from, account }) => {
            if state.accounts.get(name) != from.as_ref() {
                return Err(Rejection::StaleAccount(name.clone()));
            }
            if change.removes_last_administrator(state.accounts.iter()) {
                return Err(Rejection::LastAdministrator(name.clone()));
            }
            state.api_tokens.account_changed(change);
            match account {
                Some(account) => state.accounts.insert(name.clone(), account.clone()),
                None => state.accounts.remove(name),
            }
        }
        Command::ChangeNodeKeys(change) => {
            state.node_keys.apply(change).map_err(Rejection::NodeKey)?;
        }
        Command::ChangeApiTokens(change) => {
            state.api_tokens.apply(change).map_err(Rejection::ApiToken)?;
        }
        Command::ChangeSecretKeys(change) => crate::secret_keys::apply(state, index, change)?,
        Command::RecordAudit { id, record } => state.audit.record_once(index, *id, record),
        Command::ChangeNotifications(change) => {
            let dropped = state.outbox.apply(index, change.clone());
            return Ok(dropped.into_iter().map(Effect::ReportDropped).collect());
        }
        Command::RecordTraffic(series) if !state.has_subcluster(&series.subcluster) => {
            return Err(Rejection::NoSubcluster(series.subcluster.clone()));
        }
        Command::RecordTraffic(series) => state.traffic.record(series),
        Command::AdmitMember { name, key } => state.admissions.admit(name.clone(), key.clone()),
        Command::RemoveMember { name } => state.admissions.admit(name.clone(), String::new()),
        Command::AnnounceMember { key, id } => state.admissions.announced(key, *id),
    }
    Ok(Vec::new())
}

fn change_subcluster(
    state: &mut State,
    index: u64,
    change: &SubclusterChange,
    member: &str,
) -> Result<(), Rejection> {
    let name = &change.subcluster;
    let before = state.overrides_of(name);
    let transaction = match &change.change {
        Operation::Create(_) if state.has_subcluster(name) => {
            return Err(Rejection::SubclusterExists(name.clone()));
        }
        Operation::Create(transaction) => {
            state.set_overrides(name, transaction.initial_overrides());
            transaction
        }
        _ if !state.has_subcluster(name) => return Err(Rejection::NoSubcluster(name.clone())),
        Operation::Move(transaction) => {
            check_commit(state, name, transaction, &before, member)?;
            if has_new_values(state, name, transaction) {
                return Ok(());
            }
            transaction
        }
        Operation::SetRollout(next) if next.serial != before.rollout_serial() + 1 => {
            return Err(Rejection::StaleRollouts(name.clone()));
        }
        _ => {
            let mut overrides = before.clone();
            overrides.apply(change);
            if overrides != before {
                state.set_overrides(name, overrides);
                state.audit.record_change(index, change);
            }
            return Ok(());
        }
    };
    let prefix = format!("{name}/");
    check_ref_names(&transaction.updates, |from| {
        state.refs.first_key_from(&format!("{prefix}{from}"))?.strip_prefix(&prefix)
    })?;
    state.subclusters.insert(name.clone(), ());
    transaction.updates.iter().for_each(|update| state.set_ref(name, &update.name, update.new));
    if let Some(origin) = &transaction.origin {
        state.pushers.record(index, name, &change.author, origin);
    }
    state.audit.record_change(index, change);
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

/// Whether a command is rejected only because the state already reflects it.
fn is_already_applied(state: &State, command: &Command, rejection: &Rejection) -> bool {
    let has = |change: &SubclusterChange| {
        let (name, overrides) = (&change.subcluster, state.overrides_of(&change.subcluster));
        match &change.change {
            _ if !state.has_subcluster(name) => false,
            Operation::Create(transaction) if transaction.updates.is_empty() => false,
            Operation::Create(transaction) | Operation::Move(transaction) => {
                has_new_values(state, name, transaction)
            }
            Operation::SetRollout(next) => overrides.rollout.as_deref() == Some(&**next),
            _ => {
                let mut after = overrides.clone();
                after.apply(change);
                after == overrides
            }
        }
    };
    match (command, rejection) {
        (Command::ChangeAccount(change), _) => {
            state.accounts.get(&change.name) == change.account.as_ref()
        }
        (
            Command::ChangeSubclusters { .. },
            Rejection::SubclusterExists(_)
            | Rejection::StaleRef { .. }
            | Rejection::StaleRollouts(_),
        ) => command.subcluster_changes().iter().all(has),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_base::audit::AuditRecord;
    use ecconfigd_fleet::rollout::RolloutState;
    use ecconfigd_git::protocol::Id;
    use ecconfigd_git::refs::{Author, BOOT, RefUpdate};

    use super::*;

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
        Command::ChangeSubclusters { changes: changes.into(), member: "m0".into() }
    }

    /// `global` and `west`, with `boot` at 1.
    fn two_subclusters() -> State {
        let create = Operation::Create(update(BOOT, 0, 1));
        apply(&State::default(), 1, &command([("global", create.clone()), ("west", create)])).0
    }

    #[test]
    fn references_of_several_subclusters_move_together() {
        let both = command([("global", moves(1, 2)), ("west", moves(1, 3))]);
        let (state, outcome, effects) = apply(&two_subclusters(), 2, &both);
        assert_eq!((outcome, effects.len()), (Outcome::Applied, 2));
        assert_eq!(["global", "west"].map(|name| state.value_of(name, BOOT)), [id(2), id(3)]);
        assert!(matches!(apply(&state, 3, &both).1, Outcome::AlreadyApplied(_)));
    }

    #[test]
    fn one_rejected_change_rejects_the_whole_command() {
        let stale = Rejection::StaleRef { subcluster: "west".into(), reference: BOOT.into() };
        let pinned = Rejection::Pinned { subcluster: "west".into(), master: "m1".into() };
        let (reference, other) = ("refs/heads/boot/x".to_owned(), BOOT.to_owned());
        let below_boot = Operation::Move(update(&reference, 0, 2));
        let (none, pin) = (Operation::EndConflict, Operation::Pin { node: "m1".into() });
        for (before, second, rejection) in [
            (none.clone(), ("west", moves(9, 3)), stale.clone()),
            // Only half of the command has been applied, so it is not a retry.
            (moves(1, 3), ("west", moves(1, 3)), stale),
            (Operation::BeginConflict, ("west", moves(1, 3)), Rejection::InConflict("west".into())),
            (pin, ("west", moves(1, 3)), pinned),
            (none.clone(), ("west", below_boot), Rejection::RefNameConflict { reference, other }),
            (none.clone(), ("east", moves(1, 3)), Rejection::NoSubcluster("east".into())),
            (none, ("global", moves(2, 3)), Rejection::RepeatedSubcluster("global".into())),
        ] {
            let state = apply(&two_subclusters(), 2, &command([("west", before)])).0;
            let result = apply(&state, 3, &command([("global", moves(1, 2)), second]));
            assert_eq!(result, (state, Outcome::Rejected(rejection), Vec::new()));
        }
    }

    #[test]
    fn deleting_a_subcluster_removes_its_refs_and_overrides() {
        let state = apply(&two_subclusters(), 2, &command([("west", Operation::BeginConflict)])).0;
        let state = apply(&state, 3, &Command::DeleteSubcluster { subcluster: "west".into() }).0;
        assert_eq!((state.subclusters.len(), state.refs.len()), (1, 1));
        assert_eq!(state.overrides_of("west"), Overrides::default());
    }

    fn rollout(serial: u64) -> Operation {
        let mut state = RolloutState::default();
        state.serial = serial;
        Operation::SetRollout(state.into())
    }

    #[test]
    fn planner_step_applies_only_to_the_states_that_it_was_based_on() {
        let pin = Operation::Pin { node: "m1".into() };
        let locks = command([("global", pin), ("west", Operation::BeginConflict)]);
        let before = apply(&two_subclusters(), 2, &locks).0;
        let step = command([("global", rollout(1)), ("west", rollout(1))]);
        let (state, outcome, _) = apply(&before, 3, &step);
        assert_eq!((outcome, audited(&state)), (Outcome::Applied, audited(&before)));
        assert!(matches!(apply(&state, 4, &step).1, Outcome::AlreadyApplied(_)));
        for serial in [1, 3] {
            let step = command([("global", rollout(2)), ("west", rollout(serial))]);
            let stale = Outcome::Rejected(Rejection::StaleRollouts("west".into()));
            assert_eq!(apply(&state, 4, &step), (state.clone(), stale, Vec::new()));
        }
    }

    fn audit(id: u64, what: &str) -> Command {
        let (who, from, what) = ("root".into(), "m0".into(), what.into());
        Command::RecordAudit { id, record: AuditRecord { when: 0, who, from, what, forced: None } }
    }

    fn audited(state: &State) -> Vec<String> {
        state.audit.records().into_iter().map(|record| record.what).collect()
    }

    #[test]
    fn identical_change_is_audited_again_but_a_retry_is_not() {
        let log = [audit(1, "a"), audit(2, "a"), audit(3, "b"), audit(1, "a")];
        let state =
            (1..).zip(&log).fold(State::default(), |state, (n, next)| apply(&state, n, next).0);
        assert_eq!(audited(&state), ["a", "a", "b"]);
    }

    #[test]
    fn inherited_audit_records_come_before_those_of_a_new_log() {
        let old = apply(&apply(&State::default(), 1, &audit(1, "a")).0, 900, &audit(2, "b")).0;
        assert_eq!(audited(&apply(&old.for_new_log(), 1, &audit(3, "c")).0), ["a", "b", "c"]);
    }
}
