//! Reads the mail server's counters into the node's [`TrafficHistory`]: `.eccfg/conf/traffic.json`.
//!
//! Nothing here can fail an update. A reading that is lost leaves a gap, which gates treat as missing evidence.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fmt, io};

use ecconfigd_api::{FailureStage, ReleaseId, TrafficReport};
use ecconfigd_client::{get_local, sanitize};
use ecconfigd_fleet::traffic::{CounterFormat, CounterReading, TrafficDemand, TrafficHistory};
use ecconfigd_momentum::assumptions::STATS_PATH;
use ecconfigd_worktree::WorkingCopyPaths;
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::console::is_manager;
use super::loaded::last_loaded;
use super::services;
use super::shell::{NodeCommand, configured_command};
use crate::probe::is_own_address;
use crate::redaction::redactor;
use crate::state::AgentState;
use crate::{AgentEvent, Context};
use ecconfigd_services::Step;

/// The command that prints the counters, instead of Momentum's HTTP API. The console is never polled by default.
pub const VARIABLE: &str = "ECCFG_METRICS";
const FILE: &str = "traffic.json";
/// Locked during a reading and during a reload, so that neither overlaps with a reading.
const READING_LOCK: &str = "traffic.lock";
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a reload waits for a reading.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(1);
const LOCK_RETRY: Duration = Duration::from_millis(10);
/// The minimum time between two readings.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// When a node that has no traffic to report yet reports again.
const FIRST_REPORT: Duration = Duration::from_secs(12);

/// Identifies this boot of the machine. The clock of the history starts over with each one.
static BOOT: LazyLock<String> =
    LazyLock::new(|| fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default());

#[derive(Serialize, Deserialize)]
struct StoredHistory {
    boot: String,
    /// In milliseconds since the boot.
    written: u64,
    history: TrafficHistory,
}

/// Where the counters come from.
pub enum CounterSource {
    /// The command in [`VARIABLE`], or that of a service.
    Command(NodeCommand),
    /// The listener for Momentum's HTTP API.
    Stats(SocketAddr),
}

impl CounterSource {
    /// `stats_listener` is the one in the mail server's configuration. An invalid `environment` file is reported as the
    /// node's failure.
    pub fn of(
        context: Context<'_>,
        stats_listener: impl FnOnce() -> Option<SocketAddr>,
    ) -> Option<Self> {
        let of_services = services::for_all(context, Step::Metrics).ok()?;
        if let Some(command) = configured_command(context, VARIABLE).ok()?.or(of_services) {
            return Some(Self::Command(command));
        }
        // An address of another machine would report that machine's mail.
        let listener = stats_listener().filter(|listener| is_own_address(listener.ip()))?;
        (!is_manager(context)).then_some(Self::Stats(listener))
    }

    /// The text of the counters, or a sentence that says why there is none.
    pub fn fetch(&self, context: Context<'_>, time_limit: Duration) -> Result<Vec<u8>, String> {
        match self {
            Self::Stats(listener) => match get_local(*listener, STATS_PATH, time_limit) {
                Ok(body) => Ok(body.to_vec()),
                Err(error) => Err(format!("{self} {error}")),
            },
            Self::Command(command) => {
                let output =
                    command.shell(context, time_limit).run(|output| output.status.success());
                let output = output.map_err(|failure| failure.at_stage(FailureStage::Unknown));
                Ok(output.map_err(|failure| failure.without_secrets().last_line())?.stdout)
            }
        }
    }

    /// Parses the result of [`Self::fetch`].
    pub fn parse(&self, text: &[u8]) -> Result<CounterReading, String> {
        let verb = if matches!(self, Self::Stats(_)) { "returned" } else { "printed" };
        CounterReading::parse(text).map_err(|error| format!("{self} {verb} {error}"))
    }
}

