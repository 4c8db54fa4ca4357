//! Commands that are applied twice: resubmitted after a lost response, or replayed after a crash.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use ecconfigd_accounts::{AccountEdit, Password, Role, StoredAccount};
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{Applied, Author, Head, RefUpdate, Store};
use ecconfigd_state::{
    Authority, Command, LogRequest, Overrides, RefTransaction, Rejection, RequestId,
};
use git2::{Repository, Signature, Time};
use openraft::EntryPayload;
use openraft::testing::log::StoreBuilder;
use openraft::vote::leader_id_adv::LeaderId;

use super::openraft_suite::Builder;
use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::{LogId, RaftEntry};
use crate::state_machine::machine::StateMachine;

const BOOT: &str = "refs/heads/boot";

/// Applies these operations to `default`, and returns their results.
pub(crate) async fn outcomes(
    machine: &mut StateMachine,
    changes: &[ecconfigd_state::Operation],
) -> Vec<CommandResult> {
    apply_commands(machine, changes.iter().map(|change| command("default", change.clone()))).await
}

/// A change to a subcluster, submitted by `m0`.
pub(crate) fn command(subcluster: &str, change: ecconfigd_state::Operation) -> Command {
    let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
    let change =
        ecconfigd_state::SubclusterChange { subcluster: subcluster.into(), change, author };
    Command::ChangeSubclusters {
        changes: vec![change],
        member: "m0".into(),
        changes_rules: false,
        options: None,
        transitions: Vec::new(),
    }
}

/// Equal commands get the same ID, so the second one is a retry.
pub(crate) fn proposal(command: Command) -> Proposal {
    let nonce = BuildHasherDefault::<DefaultHasher>::default().hash_one(format!("{command:?}"));
    let id = RequestId { after: 0, nonce };
    Proposal::new(LogRequest { id, authority: Authority::server(), events: Vec::new(), command })
}

fn stale() -> CommandResult {
    CommandResult::Rejected(Rejection::StaleRef {
        subcluster: "default".into(),
        reference: BOOT.into(),
    })
}

pub(super) async fn apply_commands(
    machine: &mut StateMachine,
    changes: impl Iterator<Item = Command>,
) -> Vec<CommandResult> {
    let entry = |(index, change): (usize, Command)| {
        let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, index as u64 + 1);
        RaftEntry { log_id, payload: EntryPayload::Normal(proposal(change)) }
    };
    let mut results = Vec::new();
    for entry in changes.enumerate().map(entry) {
        results.push(machine.apply_committed(entry).await.unwrap());
    }
    results
}

pub(crate) fn moves(old: Id, new: Id) -> ecconfigd_state::Operation {
    let updates = vec![RefUpdate { name: BOOT.into(), old, new }];
    ecconfigd_state::Operation::Move(RefTransaction { updates, ..Default::default() })
}

/// A chain of four unreferenced commits.
pub(crate) fn commits(store: &Store) -> [Id; 4] {
    let repository = Repository::open(store.dir().join("default")).unwrap();
    let tree = repository.treebuilder(None).unwrap().write().unwrap();
    let tree = repository.find_tree(tree).unwrap();
    let who = Signature::new("admin", "admin@localhost", &Time::new(0, 0)).unwrap();
    let mut parent = None;
    [1, 2, 3, 4].map(|number| {
        let parents = parent.iter().collect::<Vec<_>>();
        let text = number.to_string();
        let id = repository.commit(None, &who, &who, &text, &tree, &parents).unwrap();
        parent = Some(repository.find_commit(id).unwrap());
        id.into()
    })
}

#[tokio::test]
async fn resubmitted_change_succeeds_after_later_commits() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[ecconfigd_state::Operation::Create(none)]).await;
    let [first, second, third, _] = commits(&machine.store);
    let mine = moves(first, second);
    let log = [moves(Id::ZERO, first), mine.clone(), moves(second, third), mine];
    let outcomes = outcomes(&mut machine, &log).await;
    let head = Some(Head { commit: second, revision: 2 });
    assert_eq!(outcomes[3], CommandResult::Applied(vec![Applied { head, ..Applied::default() }]));
}

#[tokio::test]
async fn resubmitted_change_does_not_undo_later_commits() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[ecconfigd_state::Operation::Create(none)]).await;
    let [first, second, third, fourth] = commits(&machine.store);
    let mine = moves(first, second);
    let fork = moves(second, fourth);
    let log = [moves(Id::ZERO, first), mine.clone(), moves(second, third), mine, fork];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[4], stale());
    let snapshot = machine.store.get("default").unwrap().snapshot();
    assert_eq!(snapshot.get(BOOT).map(|reference| reference.target), Some(third));
}

#[tokio::test]
async fn second_of_two_concurrent_rollout_updates_is_rejected() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    let update = |retries| {
        let half = serde_json::json!({ "commit": "1".repeat(40), "revision": 1 });
        let stable =
            serde_json::from_value(serde_json::json!({ "own": half, "global": half })).unwrap();
        let mut state = serde_json::json!(ecconfigd_fleet::rollout::RolloutState::new(stable));
        state["serial"] = 1.into();
        state["retries"] = serde_json::json!(retries);
        ecconfigd_state::Operation::SetRollout(serde_json::from_value(state).unwrap())
    };
    let log = [ecconfigd_state::Operation::Create(none.clone()), update(1), update(2), update(1)];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[2], CommandResult::Rejected(Rejection::StaleRollouts("default".into())));
    assert!(matches!(outcomes[3], CommandResult::Applied(_)), "a retry succeeds");
    let snapshot = machine.store.get("default").unwrap().snapshot();
    assert_eq!(serde_json::json!(snapshot.overrides)["rollout"]["retries"], 1);
}

