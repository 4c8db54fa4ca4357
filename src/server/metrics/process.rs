//! The metrics that Prometheus expects of every process. The crates for them read files of /proc that the sandbox of
//! the service hides (`ProcSubset=pid`).

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::sys::resource::{Resource, getrlimit};
use nix::time::{ClockId, clock_gettime};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;

use super::gauges::gauge;

/// What the system does not tell is left out. Blocks.
pub(super) fn register(registry: &mut Registry, started: SystemTime) {
    if let Ok(time) = clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID) {
        registry.register(
            "process_cpu_seconds",
            "Processor time",
            ConstCounter::new(Duration::from(time).as_secs_f64()),
        );
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let bytes = |field: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(field))?;
        Some(value.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    };
    let values = [
        ("process_resident_memory_bytes", "Resident memory", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Virtual memory", bytes("VmSize:")),
        (
            "process_open_fds",
            "Open descriptors",
            fs::read_dir("/proc/self/fd").ok().map(|all| all.count() as u64),
        ),
        (
            "process_max_fds",
            "The limit of descriptors",
            getrlimit(Resource::RLIMIT_NOFILE).ok().map(|(soft, _)| soft),
        ),
        (
            "process_start_time_seconds",
            "The start",
            started.duration_since(UNIX_EPOCH).ok().map(|it| it.as_secs()),
        ),
    ];
    for (name, help, value) in values {
        value.into_iter().for_each(|value| gauge(registry, name, help, value));
    }
}
