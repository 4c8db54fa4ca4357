//! `eccfg watch`: updates the working copy as soon as the server has a new revision.
//!
//! It long-polls the server, so it is idle while nothing changes. Each update is the same as `eccfg pull --auto`.
//! [`jitter`] spreads the requests of many nodes over time.
//!
//! A server is *impaired* if it reports a problem of its own. A connection has `avoids_impaired` turned off when
//! the node has had to settle for such a server.

pub mod jitter;
mod periodic;

use std::fs::File;
use std::process::exit;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_client as client;
use ecconfigd_client::{HeadsResponse, Remote, SubclusterHead, WaveEntry};
use ecconfigd_fleet::probe::ROUND_INTERVAL;
use ecconfigd_momentum::Address;
use ecconfigd_worktree as worktree;
use ecconfigd_worktree::{MergeStrategy, WorkingCopy};
use parking_lot::{RwLock, RwLockReadGuard};
use tokio::signal::unix::{SignalKind, signal};

use self::jitter::{RetryDelays, at_least_half, up_to};
use self::periodic::{MAX_PAUSE, wake_all};
use super::drift::expire_scan;
use super::heads::poll_heads;
use super::monitor::{self, Finding};
use super::probe::status;
use super::pull::{WAITING_INTERVAL, check_until_decided, pull};
use super::report::{announce_watch, report_disk_error};
use super::update::{OlderRevision, Update, UpdateMode, UpdateResult, working_copy_to_update};
use crate::mail_server::traffic;
use crate::mail_server::traffic::MailCounters;
use crate::{AgentEvent, AgentHost, Context, Error, Login, lock};

/// The duration of a long poll, slightly below the server's limit.
const MAX_WAIT: Duration = Duration::from_secs(290);
/// Servers take whole seconds, and 0 is not a long poll.
const MIN_WAIT: Duration = Duration::from_secs(1);
/// The long-poll timeout while the node watches a release, or looks for one that works.
const WATCHED_WAIT: Duration = Duration::from_secs(20);
/// The long-poll timeout on an impaired server.
const IMPAIRED_WAIT: Duration = Duration::from_secs(20);
/// The shortest time between health checks, in case their time cannot be recorded.
const MIN_HEALTH_PAUSE: Duration = Duration::from_millis(500);
/// The delay before retrying a postponed or failed update.
const UPDATE_RETRY: Duration = Duration::from_secs(60);
/// The delay while the node waits for a repair of its `environment` file.
const QUICK_RETRY: Duration = Duration::from_secs(5);
/// How many updates use the same open repositories. They keep deleted packs open, and their caches grow.
const UPDATES_PER_OPENING: u32 = 16;
/// The polling interval for a server that does not support long polls.
const POLL_INTERVAL: Duration = Duration::from_secs(60);
/// When a server stops, its nodes spread their reconnects randomly over this period.
const RECONNECT_SPREAD: Duration = Duration::from_secs(5);

const MODE: UpdateMode = UpdateMode {
    is_automatic: true,
    skips_if_locked: false,
    strategy: MergeStrategy::Abort,
    allows_older: false,
    retries_rejected: false,
    entry: WaveEntry::Planned,
};

/// Creates the host for one of the threads of [`watch`].
pub type NewHost<'a> = &'a dyn Fn() -> Result<Box<dyn AgentHost + Send>, Error>;

/// Keeps the node up to date until `shutdown` ends the process.
///
/// # Errors
/// The first error that a retry cannot fix.
pub fn watch(context: Context<'_>, shutdown: Shutdown, new_host: NewHost<'_>) -> Result<(), Error> {
    let mut watch = Watch {
        context,
        shutdown,
        current_error: None,
        update_error: None,
        announcement: None,
        origin: None,
    };
    // The checks know no server, so they would return to a snapshot from a release that may be good.
    if monitor::can_resume_trial(context)
        && let Err(error) = watch.pull()
    {
        watch.report_error_once(&error);
    }
    start_checks(context, new_host, &watch.shutdown)?;
    periodic::spawn(context, new_host, "traffic", traffic::sample)?;
    let mut retry_delays = RetryDelays::default();
    loop {
        let result = match watch.follow_server(&mut retry_delays) {
            Err(Error::Older { .. }) => watch.pull(),
            result => result,
        };
        match result {
            Ok(()) => {}
            Err(error) if is_transient(&error) => {
                watch.report_error_once(&error);
                report_disk_error(context, &error);
                watch.check_without_server();
            }
            // The service manager restarts eccfg as root, which may fix the cause.
            Err(error) => {
                // The checks end with the process, so this one waits for theirs and has to come to a decision.
                let _only_check = watch.shutdown.0.write();
                if let Err(error) = check_until_decided(context, MODE) {
                    context.emit(AgentEvent::Failed(&error));
                }
                return Err(error);
            }
        }
        wake_all();
        thread::sleep(retry_delays.next());
    }
}

