//! Changes that come twice: in the log, as the answer to whoever proposed them was lost, or out of it,
//! as the server was killed before it had written down that they were made.

use ecconfigd_accounts::{self as accounts, AccountChange, Role};
use ecconfigd_fleet::rollout::{Rollouts, Target};
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{
    self as repository, Applied, Author, Head, Overrides, RefTransaction, RefUpdate, Store,
};
use ecconfigd_state::{Command, Rejection};
use git2::{Repository, Signature, Time};
use openraft::storage::RaftStateMachine;
use openraft::testing::StoreBuilder;
use openraft::{CommittedLeaderId, Entry, EntryPayload};

use super::openraft_suite::Builder;
use crate::proposal::entry::{CommandResult, Proposal};
use crate::raft::LogId;
use crate::state_machine::machine::StateMachine;

const BOOT: &str = "refs/heads/boot";

/// What comes of these changes of `default`, one after the other.
pub(crate) async fn outcomes(
    machine: &mut StateMachine,
    changes: &[repository::Operation],
) -> Vec<CommandResult> {
    decide(machine, changes.iter().map(|change| command("default", change.clone()))).await
}

/// A change of a subcluster through the member `m0`.
pub(crate) fn command(subcluster: &str, change: repository::Operation) -> Command {
    let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
    let change = repository::SubclusterChange { subcluster: subcluster.into(), change, author };
    Command::ChangeSubclusters { changes: vec![change], member: "m0".into() }
}

fn stale() -> CommandResult {
    CommandResult::Rejected(Rejection::StaleRef {
        subcluster: "default".into(),
        reference: BOOT.into(),
    })
}

/// What comes of these changes, one after the other.
pub(super) async fn decide(
    machine: &mut StateMachine,
    changes: impl Iterator<Item = Command>,
) -> Vec<CommandResult> {
    let entry = |(index, change): (usize, Command)| {
        let log_id = LogId::new(CommittedLeaderId::new(1, 1), index as u64 + 1);
        Entry { log_id, payload: EntryPayload::Normal(Proposal::new(change)) }
    };
    machine.apply(changes.enumerate().map(entry).collect::<Vec<_>>()).await.unwrap()
}

pub(crate) fn moves(old: Id, new: Id) -> repository::Operation {
    let updates = vec![RefUpdate { name: BOOT.into(), old, new }];
    repository::Operation::Move(RefTransaction { updates, ..Default::default() })
}

/// Four commits, one upon the other, that no reference names yet.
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
async fn a_change_that_is_decided_again_after_others_is_not_refused() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[repository::Operation::Create(none)]).await;
    let [first, second, third, _] = commits(&machine.store);
    let mine = moves(first, second);
    let log = [moves(Id::ZERO, first), mine.clone(), moves(second, third), mine];
    let outcomes = outcomes(&mut machine, &log).await;
    let head = Some(Head { commit: second, revision: 2 });
    let unchanged =
        CommandResult::Applied(vec![Applied { unchanged: true, head, ..Applied::default() }]);
    assert_eq!(outcomes[3], unchanged);
}

#[tokio::test]
async fn a_change_that_is_decided_again_after_others_takes_nothing_back() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[repository::Operation::Create(none)]).await;
    let [first, second, third, fourth] = commits(&machine.store);
    let mine = moves(first, second);
    let fork = moves(second, fourth);
    let log = [moves(Id::ZERO, first), mine.clone(), moves(second, third), mine, fork];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[4], stale());
    let here = machine.store.get("default").unwrap().snapshot();
    assert_eq!(here.get(BOOT).map(|reference| reference.target), Some(third));
}

#[tokio::test]
async fn of_two_servers_that_decide_about_a_rollout_at_once_the_second_is_told() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    let decides = |attempt| {
        let target = Target { commit: Id::ZERO, revision: attempt };
        repository::Operation::UpdateRollouts(Rollouts::default().all_at(Some(target)))
    };
    let log = [repository::Operation::Create(none.clone()), decides(1), decides(2), decides(1)];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[2], CommandResult::Rejected(Rejection::StaleRollouts("default".into())));
    assert!(matches!(outcomes[3], CommandResult::Applied(_)), "its answer was lost");
    let here = machine.store.get("default").unwrap().snapshot();
    assert_eq!(here.overrides.rollouts.as_ref().unwrap().stable.unwrap().revision, 1);
}

#[tokio::test]
async fn a_change_upon_an_old_revision_is_refused() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[repository::Operation::Create(none)]).await;
    let [first, second, third, _] = commits(&machine.store);
    let log = [moves(Id::ZERO, first), moves(first, third), moves(second, first)];
    let outcomes = outcomes(&mut machine, &log).await;
    assert_eq!(outcomes[2], stale());
}