impl fmt::Display for CounterSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(_) => f.write_str(VARIABLE),
            Self::Stats(listener) => write!(f, "http://{listener}{STATS_PATH}"),
        }
    }
}

/// The counters of this node's mail server.
pub struct MailCounters<'a> {
    context: Context<'a>,
    /// The state directory of the node's own working copy.
    directory: PathBuf,
    source: CounterSource,
    demand: TrafficDemand,
}

impl<'a> MailCounters<'a> {
    /// `None` if the node has no counters.
    pub fn of(context: Context<'a>) -> Option<Self> {
        let source = CounterSource::of(context, || last_loaded(context)?.stats_listener)?;
        let directory = WorkingCopyPaths::of(&context.layout.working_copy()).ok()?.state;
        let demand = AgentState::load(&directory).traffic_demand();
        Some(Self { context, directory, source, demand })
    }

    /// Takes the reading for the report of a timer's run.
    pub fn read_once(&self) {
        self.read_if_due(MIN_INTERVAL);
    }

    /// How soon the next report is due for the sake of the traffic.
    pub fn report_interval(&self) -> Option<Duration> {
        let requested = self.demand.interval.map(|seconds| Duration::from_secs(seconds.into()));
        requested.or_else(|| self.load().is_blank().then_some(FIRST_REPORT))
    }

    /// See [`TrafficHistory::follow_release`].
    pub fn follow_release(&self, release: ReleaseId, stable: Option<ReleaseId>) {
        self.update(|history| history.follow_release(now(), release, stable));
    }

    /// See [`TrafficHistory::exclude_probe`]. The round has just ended, and took `length`.
    pub fn exclude_probe(&self, length: Duration, rejections: u64) {
        // A reading is dated by its start, and may take a while.
        let start = now().saturating_sub((length + RELOAD_TIMEOUT).as_millis() as u64);
        self.update(|history| history.exclude_probe(start, rejections));
    }

    /// Reads the counters if the last attempt is at least `interval` ago. Returns the time until that is so again.
    fn read_if_due(&self, interval: Duration) -> Duration {
        let remaining = |history: &TrafficHistory| {
            history.idle_time(now()).map_or(Duration::ZERO, |idle| interval.saturating_sub(idle))
        };
        let Some(_lock) = self.lock_readings(Duration::ZERO) else { return MIN_INTERVAL };
        let before = self.load();
        if !remaining(&before).is_zero() {
            return remaining(&before);
        }
        let start = now();
        let reading = self.read(TIMEOUT);

        // Only the first failure is shown, or it would repeat with every reading.
        if let Err(error) = &reading
            && before.error().is_none()
        {
            self.context.emit(AgentEvent::CountersUnreadable { cause: error });
        }
        self.update(|history| {
            history.record(start, reading);
            if self.demand.interval.is_none() {
                history.expire(start);
            }
        });
        interval
    }

    /// Records a reading just before or after a reload. Gives up silently, because a command that is too slow for a
    /// reload may still be fast enough otherwise.
    fn read_quickly(&self, time_limit: Duration) {
        let start = now();
        if let Ok(reading) = self.read(time_limit) {
            self.update(|history| history.record(start, Ok(reading)));
        }
    }

    /// Fetches and parses the counters, and redacts the replies in them. Warns when they start to come from the
    /// console.
    fn read(&self, time_limit: Duration) -> Result<CounterReading, String> {
        let reading =
            self.source.fetch(self.context, time_limit).and_then(|text| self.source.parse(&text));
        let mut reading = reading.map_err(|error| sanitize(error.as_bytes()))?;
        // The history is stored where every user can read it.
        for reply in reading.replies.values_mut() {
            *reply = sanitize(&redactor(self.context).redact(reply.as_bytes()));
        }
        // The format shows this even if a script hides the console command.
        if reading.format == CounterFormat::Console
            && self.load().format() != Some(CounterFormat::Console)
        {
            self.context.emit(AgentEvent::PollingConsole);
        }
        Ok(reading)
    }

