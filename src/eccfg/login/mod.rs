//! Who eccfg logs in as: the person who calls it, or the node.

pub mod identity;
pub mod password;
pub mod privileges;
pub mod registration;

use std::fs;

use ecconfigd_accounts::SERVICE;
use ecconfigd_client as client;
use ecconfigd_client::{Credentials, PasswordSource};

use self::identity::NodeIdentity;
use self::password::{CallingUser, is_account_given};
use crate::Error;
use crate::session::Session;

/// Who to log in as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginAs {
    /// The person who calls eccfg.
    Caller,
    /// Whoever may read: this node if it can speak by itself and the caller has not named an account, or else
    /// the caller.
    Reader,
    /// This node, with its key or the stored password of the service account.
    Service,
}

impl Session {
    /// The credentials to log in with. A person is asked for the password at most once.
    pub fn credentials(&self, login: LoginAs) -> Result<&Credentials, Error> {
        if let Some(credentials) = self.known_credentials() {
            return Ok(credentials);
        }
        let of_caller = || self.caller().credentials(&self.options);
        let credentials = match login {
            LoginAs::Caller => of_caller()?,
            LoginAs::Reader if is_account_given(&self.options) => of_caller()?,
            LoginAs::Reader => self.node_credentials().or_else(|_| of_caller())?,
            LoginAs::Service => self.node_credentials()?,
        };
        let cell =
            if self.credentials.get().is_some() { &self.typed_again } else { &self.credentials };
        Ok(cell.get_or_init(|| credentials))
    }

    /// Those with which this node speaks by itself: its key, or else the stored password of the service account.
    pub fn node_credentials(&self) -> Result<Credentials, Error> {
        match NodeIdentity::load(&self.layout)? {
            Some(identity) => Ok(Credentials::of_node(&identity.name)),
            None => password::load_service_credentials(&self.layout),
        }
    }

    /// The credentials, if they have been needed and are not refused ones that were remembered.
    pub fn known_credentials(&self) -> Option<&Credentials> {
        let is_usable = |credentials: &&Credentials| {
            credentials.source != PasswordSource::Remembered || !self.caller().has_forgotten()
        };
        self.typed_again.get().or_else(|| self.credentials.get().filter(is_usable))
    }

    /// Uses these credentials if none have been needed yet.
    pub fn log_in_as(&self, credentials: Credentials) {
        let _ = self.credentials.set(credentials);
    }

    /// The person who has called eccfg, even after root has become another user.
    pub fn caller(&self) -> &CallingUser {
        self.caller.get_or_init(|| CallingUser::find(&self.layout, &self.options))
    }

    /// Remembers the account and the password, which a server has accepted.
    pub fn remember_login(&self) {
        if let Some(credentials) = self.known_credentials() {
            self.caller().remember(credentials);
        }
    }

    /// Forgets a remembered password if this error says that it is not valid any more. Returns whether the
    /// person can be asked for another one.
    pub fn forget_refused_password(&self, error: &Error) -> bool {
        let is_refused = matches!(error, Error::Remote(client::Error::Authentication(_)));
        let used = self.known_credentials().filter(|_| is_refused);
        let is_remembered = used.is_some_and(|used| used.source == PasswordSource::Remembered);
        if is_remembered {
            self.caller().forget_password();
        }
        is_remembered && self.output.can_prompt()
    }

    /// The name of the author of commits: the account that is logged in.
    pub fn author(&self) -> &str {
        self.known_credentials().map_or(SERVICE, |credentials| &credentials.name)
    }

    /// Stores the password of the service account, if these are its credentials. Returns whether
    /// they are.
    pub fn store_if_service(&self, credentials: &Credentials) -> Result<bool, Error> {
        let is_service = credentials.name == SERVICE;
        if is_service {
            let etc = self.layout.etc();
            fs::create_dir_all(&etc).map_err(Error::file(&etc))?;
            password::store_service_password(&self.layout, credentials.password())?;
        }
        Ok(is_service)
    }
}
