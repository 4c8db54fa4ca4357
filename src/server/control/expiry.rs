//! The leader's task that removes expired tokens, keys, deleted subclusters and audit records.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use ecconfigd_changes::active_settings;
use ecconfigd_replication::Submission;
use ecconfigd_state::{Command, ExpiryClock, has_effect};
use tokio::task;
use tokio::time::sleep;

use crate::{App, Error};

static INTERVAL: Tunable = Tunable::new("EXPIRY_INTERVAL", Duration::from_secs(60));

pub(crate) async fn run(app: Arc<App>) {
    let mut clock = ExpiryClock::default();
    loop {
        sleep(INTERVAL.get()).await;
        let time = app.log.time();
        // A leader whose clock is ahead would remove what is still valid.
        if !app.log.is_leader() || !time.is_confirmed {
            continue;
        }
        let now = clock.advance(
            app.log.state().expired_until(),
            INTERVAL.get().as_secs().cast_signed(),
            time.now,
        );
        let app = app.clone();
        if let Ok(Err(error)) = task::spawn_blocking(move || expire(&app, now)).await {
            tracing::debug!("cannot remove expired data, will retry: {error}");
        }
    }
}

/// Blocks.
fn expire(app: &App, now: i64) -> Result<(), Error> {
    let active = active_settings(&app.store)?;
    // A file that cannot be used may ask for a longer time than the settings that stand in for it.
    let audit_days = active.problem.is_none().then_some(active.settings.cluster.audit_days());
    let command = Command::Expire { now, audit_days };
    if has_effect(&app.log.state(), &command) {
        app.log.submit_blocking(Submission::by_server(), command)?;
    }
    Ok(())
}
