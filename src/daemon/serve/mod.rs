//! Server startup, main loop and shutdown.

mod banner;
pub(super) mod certificate;
mod reload;
mod signals;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ecconfigd_base::events;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::supervisor::{self, TaskFailure};
use ecconfigd_control::App;
use ecconfigd_http::{Acceptor, ConnectionSlots, Drain, Listener, Ping};
use ecconfigd_routes::Server;
use tokio::sync::{mpsc, watch as signal};
use tokio::task::{self, JoinSet};
use tokio::time::timeout;

use self::reload::Reload;
use self::signals::{SignalRequest, Signals};
use super::args::Args;
use super::failure::{self, Failure};
use super::logging;
use super::start::backoff::FailureCount;
use super::start::{OpenedState, first_start, state_directory, system_limits};
use super::systemd::sockets::{self, PassedSockets};
use super::systemd::status::Status;
use super::systemd::{notify, watchdog};

/// Starts the server and runs it until it receives a signal to stop.
pub(crate) fn serve(args: &Args, passed: &mut PassedSockets) -> Result<(), Failure> {
    // These must run before any thread is spawned.
    system_limits::set_umask();
    system_limits::return_freed_memory();
    logging::start(args.level()).map_err(Failure::cannot_spawn_thread)?;
    args.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));

    let failures = FailureCount::of(&args.layout());
    failures.wait_and_count(passed);
    let result = start_and_run(args, passed, failures.clone());
    // Only a failure after which systemd restarts the server should delay the next start.
    let is_restarted = |failure: &Failure| !failure::is_permanent(failure.code().into());
    if !result.as_ref().is_err_and(is_restarted) {
        failures.reset();
    }
    result
}

/// Opens the server's files and sockets, and serves until a signal or a failure stops it.
fn start_and_run(
    args: &Args,
    passed: &mut PassedSockets,
    failures: FailureCount,
) -> Result<(), Failure> {
    let slots = ConnectionSlots::new(system_limits::raise_descriptors());
    let layout = args.layout();
    state_directory::check_available(&layout)?;
    first_start::create_state(&layout)?;
    state_directory::guard(&layout)?;
    let OpenedState { mut lock, certificate, store, runtime, port, log } = OpenedState::open(args)?;
    first_start::create_repositories(&store, &log)?;
    state_directory::mark_host(&layout);
    if args.witness && !log.is_witness() {
        tracing::warn!(
            "--witness is set, but this server is standalone and serves clients; once it is a cluster member, run \
             `systemctl restart ecconfigd`"
        );
    }
    let (stop, drain) = Drain::new();
    let app =
        Arc::new(App::new(&layout, store.clone(), log, certificate.tls().clone(), drain.clone())?);

    let listeners = sockets::listen(args, passed)?;
    let addresses = sockets::addresses(&listeners);
    let lock_file = layout.lock();
    lock.record_addresses(&addresses).map_err(|error| Failure::cannot_write(&lock_file, &error))?;
    port.store(addresses.first().map_or(0, SocketAddr::port), Ordering::Relaxed);
    let reload = Arc::new(Reload { app: app.clone(), certificate });
    reload::watch_accounts(&layout, app.log.clone());
    store.start_maintenance(layout.spool()).map_err(Failure::cannot_spawn_thread)?;
    runtime.spawn(supervisor::finite_task("failure count", failures.reset_when_stable()));
    let status = Arc::new(Status { addresses, app });
    let running = RunningServer { layout, status, reload, slots, stop, drain };
    let result = runtime.block_on(running.run(listeners));
    // A thread that is blocked on an unresponsive disk must not prevent the exit.
    runtime.shutdown_timeout(SHUTDOWN_WORK_TIMEOUT);
    notify::finish();
    tracing::info!("stopped");
    result
}

/// How long blocking work may continue after the last connection has closed.
const SHUTDOWN_WORK_TIMEOUT: Duration = Duration::from_secs(2);

struct RunningServer {
    layout: Layout,
    status: Arc<Status>,
    reload: Arc<Reload>,
    slots: ConnectionSlots,
    stop: signal::Sender<bool>,
    drain: Drain,
}

