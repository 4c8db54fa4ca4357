//! Reads the clocks of the other voters. [`ClockReadings`] decides which time counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::{MAX_CLOCK_SKEW, SelfReportedStatus};
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_state::{ClockReadings, ClusterTime};
use openraft::rt::WatchReceiver;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::member::Member;
use crate::transport::{LinkPurpose, STATUS};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A slower response says too little about when its clock was read.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_READING_AGE: Duration = Duration::from_secs(20);

/// The last reading of each other voter, by log ID. It advances with the monotonic clock, so a step of this host's
/// system clock is noticed at once.
#[derive(Default)]
pub(crate) struct PeerClocks {
    readings: Mutex<BTreeMap<u64, Reading>>,
    last_confirmed: Mutex<Option<Reading>>,
}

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
    readings(local).decide()
}

/// The time of a new log entry. A leader that has just started reads the other clocks first, and gets `None` if too few
/// voters respond.
pub(crate) async fn time_for_entry(local: &Member) -> Option<ClusterTime> {
    if !readings(local).are_sufficient() {
        poll(local).await;
    }
    let readings = readings(local);
    readings.are_sufficient().then(|| readings.decide())
}

fn readings(local: &Member) -> ClockReadings {
    let own = unix_now();
    let metrics = local.raft.server_metrics().borrow_watched().clone();
    let readings = local.peer_clocks.readings.lock();
    let clock_of = |id: u64| {
        if id == local.id {
            return Some(own);
        }
        let reading =
            readings.get(&id).filter(|reading| reading.taken.elapsed() < MAX_READING_AGE)?;
        Some(reading.now())
    };
    let leader = metrics.current_leader.and_then(clock_of);
    let voters = metrics.membership_config.membership().voter_ids().map(clock_of).collect();
    let remembered = local.peer_clocks.last_confirmed.lock().as_ref().map(Reading::now);
    let recorded =
        local.machine.state.current().audit.files().next_back().map_or(0, |(_, file)| file.latest);
    ClockReadings { own, leader, voters, remembered, recorded }
}

pub(crate) async fn poll_loop(local: Arc<Member>) {
    let mut roles = local.raft.server_metrics();
    let mut was_wrong = false;
    loop {
        poll(&local).await;
        let ClusterTime { now: agreed, is_confirmed, .. } = cluster_time(&local);
        if is_confirmed {
            *local.peer_clocks.last_confirmed.lock() =
                Some(Reading { time: agreed, taken: Instant::now() });
        }
        let is_wrong = agreed.abs_diff(unix_now()) > MAX_CLOCK_SKEW;
        if is_wrong && !was_wrong {
            tracing::warn!(
                "this server's clock differs from the cluster's time ({}); to compare the clocks, run `ecconfigd members`",
                utc(agreed)
            );
        }
        was_wrong = is_wrong;
        // After an election, members may be reachable that were not before.
        if let Ok(Err(_closed)) = timeout(POLL_INTERVAL, roles.changed()).await {
            std::future::pending::<()>().await;
        }
    }
}

async fn poll(local: &Member) {
    let mut requests = JoinSet::new();
    for (id, (member, is_voter)) in local.members() {
        if !is_voter || id == local.id {
            continue;
        }
        let link = local.machine.peers.link(&member, LinkPurpose::Control);
        requests.spawn(async move {
            let sent = Instant::now();
            let response = link.call(STATUS, Vec::new(), REQUEST_TIMEOUT).await.ok()?;
            let SelfReportedStatus { time, .. } = serde_json::from_slice(&response).ok()?;
            // This process may have been paused, in which case the timeout has not fired.
            (sent.elapsed() <= REQUEST_TIMEOUT).then_some((id, Reading { time, taken: sent }))
        });
    }
    while let Some(reading) = requests.join_next().await {
        local.peer_clocks.readings.lock().extend(reading.ok().flatten());
    }
}