#[tokio::test]
async fn a_password_that_is_decided_again_after_another_one_does_not_come_back() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let account = |salt: &str| {
        let hash = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
        let hash = format!("$argon2id$v=19$m=19456,t=2,p=1${salt}${hash}");
        Some(accounts::StoredAccount { role: Role::Reader, hash })
    };
    let [old, mine, newer] =
        ["b2xkb2xkb2xkb2xkb2xkbw", "bWluZW1pbmVtaW5lbWluZQ", "bmV3ZXJuZXdlcm5ld2VybmU"]
            .map(account);
    let change = |from: &Option<accounts::StoredAccount>, to: &Option<accounts::StoredAccount>| {
        Command::ChangeAccount(AccountChange {
            name: "jane".into(),
            from: from.clone(),
            account: to.clone(),
        })
    };
    let log =
        [change(&None, &old), change(&old, &mine), change(&mine, &newer), change(&old, &mine)];
    decide(&mut machine, log.into_iter()).await;
    assert_eq!(machine.state.now().accounts.get("jane").cloned(), newer);
}

/// What comes of the last `again` of these changes before a restart that has forgotten them, and after
/// it; and where the repository stands both times.
async fn made_again(
    machine: &mut StateMachine,
    changes: &[repository::Operation],
    again: usize,
) -> [(Vec<CommandResult>, Option<Id>, Overrides); 2] {
    let known = changes.len() - again;
    outcomes(machine, &changes[..known]).await;
    let state = machine.state.now();
    let mut results = Vec::new();
    for _ in 0..2 {
        let outcomes = outcomes(machine, &changes[known..]).await;
        let here = machine.store.get("default").unwrap().snapshot();
        let target = here.get(BOOT).map(|reference| reference.target);
        results.push((outcomes, target, here.overrides.clone()));
        machine.state = machine.state.restarted(state.clone(), u64::MAX).into();
    }
    results.try_into().unwrap()
}

fn without_was_so(outcomes: &[CommandResult]) -> Vec<CommandResult> {
    let forget = |outcome: &CommandResult| match outcome {
        CommandResult::Applied(applied) => CommandResult::Applied(
            applied.iter().map(|it| Applied { unchanged: false, ..*it }).collect(),
        ),
        other => other.clone(),
    };
    outcomes.iter().map(forget).collect()
}

#[tokio::test]
async fn what_was_made_before_an_order_is_made_again_after_it() {
    use repository::Operation::{BeginConflict, EndConflict, Pin, Resume};
    let (pin, resume) = (Pin { node: "m1".into() }, Resume { node: "m1".into() });
    for (order, end) in [(pin, resume), (BeginConflict, EndConflict)] {
        let (_dir, _log, mut machine) = Builder.build().await.unwrap();
        let none = RefTransaction::default();
        outcomes(&mut machine, &[repository::Operation::Create(none)]).await;
        let [first, second, third, _] = commits(&machine.store);
        let (made, refused) = (moves(first, second), moves(second, third));
        let log = [moves(Id::ZERO, first), made, order.clone(), refused.clone()];
        let [before, after] = made_again(&mut machine, &log, 3).await;
        assert!(matches!(before.0[..], [CommandResult::Applied(_), _, CommandResult::Rejected(_)]));
        assert_eq!(without_was_so(&before.0), without_was_so(&after.0), "{order:?}");
        assert_eq!((before.1, before.2), (after.1, after.2), "{order:?}");

        // What was refused then is refused again, although nothing hinders it any more.
        let [before, after] = made_again(&mut machine, &[refused, end], 2).await;
        assert!(matches!(before.0[..], [CommandResult::Rejected(_), _]));
        assert_eq!(without_was_so(&before.0), without_was_so(&after.0), "{order:?}");
        assert_eq!((before.1, before.2), (after.1, after.2), "{order:?}");
    }
}

#[tokio::test]
async fn what_is_made_again_where_somebody_has_removed_the_repository_holds_nobody_up() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let none = RefTransaction::default();
    outcomes(&mut machine, &[repository::Operation::Create(none)]).await;
    let [first, second, ..] = commits(&machine.store);
    outcomes(&mut machine, &[moves(Id::ZERO, first)]).await;
    std::fs::remove_dir_all(machine.store.dir().join("default")).unwrap();
    machine.store.rescan().unwrap();
    machine.state = machine.state.restarted(machine.state.now(), u64::MAX).into();
    let outcomes = outcomes(&mut machine, &[moves(first, second)]).await;
    assert_eq!(outcomes, [CommandResult::Rejected(Rejection::NoSubcluster("default".into()))]);
}