    /// Keeps others from reading the counters until the result is dropped. `None` if the lock is not free in time.
    fn lock_readings(&self, time_limit: Duration) -> Option<File> {
        let path = self.directory.join(READING_LOCK);
        let start = Instant::now();
        let file = File::open(&path).or_else(|_| File::create(&path)).ok()?;
        while file.try_lock().is_err() {
            if start.elapsed() >= time_limit {
                return None;
            }
            sleep(LOCK_RETRY);
        }
        Some(file)
    }

    /// A damaged history, or one from an earlier boot, is empty.
    fn load(&self) -> TrafficHistory {
        let text = fs::read(self.directory.join(FILE)).unwrap_or_default();
        let stored = serde_json::from_slice::<StoredHistory>(&text).ok();
        let stored = stored.filter(|stored| stored.boot == *BOOT && stored.written <= now());
        stored.map(|stored| stored.history).unwrap_or_default()
    }

    /// Applies `change` to the stored history, and only logs a failure. The file is not synced, because it does not
    /// outlive a boot.
    fn update(&self, change: impl FnOnce(&mut TrafficHistory)) {
        let update = || -> io::Result<()> {
            // The sampler, the probe and an update all change the history, and would overwrite each other's changes.
            let lock = File::open(&self.directory)?;
            lock.lock()?;
            let before = self.load();
            let mut history = before.clone();
            change(&mut history);
            if history == before {
                return Ok(());
            }
            let stored = StoredHistory { boot: BOOT.clone(), written: now(), history };
            let new = self.directory.join(format!("{FILE}.new"));
            fs::write(&new, serde_json::to_vec(&stored)?)?;
            fs::rename(new, self.directory.join(FILE))
        };
        if let Err(error) = update() {
            tracing::debug!("cannot store the traffic history: {error}");
        }
    }
}

/// The periodic task of `eccfg watch`. Returns the delay before its next run.
pub fn sample(context: Context<'_>) -> Duration {
    match MailCounters::of(context) {
        Some(counters) => {
            let interval = counters.demand.sample_interval();
            let start = Instant::now();
            let remaining = counters.read_if_due(interval);
            remaining.saturating_sub(start.elapsed()).max(LOCK_RETRY)
        }
        None => TrafficDemand::default().sample_interval(),
    }
}

/// Runs `reload` between two readings, so that the traffic before and after it can be told apart.
pub fn around_reload<E>(
    context: Context<'_>,
    reload: impl FnOnce() -> Result<(), E>,
) -> Result<(), E> {
    let Some(counters) = MailCounters::of(context) else {
        return reload();
    };
    let start = Instant::now();
    let history = counters.load();
    // A command that hangs must not delay a revert.
    let is_working = history.error().is_none();
    let lock = if is_working { counters.lock_readings(RELOAD_TIMEOUT) } else { None };
    if lock.is_some() && history.idle_time(now()).is_some_and(|idle| idle >= MIN_INTERVAL) {
        counters.read_quickly(RELOAD_TIMEOUT.saturating_sub(start.elapsed()));
    }

    counters.update(|history| history.begin_reload());
    reload()?;
    counters.update(|history| history.end_reload(now()));
    if lock.is_some() {
        counters.read_quickly(RELOAD_TIMEOUT);
    }
    Ok(())
}

/// The traffic for the node's report. `None` without counters, which is no fault.
pub fn report(context: Context<'_>, demand: TrafficDemand) -> Option<TrafficReport> {
    let counters = MailCounters::of(context)?;
    let history = counters.load();
    Some(if demand.interval.is_some() { history.series(now()) } else { history.total(now()) })
}

/// Milliseconds since the boot. All processes share this clock, and setting the time does not affect it.
fn now() -> u64 {
    let time = clock_gettime(ClockId::CLOCK_BOOTTIME).map(Duration::from).unwrap_or_default();
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