/// Starts the checks of the mail server. Each has a thread, so that a slow one never delays a revert.
fn start_checks(
    context: Context<'_>,
    new_host: NewHost<'_>,
    shutdown: &Shutdown,
) -> Result<(), Error> {
    let mut act = finding_handler(shutdown.clone());
    periodic::spawn(context, new_host, "health", move |context| {
        let mut pause = monitor::until_health_check(context);
        if pause == Some(Duration::ZERO) {
            act(context, monitor::check_health(context));
            pause = monitor::until_health_check(context).map(|pause| pause.max(MIN_HEALTH_PAUSE));
        }
        pause.unwrap_or(MAX_PAUSE)
    })?;
    let mut act = finding_handler(shutdown.clone());
    periodic::spawn(context, new_host, "probe", move |context| {
        if !monitor::is_probing(context) {
            return MAX_PAUSE;
        }
        let start = Instant::now();
        act(context, monitor::probe(context));
        // Sleeps, because a wakeup must not shorten the time between two rounds.
        thread::sleep(ROUND_INTERVAL.saturating_sub(start.elapsed()));
        Duration::ZERO
    })?;
    periodic::spawn(context, new_host, "probe-status", |context| {
        if status::refresh(context) { MAX_PAUSE } else { UPDATE_RETRY }
    })
}

/// Returns a function that acts on what a check has found.
fn finding_handler(shutdown: Shutdown) -> impl FnMut(Context<'_>, Option<Finding>) {
    let mut last_error = None;
    move |context, finding| {
        let Some(finding) = finding else { return };
        // A signal must not end the process in the middle of a revert.
        let _postponed = shutdown.postpone();
        let result = finding.act(context, MODE);
        if let Err(error) = &result {
            report_disk_error(context, error);
            // A lasting error would otherwise be printed in every round.
            if Some(error.to_string()) != last_error || matches!(error, Error::Rejected { .. }) {
                context.emit(AgentEvent::Failed(error));
            }
        }
        last_error = result.err().map(|error| error.to_string());
        wake_all();
    }
}

/// Whether a retry may succeed without intervention.
fn is_transient(error: &Error) -> bool {
    use client::Error::{Authentication, Local, UnknownNode};
    error.is_from_disk()
        || !matches!(
            error,
            Error::File { .. }
                | Error::Host { .. }
                | Error::Worktree(worktree::Error::File { .. } | worktree::Error::Git(_))
                | Error::Remote(Authentication(_) | Local(_) | UnknownNode(_))
        )
}

struct Watch<'a> {
    context: Context<'a>,
    shutdown: Shutdown,
    /// The last error reported. Cleared when the server responds again.
    current_error: Option<Message>,
    /// The error of the last update, if that is retried quickly.
    update_error: Option<Message>,
    /// See [`announce_watch`].
    announcement: Option<File>,
    /// The working copy's server when the current connection was chosen.
    origin: Option<Address>,
}

/// What one poll of a server leaves for the next.
#[derive(Default)]
struct PollState {
    heads: Vec<SubclusterHead>,
    etag: Option<String>,
    /// The time until the next update, if that is due before the long poll ends.
    update_after: Option<Duration>,
    /// When the next update is due, while polls end earlier to report the traffic.
    update_due: Option<Instant>,
    /// The working copy as the last update left it.
    opened: Option<OpenedWorkingCopy>,
}

/// A working copy that stays open between polls.
struct OpenedWorkingCopy {
    working_copy: WorkingCopy,
    /// The number of updates since it was opened.
    updates: u32,
}

impl PollState {
    /// Takes the working copy of the last poll, or opens it if there is none or another eccfg has replaced it.
    fn take_working_copy(&mut self, context: Context<'_>) -> Result<OpenedWorkingCopy, Error> {
        match self.opened.take() {
            Some(opened) if opened.working_copy.is_current() => Ok(opened),
            _ => {
                Ok(OpenedWorkingCopy { working_copy: working_copy_to_update(context)?, updates: 0 })
            }
        }
    }

    /// Stores a response, and returns the delay before the next poll. That is zero if the server supports long polls.
    /// If it sends no ETag, or `is_early` without anything new, it does not, and polling at once would be a busy loop.
    fn record_response(&mut self, response: HeadsResponse, is_early: bool) -> Duration {
        let supports_long_polls = match response {
            HeadsResponse::Heads { heads, etag } if etag.is_none() || etag != self.etag => {
                self.heads = heads;
                self.etag = etag;
                self.etag.is_some()
            }
            _ => !is_early,
        };
        if supports_long_polls { Duration::ZERO } else { at_least_half(POLL_INTERVAL) }
    }
}

