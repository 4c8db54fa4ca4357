//! Metrics that are computed at scrape time, from the same sources as `/readyz`, `/members` and `/nodes`.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_api::{MemberStatus, NodeState, RolloutPhase};
use ecconfigd_control::node_reports::AllReports;
use ecconfigd_control::rollouts::{local_status, status};
use ecconfigd_control::{App, fleet};
use ecconfigd_replication::LogStatus;
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::statvfs::statvfs;
use nix::time::{ClockId, clock_gettime};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use tokio::runtime::Handle;

use crate::endpoints::health;

pub(super) fn register_log(registry: &mut Registry, app: &App, log: &LogStatus) {
    gauge(
        registry,
        "has_leader",
        "Whether this server knows of a leader",
        app.log.health().current().has_leader.into(),
    );
    gauge(registry, "is_leader", "Whether this server is the leader", app.log.is_leader().into());
    registry.register(
        "proposals_committed",
        "Index of the last committed log entry",
        ConstCounter::new(log.committed),
    );
    registry.register(
        "proposals_applied",
        "Index of the last applied log entry",
        ConstCounter::new(log.applied),
    );
}

pub(super) fn register_members(registry: &mut Registry, members: &[MemberStatus]) {
    let set_up = labeled(
        registry,
        "member_up",
        "Whether the member is reachable from this server",
        ["member"],
    );
    let set_status = labeled(
        registry,
        "member_status",
        "Always 1, for the status that the member has",
        ["member", "status"],
    );
    let set_behind = labeled(
        registry,
        "member_behind_entries",
        "Number of log entries that the member is behind",
        ["member"],
    );
    let set_skew = labeled(
        registry,
        "member_clock_skew_seconds",
        "Difference between the member's clock and the cluster's time",
        ["member"],
    );

    for member in members {
        if let Some(seconds) = member.clock_skew {
            set_skew([&member.name], seconds.unsigned_abs());
        }
        set_status([&member.name, member.word()], 1);
        set_up([&member.name], member.own.is_some().into());
        if let Some(entries) = member.behind {
            set_behind([&member.name], entries);
        }
    }
}

/// Blocks.
pub(super) fn register_subclusters(registry: &mut Registry, app: &App, reports: &AllReports) {
    use RolloutPhase::{Blocked, Frozen, Paused, Running, Stopped};
    let set_head =
        labeled(registry, "head_revision", "Number of the latest revision", ["subcluster"]);
    let set_nodes = labeled(
        registry,
        "nodes",
        "Number of nodes in each state, across all members",
        ["subcluster", "state"],
    );
    let set_rollouts = labeled(
        registry,
        "rollouts",
        "Whether the rollout of the latest revision is in this state",
        ["subcluster", "state"],
    );

    let counts = fleet::counts(&fleet::rows(app, &reports.reports));
    for (name, snapshot) in app.store.snapshots() {
        let name = name.as_str();
        set_head([name], snapshot.head.map_or(0, |head| head.revision));
        for (state, count) in
            NodeState::ALL.iter().zip(counts.get(name).copied().unwrap_or_default())
        {
            set_nodes([name, state.word()], count as u64);
        }
        let current = match local_status(app, name).state {
            // Only the leader knows that a rollout is blocked, and a scrape must not depend on reaching it.
            Running if app.log.is_leader() => Handle::current().block_on(status(app, name)).state,
            state => state,
        };
        for state in [Running, Paused, Frozen, Blocked, Stopped] {
            set_rollouts([name, state.into()], (state == current).into());
        }
    }
}

/// Registers the metrics about this server and its disk. Blocks.
pub(super) fn register_server(registry: &mut Registry, app: &App) {
    let build = [
        ("version", ecconfigd_base::version::NUMBER),
        ("commit", ecconfigd_base::version::commit()),
    ];
    registry.register("build", "Version and commit of this build", Info::new(build));
    gauge(
        registry,
        "ready",
        "Whether /readyz returns 200",
        health::ready(app).status().is_success().into(),
    );
    gauge(
        registry,
        "waiting",
        "Number of open long polls and event streams",
        app.quotas.long_polls.taken() as u64,
    );

    let waiting = app
        .log
        .state()
        .outbox
        .notifications()
        .filter(|(_, notification)| !notification.is_finished)
        .count();
    gauge(
        registry,
        "notifications_pending",
        "Number of notifications waiting to be sent",
        waiting as u64,
    );

    let expiry = app.tls.pair().expires().duration_since(UNIX_EPOCH).unwrap_or_default();
    gauge(
        registry,
        "certificate_not_after_seconds",
        "Expiry time of the server certificate, in seconds since the Unix epoch",
        expiry.as_secs(),
    );
    if let Some(time) = app.log.members().own_certificate().renews {
        gauge(
            registry,
            "certificate_renewal_seconds",
            "Time of the certificate's automatic renewal, in seconds since the Unix epoch",
            time.cast_unsigned(),
        );
    }
    if let Ok(disk) = statvfs(&app.spool_dir) {
        gauge(
            registry,
            "disk_free_bytes",
            "Free disk space for the repositories and the log, in bytes",
            disk.blocks_available() * disk.fragment_size(),
        );
    }
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
}

/// Registers a family of gauges and returns a setter for it.
fn labeled<const N: usize>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    labels: [&'static str; N],
) -> impl Fn([&str; N], u64) + use<N> {
    let family = Family::<Vec<(&str, String)>, Gauge>::default();
    registry.register(name, help, family.clone());
    move |values, number| {
        let labels = labels.into_iter().zip(values.map(str::to_owned)).collect();
        family.get_or_create(&labels).set(number.cast_signed());
    }
}

/// The standard process metrics. The existing crates for them read files in /proc that the service's sandbox hides
/// (`ProcSubset=pid`). Unavailable values are omitted. Blocks.
pub(super) fn register_process(registry: &mut Registry, started: SystemTime) {
    if let Ok(time) = clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID) {
        registry.register(
            "process_cpu_seconds",
            "Total user and system CPU time, in seconds",
            ConstCounter::new(Duration::from(time).as_secs_f64()),
        );
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bytes = |field: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(field))?;
        let kibibytes: u64 = value.split_whitespace().next()?.parse().ok()?;
        Some(kibibytes << 10)
    };
    let values = [
        ("process_resident_memory_bytes", "Resident memory size, in bytes", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Virtual memory size, in bytes", bytes("VmSize:")),
        (
            "process_open_fds",
            "Number of open file descriptors",
            fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count() as u64),
        ),
        (
            "process_max_fds",
            "Maximum number of open file descriptors",
            getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft),
        ),
        (
            "process_start_time_seconds",
            "Start time of the process, in seconds since the Unix epoch",
            started.duration_since(UNIX_EPOCH).ok().map(|time| time.as_secs()),
        ),
    ];
    for (name, help, value) in values {
        if let Some(value) = value {
            gauge(registry, name, help, value);
        }
    }
}
