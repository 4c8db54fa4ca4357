//! The steps shared by `bootstrap` and `takeover`: logging in to a server and registering the node with it.

use ecconfigd_client::{Credentials, PasswordSource, Remote};
use ecconfigd_momentum::Address;

use super::register;
use crate::Error;
use crate::cli::args::EnrollmentOptions;
use crate::login::LoginAs;
use crate::login::registration::{Registration, token};
use crate::session::Session;

const STORE_PASSWORD_HINT: &str = "To let `eccfg pull --auto` log in, run `eccfg store-password`.";

pub struct Enrollment<'a> {
    session: &'a Session,
    pub remote: Remote,
    /// The pending registration. `None` if a token has already completed it.
    registration: Option<Registration>,
    pub has_token: bool,
    has_service_password: bool,
    is_registered: bool,
}

impl<'a> Enrollment<'a> {
    /// Logs in to a trusted server. With a token, also registers the node. `subcluster` overrides the one in
    /// cluster.boot, which may not be written yet.
    pub fn begin(
        session: &'a Session,
        server: Address,
        subcluster: Option<&str>,
        mut registration: Option<Registration>,
    ) -> Result<Self, Error> {
        if let Some(registration) = &mut registration {
            registration.subcluster = subcluster.map(str::to_owned);
        }
        let mut remote = session.connect_to(&[server], LoginAs::Caller)?;
        // The cached members may belong to another cluster or origin. No member list has the tag 0.
        remote.track_members(0);
        let has_token = session.credentials(LoginAs::Caller)?.source == PasswordSource::Token;
        if let Some(registration) = registration.take_if(|_| has_token) {
            registration.submit(session, &mut remote)?;
            remote.log_in(&Credentials::for_node(&registration.name));
        }
        Ok(Self {
            session,
            remote,
            registration,
            has_token,
            has_service_password: false,
            is_registered: has_token,
        })
    }

    /// Stores the password that was used to log in, if it is the service account's.
    pub fn store_password(&mut self) -> Result<(), Error> {
        let session = self.session;
        self.has_service_password =
            !self.has_token && session.store_if_service(session.credentials(LoginAs::Caller)?)?;
        Ok(())
    }

    /// Registers the node's key, or explains what else the node needs for automatic updates.
    pub fn register(&mut self) {
        self.submit_key();
        if !self.is_registered && !self.has_service_password {
            self.session.output.info(STORE_PASSWORD_HINT);
        }
    }

    /// Tries to register the node's key, unless that has been tried already.
    pub fn submit_key(&mut self) {
        if let Some(pending) = self.registration.take() {
            self.is_registered = register::after_bootstrap(self.session, pending, &mut self.remote);
        }
    }
}

/// Prepares to register the node, unless `--wc` names a different working copy. Logs in with the token, if any.
pub fn prepare_registration(
    session: &mut Session,
    options: &EnrollmentOptions,
) -> Result<Option<Registration>, Error> {
    let token = token(options.token.as_deref())?;
    let is_wanted = token.is_some() || options.node_name.is_some();
    if !session.uses_node_files()? {
        return if is_wanted {
            Err(Error::usage(
                "--token and --node-name apply only to the node's own working copy",
                [],
            ))
        } else {
            Ok(None)
        };
    }
    match Registration::prepare(session, options.node_name.as_deref(), false) {
        Ok(registration) => {
            if let Some(token) = token {
                session.log_in_as(Credentials::for_token(&registration.name, token));
            }
            Ok(Some(registration))
        }
        // A host name that is not a valid node name does not prevent bootstrapping.
        Err(Error::InvalidNodeName(_)) if !is_wanted => Ok(None),
        Err(error) => Err(error),
    }
}
