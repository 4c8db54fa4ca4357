//! Connects a command to the first of this node's servers that can handle it.

pub mod best_effort;
mod failover;
pub mod subcluster;
pub mod trust;

use std::cell::Cell;

use ecconfigd_agent::NodeIdentity;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::trust::TrustStore;
use ecconfigd_client::{
    ConnectOptions, ConnectionError, Credentials, PasswordSource, Remote, SubclusterHead,
};
use ecconfigd_momentum::Address;
use ecconfigd_tls::KeyId;
use ecconfigd_worktree::{BOOT, Checkout, WorkingCopy};
use rustls::ClientConfig;

use self::failover::Learned;
use crate::Error;
use crate::login::password::load_service_credentials;
use crate::login::{LoginAs, api_token};
use crate::output::Output;
use crate::session::Session;
use crate::user::{BOOTSTRAP_HINT, LOGIN_HINT, is_node};

/// Warns once per outage, because `eccfg watch` looks for a healthy server repeatedly.
#[derive(Default)]
pub struct ImpairmentWarning {
    is_printed: Cell<bool>,
}

impl ImpairmentWarning {
    fn print(&self, output: Output, server: &Address, reason: &str) {
        if !self.is_printed.replace(true) {
            output.warn(format!("no healthy server is reachable; trying {server}\n{reason}"));
        }
    }

    fn reset(&self) {
        self.is_printed.set(false);
    }
}

impl Session {
    /// Connects to a server that can serve the subcluster of this checkout.
    pub fn connect(
        &self,
        working_copy: &WorkingCopy,
        checkout: &Checkout,
        login: LoginAs,
    ) -> Result<Remote, Error> {
        let servers = self.servers(Some(working_copy))?;
        let request = |remote: &mut Remote| {
            subcluster::authorize_checkout(self, working_copy.own_checkout())?;
            Ok(remote.branch(&checkout.subcluster, BOOT)?)
        };
        let (remote, _) = self.with_failover(&servers, login, request)?;
        Ok(remote)
    }

    /// Connects to one of this node's servers, with or without a working copy. Also returns the heads of all
    /// subclusters, which are requested to check that the server is usable.
    pub fn connect_to_any(&self, login: LoginAs) -> Result<(Remote, Vec<SubclusterHead>), Error> {
        let working_copy = WorkingCopy::open(&self.paths()?)?;
        if working_copy.is_none() && self.user.is_none() {
            ensure_some_server(&self.layout)?;
        }
        let servers = self.servers(working_copy.as_ref())?;
        let request = |remote: &mut Remote| Ok(remote.subclusters(&[])?);
        self.with_failover(&servers, login, request)
    }

    /// The named subcluster, or else that of `--subcluster`, or else the working copy's.
    pub fn subcluster_or_own(&self, named: Option<&str>) -> Result<String, Error> {
        match named.or(self.options.subcluster.as_deref()) {
            Some(name) => Ok(name.to_owned()),
            None if self.user.as_ref().is_some_and(|user| user.checkout.is_none()) => {
                Err(Error::usage(
                    "no subcluster was given",
                    [
                        "add `--subcluster NAME`, or run the command in a checkout",
                        "to list the subclusters, run `eccfg subcluster clusters`",
                    ],
                ))
            }
            None => {
                subcluster::chosen_subcluster(self, self.working_copy_for_names()?.own_checkout())
            }
        }
    }

    /// This node's servers, in the order they are tried.
    pub fn servers(&self, working_copy: Option<&WorkingCopy>) -> Result<Vec<Address>, Error> {
        if let Some(working_copy) = working_copy {
            self.learn_members_locally(working_copy);
        }
        self.stored_servers(working_copy)
    }

    /// Like [`Self::servers`], but does not update the stored list from a server on this machine.
    pub fn stored_servers(
        &self,
        working_copy: Option<&WorkingCopy>,
    ) -> Result<Vec<Address>, Error> {
        let origin = match &self.user {
            Some(user) => Some(user.server.clone()),
            None => working_copy.map(WorkingCopy::origin).transpose()?,
        };
        let mut learned = Learned::default();
        if let Some(known) = self.known_members()?
            && let Some(origin) = &origin
        {
            let known = known.for_origin(&origin.with_default_port());
            learned.members = known.addresses();
            learned.is_origin_removed = known.is_origin_removed(&TrustStore::load(&self.layout)?);
        }
        Ok(failover::addresses(self.cluster_boot()?.as_ref(), origin.as_ref(), learned))
    }

    /// Runs `request` against each server until one succeeds. Returns that connection and the result. An impaired
    /// server is used only if no healthy one responds.
    ///
    /// # Errors
    /// The error from `request` if another server would fail the same way, otherwise all servers' errors.
    pub fn with_failover<T>(
        &self,
        servers: &[Address],
        login: LoginAs,
        mut request: impl FnMut(&mut Remote) -> Result<T, Error>,
    ) -> Result<(Remote, T), Error> {
        let mut untried = servers;
        let mut failures = Vec::new();
        let mut impaired = Vec::new();
        let mut has_healthy_server = false;
        while !untried.is_empty() {
            // With an impaired server to fall back on, do not wait for another one to restart.
            let options =
                ConnectOptions { avoids_impaired: true, skips_restarting: !impaired.is_empty() };
            let mut remote = match connect(self, untried, login, options) {
                Ok(remote) => remote,
                Err(error)
                    if !error.is_server_specific()
                        && impaired.is_empty()
                        && failures.is_empty() =>
                {
                    return Err(error);
                }
                Err(error) => {
                    failures.push(error);
                    break;
                }
            };
            // `connect` has passed over the servers before the one that responded.
            untried = match untried.iter().position(|server| server == remote.address()) {
                Some(connected) => &untried[connected + 1..],
                None => &[],
            };
            // Waiting for a busy server pays only if no other is left.
            remote.set_waits_while_busy(untried.is_empty());

            match run_request(self, &mut remote, &mut request) {
                Ok(result) => {
                    self.impairment_warning.reset();
                    return Ok((remote, result));
                }
                Err(error) if !error.is_server_specific() => return Err(error),
                Err(error) => match impairment(&error) {
                    Some(reason) => impaired.push((remote.address().clone(), reason)),
                    None => {
                        has_healthy_server |= !is_transient(&error);
                        failures.push(error);
                    }
                },
            }
            tracing::debug!("failing over to the next server");
        }
        // An impaired server may be out of date, so it must not overrule a healthy one's rejection.
        if has_healthy_server {
            return Err(combined(failures));
        }
        self.try_impaired(impaired, failures, login, request)
    }

