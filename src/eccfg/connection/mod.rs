//! Connects a command to a server of this node, the first that can serve it.

pub mod best_effort;
mod failover;
pub mod trust;

use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::trust::TrustStore;
use ecconfigd_client::{ConnectionError, Credentials, PasswordSource, Remote, SubclusterHead};
use ecconfigd_momentum::Address;
use ecconfigd_tls::NodePrivateKey;
use ecconfigd_worktree::{BOOT, Checkout, WorkingCopy};
use rustls::ClientConfig;

use self::failover::Learned;
use crate::Error;
use crate::login::LoginAs;
use crate::login::identity::NodeIdentity;
use crate::login::password::load_service_credentials;
use crate::session::Session;

impl Session {
    /// Connects to a server that can serve the subcluster of this checkout.
    pub fn connect(
        &self,
        working_copy: &WorkingCopy,
        checkout: &Checkout,
        login: LoginAs,
    ) -> Result<Remote, Error> {
        let servers = self.servers(Some(working_copy))?;
        let ask = |remote: &mut Remote| Ok(remote.branch(&checkout.subcluster, BOOT)?);
        Ok(self.ask_in_turn(&servers, login, ask)?.0)
    }

    /// Connects to a server of this node, whether there is a working copy or not. Returns also what the
    /// server says of all subclusters, which shows that it can serve.
    pub fn connect_to_any(&self, login: LoginAs) -> Result<(Remote, Vec<SubclusterHead>), Error> {
        let servers = self.servers(WorkingCopy::open(&self.paths()?)?.as_ref())?;
        let ask = |remote: &mut Remote| Ok(remote.subclusters(&[])?);
        self.ask_in_turn(&servers, login, ask)
    }

    /// The subcluster that was named, or else that of the working copy.
    pub fn subcluster_or_own(&self, named: Option<&str>) -> Result<String, Error> {
        match named {
            Some(name) => Ok(name.to_owned()),
            None => Ok(self.working_copy()?.checkouts[0].subcluster.clone()),
        }
    }

    /// The servers of this node, in the order in which they are asked.
    pub fn servers(&self, working_copy: Option<&WorkingCopy>) -> Result<Vec<Address>, Error> {
        let origin = working_copy.map(WorkingCopy::origin).transpose()?;
        working_copy.inspect(|working_copy| self.learn_members_locally(working_copy));
        let mut learned = Learned::default();
        if let Some((known, origin)) = self.known_members()?.zip(origin.as_ref()) {
            let known = known.for_origin(&origin.with_default_port());
            learned.members = known.addresses();
            learned.is_origin_removed = known.is_origin_removed(&TrustStore::load(&self.layout)?);
        }
        Ok(failover::addresses(self.cluster_boot()?.as_ref(), origin.as_ref(), learned))
    }

    /// Calls `ask` with a connection to each of these servers in turn, until one can do what is asked.
    /// Returns the connection to that one, and what `ask` has returned.
    ///
    /// # Errors
    /// The error of `ask`, if another server could not do better; else what keeps each server from it.
    pub fn ask_in_turn<T>(
        &self,
        servers: &[Address],
        login: LoginAs,
        mut ask: impl FnMut(&mut Remote) -> Result<T, Error>,
    ) -> Result<(Remote, T), Error> {
        let mut others = servers;
        let mut failures = Vec::new();
        loop {
            let error = match self.connect_to(others, login) {
                Ok(mut remote) => {
                    let connected = others.iter().position(|server| server == remote.address());
                    others = &others[connected.map_or(others.len(), |position| position + 1)..];
                    remote.set_waits_while_busy(others.is_empty());
                    let mut answer = ask(&mut remote);
                    // One of several servers that are no cluster may know the nodes by their password alone.
                    if let Err(Error::Remote(client::Error::UnknownNode(_))) = &answer
                        && let Ok(stored) = load_service_credentials(&self.layout)
                    {
                        remote.log_in(&stored);
                        answer = ask(&mut remote);
                    }
                    self.learn_members(&mut remote);
                    match answer {
                        Ok(answer) => {
                            self.remember_login();
                            remote.set_waits_while_busy(true);
                            return Ok((remote, answer));
                        }
                        Err(error) => error,
                    }
                }
                Err(error) => {
                    others = &[];
                    error
                }
            };
            if !error.is_of_one_server() {
                if self.forget_refused_password(&error) {
                    self.output.warn("the password that was typed before is not valid any more");
                    (others, failures) = (servers, Vec::new());
                    continue;
                }
                return Err(error);
            }
            failures.push(error);
            if others.is_empty() {
                return Err(combined(failures));
            }
            tracing::debug!("the next server is asked, for this one cannot do it");
        }
    }

    /// Connects to the first of these servers that answers.
    pub fn connect_to(&self, addresses: &[Address], login: LoginAs) -> Result<Remote, Error> {
        let credentials = self.credentials(login)?;
        let tls = self.tls(credentials)?;
        let mut remote = timed("connect", || Remote::connect(addresses, tls))?;
        tracing::debug!("{} answers", remote.address());
        if let Some(known) = self.known_members()? {
            remote.track_members(known.tag());
        }
        remote.log_in(credentials);
        Ok(remote)
    }

    /// The TLS settings for connections with these credentials: which servers are trusted, and which key is
    /// shown.
    pub fn tls(&self, credentials: &Credentials) -> Result<ClientConfig, Error> {
        let trust = TrustStore::load(&self.layout)?.with_own_server(&self.layout);
        let mut tls = trust.client_config_with(&self.known_members()?.unwrap_or_default())?;
        let own = match credentials.source {
            PasswordSource::NodeKey => NodeIdentity::load(&self.layout)?.map(|own| own.key),
            _ => None,
        };
        if let Some(key) = self.shown_key.get().or(own.as_ref()) {
            key.show_in(&mut tls).map_err(|error| Error::refused(error, []))?;
        }
        Ok(tls)
    }

    /// Has all further connections show this key, whoever logs in.
    pub fn show_key(&self, key: NodePrivateKey) {
        let _ = self.shown_key.set(key);
    }
}

/// One error for all servers: the first that does not go away by itself, if there is one.
fn combined(mut failures: Vec<Error>) -> Error {
    let may_go_away = |error: &Error| matches!(error, Error::Remote(client::Error::Connection(_)));
    let lasting = failures.iter().position(|error| !may_go_away(error));
    if let Some(index) = lasting.or((failures.len() == 1).then_some(0)) {
        return failures.swap_remove(index);
    }
    let errors = failures.into_iter().filter_map(|error| match error {
        Error::Remote(error) => Some(error),
        _ => None,
    });
    Error::Remote(ConnectionError::NoneAble(errors.collect()).into())
}
