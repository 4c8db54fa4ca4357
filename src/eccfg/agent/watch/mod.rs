//! `eccfg watch`: updates the working copy as soon as the server has a new revision.
//!
//! It long-polls the server, so it is idle while nothing changes. Each update is the same as `eccfg pull --auto`.
//! [`jitter`] spreads the requests of many nodes over time.

mod jitter;

use std::convert::Infallible;
use std::process::{self, exit};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use ecconfigd_base::{files, print};
use ecconfigd_client as client;
use ecconfigd_client::{HeadsResponse, Remote, SubclusterHead};
use ecconfigd_worktree as worktree;
use ecconfigd_worktree::MergeStrategy;
use parking_lot::{Mutex, MutexGuard};
use tokio::signal::unix::{SignalKind, signal};

use self::jitter::{RetryDelays, at_least_half, up_to};
use super::heads::poll_heads;
use super::pull::pull;
use super::update::{UpdateMode, UpdateResult, update_to, working_copy_to_update};
use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// The duration of a long poll, slightly below the server's limit.
const MAX_WAIT: Duration = Duration::from_secs(290);
/// The long-poll timeout while a rollout is waiting for this node. The health check runs after each poll.
const WATCHED_WAIT: Duration = Duration::from_secs(20);
/// The delay before retrying a postponed or failed update.
const UPDATE_RETRY: Duration = Duration::from_secs(60);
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
};

/// Runs until a signal arrives or a permanent error occurs.
pub fn run(session: &Session) -> Result<(), Error> {
    let mut watch = Watch { session, shutdown: Shutdown::listen()?, current_error: None };
    exit_on_replacement(session)?;
    let mut retry_delays = RetryDelays::default();
    loop {
        let error = match watch.follow_server(&mut retry_delays) {
            Err(Error::Older { .. }) => watch.pull(),
            Err(error) => Err(error),
            Ok(never) => match never {},
        };
        match error {
            Ok(()) => {}
            Err(error) if is_transient(&error) => watch.print_error_once(&error),
            // The service manager restarts eccfg as root, which may fix the cause.
            Err(error) => return Err(error),
        }
        thread::sleep(retry_delays.next());
    }
}

/// Exits if the directory that holds the working copy is replaced, for example by a late mount. Revisions installed in
/// the old directory would otherwise be missed, because the server does not announce them again.
fn exit_on_replacement(session: &Session) -> Result<(), Error> {
    let directory = session.layout.etc();
    let cause = "moved, unmounted or covered by a mount while eccfg watch was running";
    let error = Error::file(&directory)(io::Error::other(cause));
    let (message, code) = (error.to_string(), error.exit_code());
    let exit = move || {
        print::error(message);
        process::exit(code.into());
    };
    match files::on_replacement(directory.clone(), exit) {
        // The node has not been bootstrapped yet.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        watched => watched.map_err(Error::file(&directory)),
    }
}

/// Whether a retry may succeed without intervention.
fn is_transient(error: &Error) -> bool {
    use client::Error::{Authentication, Local, UnknownNode};
    !matches!(
        error,
        Error::File { .. }
            | Error::NoStoredPassword(_)
            | Error::Worktree(worktree::Error::File { .. } | worktree::Error::Git(_))
            | Error::Remote(Authentication(_) | Local(_) | UnknownNode(_))
    )
}

struct Watch<'a> {
    session: &'a Session,
    shutdown: Shutdown,
    /// The last error printed. Cleared when the server responds again.
    current_error: Option<String>,
}

/// The server's last response.
#[derive(Default)]
struct ServerState {
    heads: Vec<SubclusterHead>,
    etag: Option<String>,
    /// Whether the working copy still needs to be updated to these revisions.
    is_update_due: bool,
}

