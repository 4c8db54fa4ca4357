//! Chooses who eccfg logs in as: the calling user or the node.

pub mod api_token;
pub mod password;
pub mod privileges;
pub mod registration;
pub mod shared_file;

use std::cell::OnceCell;
use std::fs;

use ecconfigd_accounts::SERVICE;
use ecconfigd_agent::NodeIdentity;
use ecconfigd_client::Credentials;

use self::password::{CallingUser, is_account_given};
use crate::Error;
use crate::session::Session;

/// Who to log in as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginAs {
    /// The user who ran eccfg, with a token if there is one.
    Caller,
    /// The user who ran eccfg, for a request that no token may make.
    Password,
    /// For read-only requests: the node if it has credentials and no account was given, otherwise the caller.
    Reader,
    /// This node, with its key or the service account's stored password.
    Service,
}

/// What is looked up or prompted for on first use, and at most once.
#[derive(Default)]
pub struct LoginCache {
    caller: OnceCell<CallingUser>,
    credentials: OnceCell<Credentials>,
    /// The password that replaces a token in `credentials`, for a request that no token may make.
    retry_credentials: OnceCell<Credentials>,
    /// The account of `ECCFG_TOKEN`, once a server has named it.
    token_account: OnceCell<String>,
}

impl Session {
    /// The credentials to log in with. Prompts for a password at most once.
    pub fn credentials(&self, login: LoginAs) -> Result<&Credentials, Error> {
        let is_usable =
            |known: &&Credentials| login != LoginAs::Password || !api_token::is_token(known);
        if let Some(credentials) = self.known_credentials().filter(is_usable) {
            return Ok(credentials);
        }
        let credentials = self.find_credentials(login)?;
        // If the first cell is taken, it has a token that this request cannot use.
        let cell = if self.login.credentials.get().is_some() {
            &self.login.retry_credentials
        } else {
            &self.login.credentials
        };
        Ok(cell.get_or_init(|| credentials))
    }

    /// Chooses between a token, the caller's password and the node's credentials. May prompt.
    fn find_credentials(&self, login: LoginAs) -> Result<Credentials, Error> {
        let caller_credentials = || self.caller().credentials(&self.options);
        Ok(match (login, api_token::credentials(self)) {
            (LoginAs::Caller | LoginAs::Reader, Some(token)) => token,
            (LoginAs::Password, Some(_)) => caller_credentials().map_err(|error| {
                let why = "a token cannot do this, so use --username and --password-file FILE";
                Error::WithHints { error: Box::new(error), hints: vec![why.to_owned()] }
            })?,
            (LoginAs::Caller | LoginAs::Password, None) => caller_credentials()?,
            (LoginAs::Reader, None) if is_account_given(&self.options) => caller_credentials()?,
            (LoginAs::Reader, None) => self.node_credentials().or_else(|_| caller_credentials())?,
            (LoginAs::Service, _) => self.node_credentials()?,
        })
    }

    /// The node's own credentials: its key, or else the service account's stored password.
    pub fn node_credentials(&self) -> Result<Credentials, Error> {
        match NodeIdentity::load(&self.layout)? {
            Some(identity) => Ok(Credentials::for_node(&identity.name)),
            None => password::load_service_credentials(&self.layout),
        }
    }

    /// The credentials in use, if any.
    pub fn known_credentials(&self) -> Option<&Credentials> {
        self.login.retry_credentials.get().or_else(|| self.login.credentials.get())
    }

    /// Sets the credentials, unless some are already in use.
    pub fn log_in_as(&self, credentials: Credentials) {
        let _ = self.login.credentials.set(credentials);
    }

    /// The user who ran eccfg, even after root has dropped privileges.
    pub fn caller(&self) -> &CallingUser {
        let login = self.user.as_ref().and_then(|user| user.login.as_ref());
        let account = login.map(|login| login.account.as_str());
        self.login.caller.get_or_init(|| CallingUser::find(&self.layout, &self.options, account))
    }

    /// The author name for commits, which is the logged-in account.
    pub fn author(&self) -> &str {
        let Some(credentials) = self.known_credentials() else { return SERVICE };
        match self.login.token_account.get() {
            Some(account) if api_token::is_token(credentials) => account,
            _ => &credentials.name,
        }
    }

    /// Stores the password if these are the service account's credentials. Returns whether they are.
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