impl Watch<'_> {
    /// Connects to the first server that can serve this node, and polls it until that fails. An impaired server gets
    /// only one long poll, because a healthy one may have become reachable.
    fn follow_server(&mut self, retry_delays: &mut RetryDelays) -> Result<(), Error> {
        lock::recover_update(self.context)?;
        let host = self.context.host;
        let working_copy = host.open_working_copy()?;
        let servers = host.servers(&working_copy)?;
        self.origin = Some(working_copy.origin()?);
        drop(working_copy);
        let mut state = PollState::default();
        let mut delay = Duration::ZERO;
        let mut remote = host.with_failover(&servers, Login::Service, &mut |remote| {
            // The ETag and the heads of a server that has failed do not apply to the next one.
            state = PollState::default();
            delay = self.poll_and_update(remote, &mut state)?;
            Ok(())
        })?;
        loop {
            retry_delays.reset();
            thread::sleep(delay);
            delay = self.poll_and_update(&mut remote, &mut state)?;
            if !remote.options.avoids_impaired {
                return Ok(());
            }
        }
    }

    /// Polls once, and updates the working copy if the response is new or an update is due anyway, as for a retry
    /// or a health check. Returns the delay before the next poll.
    fn poll_and_update(
        &mut self,
        remote: &mut Remote,
        state: &mut PollState,
    ) -> Result<Duration, Error> {
        let start = Instant::now();
        let update_due = match state.update_due.take() {
            Some(due) => due,
            None => start + at_least_half(state.update_after.unwrap_or(MAX_WAIT)),
        };
        let until_update = update_due.saturating_duration_since(start).max(MIN_WAIT);
        let wait = self.poll_timeout(remote, until_update);

        let mut opened = state.take_working_copy(self.context)?;
        let response = self.poll(remote, &opened.working_copy, state.etag.as_deref(), wait)?;
        let has_new_members = self.context.host.learn_members(remote);
        if matches!(response, HeadsResponse::Unchanged { is_closing: true }) {
            return Ok(up_to(RECONNECT_SPREAD));
        }

        // A new member list is a good reason for the server to end the long poll early.
        let is_early = start.elapsed() < wait / 2 && !has_new_members;
        let is_unchanged = matches!(response, HeadsResponse::Unchanged { .. });
        if is_unchanged && !is_early && wait < until_update {
            // The poll was cut short by `poll_timeout`, and no update is due yet.
            state.update_due = Some(update_due);
            state.opened = Some(opened);
            return Ok(Duration::ZERO);
        }
        let delay = state.record_response(response, is_early);

        // Scan for local edits while the node is idle. The scan would otherwise fall due during the next long poll,
        // and compete with an update.
        if start.elapsed() >= MAX_WAIT / 2 && is_unchanged {
            expire_scan(&opened.working_copy);
        }
        state.update_after = self.update(remote, &mut opened.working_copy, &state.heads)?;
        // After an error or a postponed update, cluster.boot may name another subcluster, so it is opened again.
        if state.update_after.is_none() && opened.updates < UPDATES_PER_OPENING {
            opened.updates += 1;
            state.opened = Some(opened);
        }
        Ok(delay)
    }

    /// Sends one long poll, which the server holds for up to `wait`. Fails if the node has been relocated to another
    /// server or key meanwhile, so that the caller connects again.
    fn poll(
        &mut self,
        remote: &mut Remote,
        working_copy: &WorkingCopy,
        etag: Option<&str>,
        wait: Duration,
    ) -> Result<HeadsResponse, Error> {
        if self.announcement.is_none() {
            self.announcement = announce_watch(self.context);
        }
        let response = poll_heads(self.context, remote, working_copy, etag, wait, MODE.entry)?;
        let origin = working_copy.origin()?;
        if self.origin.as_ref() != Some(&origin) {
            return Err(Error::refused(
                format!(
                    "disconnecting from {}, because this node was relocated to {origin}",
                    remote.address()
                ),
                [],
            ));
        }
        if !self.context.host.still_trusts(remote) {
            let server = remote.address();
            return Err(Error::refused(
                format!("disconnecting from {server}, whose key is no longer trusted"),
                [],
            ));
        }
        self.context.reread_environment();
        self.report_reconnection(remote);

        Ok(response)
    }

    /// How long the server may hold the next poll: until an update, a report or a try of another server is due.
    fn poll_timeout(&self, remote: &Remote, until_update: Duration) -> Duration {
        let mut wait = until_update;
        // Reports share the long poll's connection, so that they arrive in order.
        if let Some(counters) = MailCounters::of(self.context)
            && let Some(until_report) = counters.report_interval()
        {
            wait = wait.min(until_report);
        }
        if !remote.options.avoids_impaired {
            wait = wait.min(at_least_half(IMPAIRED_WAIT));
        }
        wait
    }

    /// Called when a server has an older revision or assignment than this node. The node downgrades if a majority
    /// confirms it.
    fn pull(&self) -> Result<(), Error> {
        let _postponed = self.shutdown.postpone();
        pull(self.context, MODE)
    }

    /// Starts the rounds of a revert that fall due while no server responds.
    fn check_without_server(&self) {
        let _postponed = self.shutdown.postpone();
        if let Err(error) = monitor::check_without_server(self.context, MODE) {
            self.context.emit(AgentEvent::Failed(&error));
        }
    }

    /// Updates the working copy. Returns the time until the next update, if that is due even without a new assignment.
    fn update(
        &mut self,
        remote: &mut Remote,
        working_copy: &mut WorkingCopy,
        heads: &[SubclusterHead],
    ) -> Result<Option<Duration>, Error> {
        let _postponed = self.shutdown.postpone();
        let Some(update) = Update::prepare(self.context, MODE)? else {
            return Ok(Some(UPDATE_RETRY));
        };
        lock::refresh(self.context, working_copy)?;
        update.follow_cluster_boot(working_copy)?;
        // If the subcluster has changed during the poll, the response is for the previous one.
        let is_usable =
            heads.iter().any(|head| head.name == working_copy.own_checkout().subcluster);
        let heads = is_usable.then(|| heads.to_vec());
        let result = update.run(remote, working_copy, heads, OlderRevision::Rejected);
        wake_all();

        // An error that is returned ends the connection. Those that a new one cannot fix are reported here.
        let next_check = update.is_watched.get().then_some(WATCHED_WAIT);
        let context = self.context;
        let previous_error = self.update_error.take();
        match result {
            Ok(UpdateResult::Postponed) => Ok(next_check.or(Some(UPDATE_RETRY))),
            Ok(UpdateResult::Waiting) => Ok(Some(WAITING_INTERVAL)),
            Ok(_) => Ok(next_check),
            Err(error @ Error::InvalidEnvironment { .. }) => {
                self.update_error = Some(error.to_message());
                if previous_error != self.update_error {
                    context.emit(AgentEvent::Failed(&error));
                }
                Ok(Some(QUICK_RETRY))
            }
            // The user has to act, or the mail server has to recover. Either can happen at any time.
            Err(
                error @ (Error::Refused(_)
                | Error::Worktree(_)
                | Error::Reload(_)
                | Error::FailingEdits(_)),
            ) if is_transient(&error) => {
                context.emit(AgentEvent::Failed(&error));
                Ok(next_check.or(Some(UPDATE_RETRY)))
            }
            // There is nothing to retry until a newer revision arrives.
            Err(error @ Error::Rejected { is_repeat, .. }) => {
                if !is_repeat {
                    context.emit(AgentEvent::Failed(&error));
                }
                Ok(next_check)
            }
            Err(error) => Err(error),
        }
    }

    /// Reports an error unless it is the same as the previous one.
    fn report_error_once(&mut self, error: &Error) {
        let text = error.to_message();
        if self.current_error.as_ref() != Some(&text) {
            self.context.emit(AgentEvent::Failed(error));
            self.current_error = Some(text);
        }
    }

    fn report_reconnection(&mut self, remote: &Remote) {
        if self.current_error.take().is_some() {
            self.context.emit(AgentEvent::Reconnected(remote.address()));
        }
    }
}

/// Waits for SIGTERM or SIGINT on a separate thread, and then exits with status 0.
#[derive(Clone)]
pub struct Shutdown(Arc<RwLock<()>>);

impl Shutdown {
    /// Installs the signal handlers.
    pub fn listen() -> Result<Self, Error> {
        let failed = |error| Error::refused(format!("cannot install signal handlers: {error}"), []);
        let busy = Arc::new(RwLock::new(()));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        let runtime = runtime.map_err(failed)?;
        let entered = runtime.enter();
        let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        drop(entered);

        let watched = busy.clone();
        let exit_on_signal = move || {
            runtime.block_on(async {
                tokio::select! {
                    _ = terminate.recv() => {}
                    _ = interrupt.recv() => {}
                }
            });
            // Waits for the guards of `postpone`, so that no trial is interrupted.
            let _idle = watched.write();
            exit(0);
        };
        thread::Builder::new().name("signals".into()).spawn(exit_on_signal).map_err(failed)?;
        Ok(Self(busy))
    }

    /// Keeps the process alive until the guard is dropped.
    fn postpone(&self) -> RwLockReadGuard<'_, ()> {
        self.0.read()
    }
}