#[tokio::test]
async fn change_based_on_an_old_revision_is_rejected() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[ecconfigd_state::Operation::Create(none)]).await;
    let [first, second, third, _] = commits(&machine.store);
    let log = [moves(Id::ZERO, first), moves(first, third), moves(second, first)];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[2], stale());
}

#[tokio::test]
async fn resubmitted_password_change_does_not_undo_a_later_one() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let old = StoredAccount::supplied(Role::Reader, "old".into()).unwrap();
    let create = AccountEdit::Create(old.clone()).plan("editor", None).unwrap();
    let set_password = |hash: &str| {
        let edit =
            AccountEdit::SetPassword { password: Password::set_by_root(hash.into()), role: None };
        edit.plan("editor", Some(&old)).unwrap()
    };
    let log = [create, set_password("mine"), set_password("newer"), set_password("mine")];
    apply_commands(&mut machine, log.into_iter().map(Command::ChangeAccount)).await;
    assert_eq!(machine.state.current().accounts.get("editor").unwrap().hash(), Some("newer"));
}

/// Applies the changes, simulates a restart, and replays the last `again` of them. Returns their results and the
/// state of the repository, both before and after the restart.
async fn apply_and_replay(
    machine: &mut StateMachine,
    changes: &[ecconfigd_state::Operation],
    again: usize,
) -> [(Vec<CommandResult>, Option<Id>, Overrides); 2] {
    let known = changes.len() - again;
    outcomes(machine, &changes[..known]).await;
    let state = machine.state.current();
    let mut results = Vec::new();
    for _ in 0..2 {
        let outcomes = outcomes(machine, &changes[known..]).await;
        let snapshot = machine.store.get("default").unwrap().snapshot();
        let target = snapshot.get(BOOT).map(|reference| reference.target);
        results.push((outcomes, target, snapshot.overrides.clone()));
        machine.state = machine.state.restarted(state.clone(), u64::MAX).into();
    }
    results.try_into().unwrap()
}

fn ignoring_unchanged(outcomes: &[CommandResult]) -> Vec<CommandResult> {
    let normalize = |outcome: &CommandResult| match outcome {
        CommandResult::Applied(applied) => CommandResult::Applied(
            applied.iter().map(|applied| Applied { unchanged: false, ..*applied }).collect(),
        ),
        other => other.clone(),
    };
    outcomes.iter().map(normalize).collect()
}

#[tokio::test]
async fn replay_gives_the_same_results_despite_later_overrides() {
    use ecconfigd_state::Operation::{BeginConflict, EndConflict, Pin, Resume};
    let pin = Pin { node: "m1".into() };
    let resume = Resume { node: "m1".into() };
    for (start, end) in [(pin, resume), (BeginConflict, EndConflict)] {
        let (_dir, _log, mut machine) = Builder.build().await.unwrap();
        let none = RefTransaction::default();
        outcomes(&mut machine, &[ecconfigd_state::Operation::Create(none)]).await;
        let [first, second, third, fourth] = commits(&machine.store);
        let accepted = moves(first, second);
        let rejected = moves(second, third);
        let log = [moves(Id::ZERO, first), accepted, start.clone(), rejected];
        let [before, after] = apply_and_replay(&mut machine, &log, 3).await;
        assert!(matches!(before.0[..], [CommandResult::Applied(_), _, CommandResult::Rejected(_)]));
        assert_eq!(ignoring_unchanged(&before.0), ignoring_unchanged(&after.0), "{start:?}");
        assert_eq!((before.1, before.2), (after.1, after.2), "{start:?}");

        // The replay rejects the change again, even though the override has since been lifted.
        let [before, after] =
            apply_and_replay(&mut machine, &[moves(second, fourth), end], 2).await;
        assert!(matches!(before.0[..], [CommandResult::Rejected(_), _]));
        assert_eq!(ignoring_unchanged(&before.0), ignoring_unchanged(&after.0), "{start:?}");
        assert_eq!((before.1, before.2), (after.1, after.2), "{start:?}");
    }
}

#[tokio::test]
async fn replay_into_a_removed_repository_does_not_block() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[ecconfigd_state::Operation::Create(none)]).await;
    let [first, second, ..] = commits(&machine.store);
    outcomes(&mut machine, &[moves(Id::ZERO, first)]).await;
    std::fs::remove_dir_all(machine.store.dir().join("default")).unwrap();
    machine.state = machine.state.restarted(machine.state.current(), u64::MAX).into();
    let outcomes = outcomes(&mut machine, &[moves(first, second)]).await;
    assert_eq!(outcomes, [CommandResult::Failed]);
    assert_eq!(machine.state.current().value_of("default", BOOT), second);
    assert!(machine.store.get("default").is_err() && !machine.store.dir().join("default").exists());
}
