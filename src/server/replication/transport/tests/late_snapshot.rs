//! A snapshot that arrives after this member's log has advanced must not roll readers back.

use std::fs;
use std::sync::Arc;

use ecconfigd_base::layout::Layout;
use ecconfigd_changes::ConfigStore;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::repair;
use ecconfigd_repository::{Author, BOOT};
use ecconfigd_state::{Operation, Overrides, RefTransaction, SubclusterChange};
use ecconfigd_tls::{Names, ServerTls, ensure};
use openraft::storage::RaftStateMachine;
use openraft::testing::log::StoreBuilder;
use openraft::{RaftSnapshotBuilder, Snapshot};
use tokio::runtime::Runtime;

use crate::LogConfig;
use crate::membership::bootstrap;
use crate::raft::Vote;
use crate::tests::idempotency::commits;
use crate::tests::openraft_suite::Builder;
use crate::transport::snapshot;
use crate::transport::wire::SnapshotRequest;

/// Creates the subcluster `default` without any references.
fn create_default(store: &ConfigStore) {
    let none = RefTransaction::default();
    let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
    let change = Operation::Create(none);
    let entry = SubclusterChange { subcluster: "default".into(), change, author };
    store.apply(&entry, None).unwrap();
}

fn set_boot(store: &ConfigStore, id: Id) {
    let repository = git2::Repository::open(store.dir().join("default")).unwrap();
    repository.reference(BOOT, id.into(), true, "test").unwrap();
}

fn boot(store: &ConfigStore) -> Id {
    let repository = git2::Repository::open(store.dir().join("default")).unwrap();
    repository.refname_to_id(BOOT).unwrap().into()
}

#[test]
fn snapshot_from_a_deposed_leader_is_rejected_before_fetching() {
    let dir = tempfile::tempdir().unwrap();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.repositories()).unwrap();
    let names = Names::for_machine("m0.example.com").unwrap();
    let (pair, _) = ensure(dir.path(), &names, std::time::SystemTime::now()).unwrap();
    let store = Arc::new(ConfigStore::open(layout.repositories()).unwrap());
    create_default(&store);
    let [first, second, ..] = commits(&store);
    set_boot(&store, first);
    store.get("default").unwrap().reread().unwrap();
    let runtime = Runtime::new().unwrap();
    let config = LogConfig {
        layout,
        store: store.clone(),
        tls: Arc::new(ServerTls::new(pair).unwrap()),
        runtime: runtime.handle().clone(),
        is_witness: false,
        is_read_replica: false,
        has_lost_log: false,
        port: Arc::default(),
    };
    let member = config.start("m0").unwrap();
    runtime.block_on(async {
        bootstrap::start_standalone(&member).await.unwrap();
        let mut builder = member.machine.clone().get_snapshot_builder().await;
        let Snapshot { meta, snapshot } = builder.build_snapshot().await.unwrap();
        // Since the snapshot was built, the log has advanced and the repository has been damaged.
        set_boot(&store, second);
        repair::take_offline(&store, "default").unwrap();
        let vote = Vote::new_committed(0, member.id);
        let response =
            snapshot::receive_snapshot(&member, SnapshotRequest { vote, meta, manifest: snapshot })
                .await;
        assert!(response.unwrap() > vote);
        assert_eq!(boot(&store), second);
        member.stop().await;
    });
}

#[tokio::test]
async fn fetching_objects_for_a_snapshot_moves_no_reference() {
    let (_dir, _log, machine) = Builder.build().await.unwrap();
    create_default(&machine.store);
    let [first, second, ..] = commits(&machine.store);
    set_boot(&machine.store, second);
    repair::take_offline(&machine.store, "default").unwrap();
    let refs = [(BOOT.to_owned(), first)];
    machine.restore_objects_for("default", &refs, &Overrides::default()).await.unwrap();
    assert_eq!(boot(&machine.store), second);
    let refs = [(BOOT.to_owned(), Id::from_bytes([1; 20]))];
    let missing = machine.restore_objects_for("default", &refs, &Overrides::default()).await;
    assert!(missing.is_err());
}
