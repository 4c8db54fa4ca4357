//! Reads everything in the repositories again and again, so that rotten bits are found while another copy
//! is there, and not when somebody needs them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_repository::repair;
use ecconfigd_repository::{Error, Ref, Store};
use tokio::task;
use tokio::time::{Instant, sleep};

use super::check::Repairer;

/// Time between two checks of the same repository.
const INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// A check is followed by a pause of so many times its own duration: other work on the disk goes first.
const PAUSE_FACTOR: u32 = 9;

impl Repairer {
    /// Checks each repository once a day, for as long as this server runs. `is_standalone` tells whether
    /// nobody else has a copy.
    pub async fn scrub_loop(&self, is_standalone: impl Fn() -> bool) {
        loop {
            let began = Instant::now();
            sleep(INTERVAL).await;
            self.scrub_once(&is_standalone).await;
            tracing::debug!("all repositories have been read within {:?}", began.elapsed());
        }
    }

    /// Checks all repositories, one after the other.
    pub(super) async fn scrub_once(&self, is_standalone: impl Fn() -> bool) {
        for name in self.names() {
            let began = Instant::now();
            let is_intact = match is_standalone() {
                true => self.check_only(&name).await,
                false => self.check_and_log(&name).await,
            };
            if !is_intact {
                self.request_check();
            }
            sleep(began.elapsed() * PAUSE_FACTOR).await;
        }
    }

    /// Checks a repository of which there is no other copy, and whose administrator may change it by hand.
    async fn check_only(&self, name: &str) -> bool {
        let (store, worker) = (self.machine.store.clone(), name.to_owned());
        let checked = task::spawn_blocking(move || check_all_of(&store, &worker)).await;
        let checked = checked.map_err(io::Error::other).map_err(Into::into).flatten();
        self.log_failure(name, checked)
    }
}

/// Reads all of a repository. Blocks.
fn check_all_of(store: &Store, name: &str) -> Result<(), Error> {
    let subcluster = store.get(name)?;
    let snapshot = subcluster.snapshot();
    let refs: Vec<Ref> = snapshot.refs().iter().map(|r| (r.name.clone(), r.target)).collect();
    let is_intact = repair::is_intact(store, name, &refs, &snapshot.overrides)?;
    // A change that came meanwhile makes a difference, and no damage.
    match is_intact || !Arc::ptr_eq(&snapshot, &subcluster.snapshot()) {
        true => Ok(()),
        false => Err(Error::Corrupt(
            "something in it cannot be read any more; put the subcluster back from a backup".into(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use ecconfigd_git::protocol::Id;
    use ecconfigd_repository::{Operation, RefTransaction};
    use openraft::testing::StoreBuilder;

    use super::*;
    use crate::tests::decided_twice::{commits, moves, outcomes};
    use crate::tests::openraft_suite::Builder;

    #[tokio::test]
    async fn a_rotten_object_is_found_though_nobody_reads_it() {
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