impl RunningServer {
    /// Accepts connections until a signal or a failure, then finishes the requests in flight and saves the state.
    async fn run(self, listeners: Vec<Listener>) -> Result<(), Failure> {
        let mut signals = Signals::listen()
            .map_err(|error| Failure::system(format!("cannot install signal handlers: {error}")))?;
        let server = Arc::new(Server::start(self.status.app.clone()));
        let mut acceptors = JoinSet::new();
        let mut pings = Vec::new();
        for listener in listeners {
            let (ping, pinged) = mpsc::channel(1);
            pings.push(ping);
            let tls = self.status.app.tls.clone();
            let drain = self.drain.clone();
            let acceptor = Acceptor::new(server.clone(), tls, drain, self.slots.clone(), pinged);
            acceptors.spawn(supervisor::task("accept", acceptor.run(listener)));
        }
        self.start_background_tasks(pings);
        let status = self.announce();
        tokio::spawn(supervisor::task("status line", self.status.clone().send_changes(status)));

        let result = tokio::select! {
            // A log failure can make dependent tasks fail too, so check the log first.
            biased;
            cause = self.status.app.log.failed() => Err(Failure::log_failed(&cause)),
            failure = supervisor::failure() => Err(task_failed(&failure)),
            () = self.handle_signals(&mut signals) => Ok(()),
        };
        // Failures are no longer monitored, so tasks may end as the server stops.
        notify::stopping();
        self.status.app.log.prepare_stop().await;
        // The acceptors may already have exited.
        let _ = self.stop.send(true);
        wait_until_drained(acceptors, signals).await;
        self.status.app.log.stop().await;
        let app = self.status.app.clone();
        let saved = task::spawn_blocking(move || app.save());
        let _ = timeout(SHUTDOWN_WORK_TIMEOUT, saved).await;
        result
    }

    /// `pings` has a channel to each acceptor, through which the watchdog checks that it still responds.
    fn start_background_tasks(&self, pings: Vec<mpsc::Sender<Ping>>) {
        tokio::spawn(supervisor::task("malloc_trim", system_limits::trim_continuously()));
        tokio::spawn(supervisor::task(
            "certificate",
            certificate::keep_current(self.reload.certificate.clone()),
        ));
        self.status.app.start_tasks();
        if let Some(limit) = sd_notify::watchdog_enabled() {
            let watchdog = watchdog::run(self.status.app.clone(), pings, self.drain.clone(), limit);
            tokio::spawn(supervisor::task("watchdog", watchdog));
        }
    }

    /// Reloads on SIGHUP. Returns on a stop signal, even during a reload.
    async fn handle_signals(&self, signals: &mut Signals) {
        loop {
            match signals.next().await {
                SignalRequest::Stop(signal) => return log_stopping(signal),
                SignalRequest::Reload => tracing::info!("received SIGHUP, reloading"),
            }
            notify::reloading();
            tokio::select! {
                () = self.reload.everything() => {}
                signal = signals.stop() => return log_stopping(signal),
            }
            notify::ready(&self.status.line());
        }
    }

    /// Reports the start to the log, the terminal and systemd. Returns the status line that was sent.
    fn announce(&self) -> String {
        let version = ecconfigd_base::version::full();
        let status = self.status.line();
        tracing::info!(message_id = events::STARTED, "ecconfigd {version} started: {status}");
        banner::print(&self.layout, &self.status.addresses, self.status.app.tls.fingerprint());
        notify::ready(&status);
        status
    }
}

fn task_failed(TaskFailure { task, cause }: &TaskFailure) -> Failure {
    tracing::error!(message_id = events::TASK_FAILED, task, "background task {task:?} {cause}");
    Failure::internal(format!("exiting because background task {task:?} failed"))
}

fn log_stopping(signal: &str) {
    tracing::info!(message_id = events::STOPPING, "received {signal}, stopping");
}

/// Waits until the acceptors have drained, or until a second stop signal arrives.
async fn wait_until_drained(mut acceptors: JoinSet<()>, mut signals: Signals) {
    let finished = async { while acceptors.join_next().await.is_some() {} };
    tokio::select! {
        () = finished => {}
        signal = signals.stop_again() => {
            tracing::warn!("received a second {signal}, aborting requests in flight");
        }
    }
}