impl Watch<'_> {
    /// Connects to the first server that can serve this node, and polls it until that fails.
    fn follow_server(&mut self, retry_delays: &mut RetryDelays) -> Result<Infallible, Error> {
        self.session.recover_update()?;
        let servers = self.session.servers(Some(&self.session.working_copy()?))?;
        let mut state = ServerState::default();
        let (mut remote, mut delay) =
            self.session.with_failover(&servers, LoginAs::Service, |remote| {
                state = ServerState::default();
                self.poll_and_update(remote, &mut state)
            })?;
        loop {
            retry_delays.reset();
            thread::sleep(delay);
            delay = self.poll_and_update(&mut remote, &mut state)?;
        }
    }

    /// Polls once and updates the working copy. Returns the delay before the next poll.
    fn poll_and_update(
        &mut self,
        remote: &mut Remote,
        state: &mut ServerState,
    ) -> Result<Duration, Error> {
        let is_watched = state.heads.iter().any(|head| head.watched);
        let wait = at_least_half(match state.is_update_due {
            true => UPDATE_RETRY,
            false if is_watched => WATCHED_WAIT,
            false => MAX_WAIT,
        });
        let start = Instant::now();
        let working_copy = working_copy_to_update(self.session)?;
        let response =
            poll_heads(self.session, remote, &working_copy, state.etag.as_deref(), wait)?;
        drop(working_copy);
        self.print_recovery(remote);
        // A new member list ends the long poll, too.
        let has_new_members = self.session.learn_members(remote);
        let is_early = start.elapsed() < wait / 2 && !has_new_members;
        let delay = match response {
            HeadsResponse::Unchanged { is_closing: true } => {
                return Ok(up_to(RECONNECT_SPREAD));
            }
            HeadsResponse::Heads { heads, etag } if etag.is_none() || etag != state.etag => {
                (state.heads, state.etag) = (heads, etag);
                // Without an ETag there can be no long poll.
                match state.etag {
                    None => at_least_half(POLL_INTERVAL),
                    Some(_) => Duration::ZERO,
                }
            }
            _ if is_early => at_least_half(POLL_INTERVAL),
            _ => Duration::ZERO,
        };
        state.is_update_due = self.update(remote, &state.heads)?;
        Ok(delay)
    }

    /// Called when every server has an older revision than this node. The node downgrades if a majority confirms it.
    fn pull(&self) -> Result<(), Error> {
        let _postponed = self.shutdown.postpone();
        pull(self.session, MODE)
    }

    /// Updates the working copy. Returns whether the update has to be retried.
    fn update(&self, remote: &mut Remote, heads: &[SubclusterHead]) -> Result<bool, Error> {
        let _postponed = self.shutdown.postpone();
        match update_to(self.session, MODE, remote, heads.to_vec()) {
            Ok(result) => Ok(result == UpdateResult::Postponed),
            // The user has to act, or the mail server has to recover. Either can happen at any time.
            Err(error @ (Error::Refused { .. } | Error::Worktree(_) | Error::Reload(_)))
                if is_transient(&error) =>
            {
                self.session.output.error(error.with_hints());
                Ok(true)
            }
            // There is nothing to retry until a newer revision arrives.
            Err(error @ Error::Rejected { is_repeat, .. }) => {
                if !is_repeat {
                    self.session.output.error(error.with_hints());
                }
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Prints an error unless it is the same as the previous one.
    fn print_error_once(&mut self, error: &Error) {
        let error = error.with_hints();
        if self.current_error.as_ref() != Some(&error) {
            self.session.output.error(&error);
            self.current_error = Some(error);
        }
    }

    fn print_recovery(&mut self, remote: &Remote) {
        if self.current_error.take().is_some() {
            self.session.output.info(format_args!("Reconnected to {}.", remote.address()));
        }
    }
}

/// Waits for SIGTERM or SIGINT on a separate thread, and then exits with status 0.
pub struct Shutdown(Arc<Mutex<()>>);

impl Shutdown {
    pub fn listen() -> Result<Self, Error> {
        let failed = |error| Error::refused(format!("cannot install signal handlers: {error}"), []);
        let busy = Arc::new(Mutex::new(()));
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
            let _idle = watched.lock();
            exit(0);
        };
        thread::Builder::new().name("signals".into()).spawn(exit_on_signal).map_err(failed)?;
        Ok(Self(busy))
    }

    /// Keeps the process alive until the guard is dropped.
    pub fn postpone(&self) -> MutexGuard<'_, ()> {
        self.0.lock()
    }
}