    /// The last resort of [`Self::with_failover`]: tries the servers that reported a problem, each given with its
    /// reason. `failures` has the errors of the other servers.
    fn try_impaired<T>(
        &self,
        impaired: Vec<(Address, String)>,
        mut failures: Vec<Error>,
        login: LoginAs,
        mut request: impl FnMut(&mut Remote) -> Result<T, Error>,
    ) -> Result<(Remote, T), Error> {
        for (server, reason) in impaired {
            self.impairment_warning.print(self.output, &server, &reason);
            let attempt = self.connect_to(&[server], login).and_then(|mut remote| {
                let result = run_request(self, &mut remote, &mut request)?;
                Ok((remote, result))
            });
            match attempt {
                Err(error) if error.is_server_specific() => failures.push(error),
                attempt => return attempt,
            }
        }
        Err(combined(failures))
    }

    /// Connects to the first of these servers that responds.
    pub fn connect_to(&self, addresses: &[Address], login: LoginAs) -> Result<Remote, Error> {
        connect(self, addresses, login, ConnectOptions::default())
    }

    /// The TLS configuration for these credentials: which servers to trust, and which key to present.
    pub fn tls(&self, credentials: &Credentials) -> Result<ClientConfig, Error> {
        let mut tls = self.trust_for(credentials)?.client_config()?;
        let own = match credentials.source {
            PasswordSource::NodeKey => NodeIdentity::load(&self.layout)?.map(|own| own.key),
            _ => None,
        };
        if let Some(key) = self.presented_key.as_ref().or(own.as_ref()) {
            key.configure_client(&mut tls)
                .map_err(|error| Error::refused(error.to_string(), []))?;
        }
        Ok(tls)
    }
}

fn connect(
    session: &Session,
    addresses: &[Address],
    login: LoginAs,
    options: ConnectOptions,
) -> Result<Remote, Error> {
    let credentials = session.credentials(login)?;
    let tls = session.tls(credentials)?;
    let addresses = session.allowed_addresses(credentials, addresses)?;
    let mut remote = timed("connect", || options.connect(&addresses, tls))?;
    tracing::debug!("connected to {}", remote.address());
    if let Some(tag) = session.members_tag()? {
        remote.track_members(tag);
    }
    // A command in which root verifies the server says that it is the right one.
    if session.user.is_none()
        && session.verified_server.get().is_none()
        && let Ok(key) = KeyId::of(remote.certificate())
        && session.known_members()?.is_some_and(|known| known.has_member(key))
    {
        remote.require_cluster();
    }
    remote.log_in(credentials);
    Ok(remote)
}

/// One server's part of [`Session::with_failover`].
fn run_request<T>(
    session: &Session,
    remote: &mut Remote,
    request: &mut impl FnMut(&mut Remote) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut result = api_token::identify(session, remote).and_then(|()| request(remote));
    // With several standalone servers, some may know this node only by its password.
    if let Err(Error::Remote(client::Error::UnknownNode(_))) = &result
        && let Ok(stored) = load_service_credentials(&session.layout)
    {
        remote.log_in(&stored);
        result = request(remote);
    }
    session.learn_members(remote);
    // The command's later requests cannot fail over.
    remote.set_waits_while_busy(true);
    result
}

fn impairment(error: &Error) -> Option<String> {
    let Error::Remote(error) = error else { return None };
    error.impairment().map(str::to_owned)
}

fn is_transient(error: &Error) -> bool {
    matches!(error, Error::Remote(client::Error::Connection(_)))
}

/// The subcluster that commands act on without `--subcluster`, if there is a working copy.
pub fn own_subcluster(session: &Session) -> Option<String> {
    Some(session.working_copy_for_names().ok()?.own_checkout().subcluster.clone())
}

/// Fails on a machine that has never been set up, where the default server would be a poor guess.
fn ensure_some_server(machine: &Layout) -> Result<(), Error> {
    if is_node(machine) || machine.state().exists() || !TrustStore::load(machine)?.is_empty() {
        Ok(())
    } else {
        Err(Error::refused(
            "no server is known: this machine has no working copy, and you are not logged in",
            [LOGIN_HINT, BOOTSTRAP_HINT],
        ))
    }
}

/// Combines the errors from all servers. The first permanent error takes precedence.
fn combined(mut failures: Vec<Error>) -> Error {
    if failures.len() == 1 {
        return failures.remove(0);
    }
    if let Some(index) = failures.iter().position(|error| !is_transient(error)) {
        return failures.swap_remove(index);
    }
    let errors = failures.into_iter().filter_map(|error| match error {
        Error::Remote(error) => Some(error),
        _ => None,
    });
    Error::Remote(ConnectionError::AllFailed(errors.collect()).into())
}
