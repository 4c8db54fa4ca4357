//! openraft's storage test suite.

use std::sync::Arc;

use ecconfigd_base::layout::Layout;
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::Inbox;
use ecconfigd_tls::{Names, ServerTls, ensure};
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use crate::log::database::Database;
use crate::log::store::LogStore;
use crate::raft::Types;
use crate::state_machine::StateStore;
use crate::state_machine::machine::StateMachine;
use crate::transport::Peers;

pub(crate) struct Builder;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(
        &self,
    ) -> Result<(TempDir, LogStore, StateMachine), openraft::StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        std::fs::create_dir(&repositories).unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let names = Names::for_machine("mgr.example.com").unwrap();
        let (pair, _) = ensure(dir.path(), &names, std::time::SystemTime::now()).unwrap();
        let tls = Arc::new(ServerTls::new(pair).unwrap());
        let inbox = Arc::new(Inbox::new(&repositories));
        let log = LogStore::new(database.clone(), inbox).unwrap();
        let store = Arc::new(ConfigStore::open(repositories).unwrap());
        let state = Arc::new(StateStore::open(database, 1, Vec::new()).unwrap());
        let peers = Arc::new(Peers::new(tls, String::new(), dir.path().to_owned(), Arc::default()));
        let layout = Layout::new(dir.path());
        std::fs::create_dir_all(layout.state()).unwrap();
        let machine = StateMachine::new(&layout, &log, store, state, peers);
        Ok((dir, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn store_passes_the_openraft_suite() {
    Suite::test_all(Builder).await.unwrap();
}
