//! Periodically reads every repository in full, to find bit rot while another copy still exists.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_repository::repair;
use ecconfigd_repository::{Error, Ref, Store};
use tokio::task;
use tokio::time::{Instant, sleep};

use super::check::Repairer;

const INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// Each check is followed by a pause this many times as long, so that other disk I/O has priority.
const PAUSE_FACTOR: u32 = 9;

impl Repairer {
    /// Checks each repository once a day. A standalone server has no copy to repair from, and only reports damage.
    pub async fn scrub_loop(&self, is_standalone: impl Fn() -> bool) {
        loop {
            let started = Instant::now();
            sleep(INTERVAL).await;
            self.scrub_once(&is_standalone).await;
            tracing::debug!("scrub cycle finished after {:?}", started.elapsed());
        }
    }

    /// Checks each repository once, with a pause after each. In a cluster, the repair loop retries a failed repair.
    pub(super) async fn scrub_once(&self, is_standalone: impl Fn() -> bool) {
        for name in self.subcluster_names() {
            let started = Instant::now();
            let is_intact = if is_standalone() {
                self.check_only(&name).await
            } else {
                self.ensure_intact(&name).await
            };
            if !is_intact {
                self.request_check();
            }
            sleep(started.elapsed() * PAUSE_FACTOR).await;
        }
    }

    /// Checks a repository without repairing it: it has no other copy, and manual changes to it are allowed.
    async fn check_only(&self, name: &str) -> bool {
        let store = self.machine.store.clone();
        let owned_name = name.to_owned();
        let checked = task::spawn_blocking(move || check_repository(&store, &owned_name)).await;
        let checked = checked.map_err(io::Error::other).map_err(Into::into).flatten();
        self.record_outcome(name, checked)
    }
}

/// Reads an entire repository. Blocks.
fn check_repository(store: &Store, name: &str) -> Result<(), Error> {
    let subcluster = store.get(name)?;
    let snapshot = subcluster.snapshot();
    let refs: Vec<Ref> =
        snapshot.refs().iter().map(|value| (value.name.clone(), value.target)).collect();
    let is_intact = repair::is_intact(store, name, &refs, &snapshot.overrides)?;
    // A concurrent change causes a mismatch that is not damage.
    if is_intact || !Arc::ptr_eq(&snapshot, &subcluster.snapshot()) {
        Ok(())
    } else {
        Err(Error::Corrupt(
            "some of its data is unreadable; restore the subcluster from a backup".into(),
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use ecconfigd_git::protocol::Id;
    use ecconfigd_state::{Operation, RefTransaction};
    use openraft::testing::log::StoreBuilder;

    use super::*;
    use crate::tests::idempotency::{commits, moves, outcomes};
    use crate::tests::openraft_suite::Builder;

    #[tokio::test]
    async fn scrub_finds_a_corrupt_object_that_no_client_reads() {
        let (_dir, _log, mut machine) = Builder.build().await.unwrap();
        let none = RefTransaction::default();
        outcomes(&mut machine, &[Operation::Create(none)]).await;
        let [first, second, ..] = commits(&machine.store);
        outcomes(&mut machine, &[moves(Id::ZERO, second)]).await;
        let repairer = Repairer::new(machine.clone());
        repairer.scrub_once(|| true).await;
        assert_eq!(repairer.count_failures(), 0);

        let id = first.to_string();
        let object = machine.store.dir().join("default/objects").join(&id[..2]).join(&id[2..]);
        fs::remove_file(&object).unwrap();
        fs::write(&object, "rotten").unwrap();
        repairer.scrub_once(|| true).await;
        assert_eq!(repairer.count_failures(), 1);
    }
}
