//! Subclusters that were deleted while a member was behind.

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, RefUpdate, RemovedRepository, repair};
use ecconfigd_state::{Command, Operation, RefTransaction, apply_command};
use openraft::storage::RaftStateMachine;
use openraft::testing::log::StoreBuilder;
use openraft::{RaftSnapshotBuilder, Snapshot};

use super::idempotency::{apply_commands, command, commits, moves};
use super::openraft_suite::Builder;

fn create(name: &str) -> Command {
    command(name, Operation::Create(RefTransaction::default()))
}

#[tokio::test]
async fn snapshot_removes_subclusters_that_it_does_not_contain() {
    let (_dir, _log, mut leader) = Builder.build().await.unwrap();
    apply_commands(&mut leader, [create("east")].into_iter()).await;
    let mut builder = leader.get_snapshot_builder().await;
    let Snapshot { meta, snapshot } = builder.build_snapshot().await.unwrap();

    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    apply_commands(&mut machine, [create("east"), create("west")].into_iter()).await;
    // This repository is not in the log.
    git2::Repository::init_bare(machine.store.dir().join("own")).unwrap();
    repair::take_offline(&machine.store, "own").unwrap();
    machine.install_snapshot(&meta, snapshot).await.unwrap();
    let names: Vec<String> = machine.store.names().iter().map(ToString::to_string).collect();
    assert_eq!(names, ["east", "own"]);
    assert!(RemovedRepository::find(&machine.store, "west", &[]).is_some());
}

#[tokio::test]
async fn snapshot_leaves_no_objects_of_a_deleted_subcluster_in_its_successor() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    apply_commands(&mut machine, [create("default")].into_iter()).await;
    let [shared, .., deleted] = commits(&machine.store);
    apply_commands(&mut machine, [command("default", moves(Id::ZERO, deleted))].into_iter()).await;

    let mut builder = machine.get_snapshot_builder().await;
    let Snapshot { meta, mut snapshot } = builder.build_snapshot().await.unwrap();
    let updates = vec![RefUpdate { name: BOOT.into(), old: Id::ZERO, new: shared }];
    for missed in [
        Command::DeleteSubcluster { subcluster: "default".into() },
        command("default", Operation::Create(RefTransaction { updates, ..Default::default() })),
    ] {
        snapshot.state = apply_command(&snapshot.state, 3, &missed).0;
    }
    machine.install_snapshot(&meta, snapshot).await.unwrap();

    let successor = machine.store.get("default").unwrap();
    assert_eq!(successor.head().unwrap().commit, shared);
    assert!(!successor.read(|repository| Ok(repository.odb()?.exists(deleted.into()))).unwrap());
    let refs = [(BOOT.to_owned(), deleted)];
    assert!(RemovedRepository::find(&machine.store, "default", &refs).is_some());
}

/// Simulates a server that was killed before the creation was checkpointed.
#[tokio::test]
async fn subcluster_damaged_right_after_its_creation_is_recreated() {
    let (_dir, _log, mut machine) = Builder.build().await.unwrap();
    let before = machine.state.current();
    apply_commands(&mut machine, [create("west")].into_iter()).await;
    std::fs::write(machine.store.dir().join("west/packed-refs"), "damaged").unwrap();
    repair::take_offline(&machine.store, "west").unwrap();
    machine.state = machine.state.restarted(before, u64::MAX).into();
    apply_commands(&mut machine, [create("west")].into_iter()).await;
    assert!(machine.store.get("west").is_ok());
    assert!(!machine.store.dir().join("west/packed-refs").exists());
}
