//! Periodically reads every repository in full, to find bit rot while another copy still exists.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::check::Repairer;

const INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// Each check is followed by a pause this many times as long, so that other disk I/O has priority.
pub(super) const PAUSE_FACTOR: u32 = 9;

impl Repairer {
    /// Checks each repository once a day.
    pub async fn scrub_loop(&self) {
        loop {
            let started = Instant::now();
            sleep(INTERVAL).await;
            self.scrub_once().await;
            tracing::debug!("scrub cycle finished after {:?}", started.elapsed());
        }
    }

    /// Checks each repository once, with a pause after each. The repair loop retries a failed repair.
    pub(super) async fn scrub_once(&self) {
        for name in self.subcluster_names() {
            let started = Instant::now();
            self.ensure_intact(&name).await;
            sleep(started.elapsed() * PAUSE_FACTOR).await;
        }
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
        repairer.scrub_once().await;
        assert_eq!(repairer.alerts(), [""; 0]);

        let id = first.to_string();
        let object = machine.store.dir().join("default/objects").join(&id[..2]).join(&id[2..]);
        fs::remove_file(&object).unwrap();
        fs::write(&object, "rotten").unwrap();
        repairer.scrub_once().await;
        assert_eq!(repairer.alerts().len(), 1);
    }
}
