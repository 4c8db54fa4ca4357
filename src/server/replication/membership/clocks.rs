//! Reads the clocks of the other voters. [`ClockReadings`] decides which time counts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::MAX_CLOCK_SKEW;
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_state::{ClockReadings, ClusterTime};
use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::health::voters;
use crate::member::Member;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// An older reading counts as unknown, so that a voter that is down does not keep confirming the time.
const MAX_READING_AGE: Duration = Duration::from_secs(20);

/// The last time on which a majority agreed.
#[derive(Default)]
pub(crate) struct ConfirmedTime(Mutex<Option<Reading>>);

/// A reading advances with the monotonic clock, so a step of this host's system clock is noticed at once.
struct Reading {
    time: i64,
    taken: Instant,
}

impl Reading {
    fn now(&self) -> i64 {
        self.time.saturating_add_unsigned(self.taken.elapsed().as_secs())
    }
}

pub(crate) fn cluster_time(local: &Member) -> ClusterTime {
    let time = readings(local).decide();
    if time.is_confirmed {
        *local.confirmed_time.0.lock() = Some(Reading { time: time.now, taken: Instant::now() });
    }
    time
}

/// The time of a new log entry. A leader that has just started reads the other clocks first, and gets `None` if too few
/// voters respond.
pub(crate) async fn time_for_entry(local: &Member) -> Option<ClusterTime> {
    if !readings(local).are_sufficient() {
        voters::poll(local).join_all().await;
    }
    let readings = readings(local);
    readings.are_sufficient().then(|| readings.decide())
}

/// Collects the evidence for the current time: this host's clock, the voters' clocks as last polled, the last time that
/// a majority confirmed, and the time of the newest audit record. Sends no requests.
fn readings(local: &Member) -> ClockReadings {
    let own = unix_now();
    let metrics = local.raft.server_metrics().borrow_watched().clone();

    let clock_of = |id: u64| {
        if id == local.id {
            return Some(own);
        }
        let (time, taken) = local.health.voters.clock(id)?;
        (taken.elapsed() < MAX_READING_AGE).then(|| Reading { time, taken }.now())
    };
    let leader = metrics.current_leader.and_then(clock_of);
    let voters = metrics.membership_config.membership().voter_ids().map(clock_of).collect();
    let remembered = local.confirmed_time.0.lock().as_ref().map(Reading::now);
    let recorded =
        local.machine.state.current().audit.files().next_back().map_or(0, |(_, file)| file.latest);
    ClockReadings { own, leader, voters, remembered, recorded }
}

/// Warns each time this host's clock starts to differ from the cluster's time.
pub(crate) async fn check_loop(local: Arc<Member>) {
    let mut was_wrong = false;
    loop {
        sleep(CHECK_INTERVAL).await;
        let agreed = cluster_time(&local).now;
        let is_wrong = agreed.abs_diff(unix_now()) > MAX_CLOCK_SKEW;
        if is_wrong && !was_wrong {
            tracing::warn!(
                "this server's clock differs from the cluster's time ({}); to compare the clocks, \
                 run `ecconfigd members`",
                utc(agreed)
            );
        }
        was_wrong = is_wrong;
    }
}
