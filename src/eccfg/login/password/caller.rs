//! The credentials of the user who ran eccfg.

use std::cell::Cell;
use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::layout::Layout;
use ecconfigd_client::{Credentials, PasswordSource};
use nix::unistd::{User, getuid};

use super::login_cache::LoginCache;
use super::{MAX_PASSWORD_FILE, PASSWORD_VARIABLE, first_line};
use crate::Error;
use crate::cli::args::GlobalOptions;

/// Information about the calling user that is available without prompting.
pub(crate) struct CallingUser {
    account: Option<String>,
    /// `None` without a terminal, or with `--no-auth-cache`.
    cache: Option<LoginCache>,
    /// Whether the cached password has been discarded.
    is_discarded: Cell<bool>,
}

impl CallingUser {
    /// Must be called before dropping privileges.
    pub(crate) fn find(layout: &Layout, options: &GlobalOptions) -> Self {
        let may_cache = !options.no_auth_cache && io::stdin().is_terminal();
        let cache = may_cache.then(|| LoginCache::open(layout));
        let cache = cache.and_then(|cache| {
            cache
                .inspect_err(|error| tracing::debug!("the login cache is unavailable: {error}"))
                .ok()
        });
        let last = cache.as_ref().and_then(LoginCache::account);
        Self {
            account: options.username.clone().or_else(|| default_account(last)),
            cache,
            is_discarded: Cell::new(false),
        }
    }

    pub(crate) fn is_password_discarded(&self) -> bool {
        self.is_discarded.get()
    }

    /// Whether the account is known without prompting.
    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    /// Takes the password from the first available source: `--password`, [`PASSWORD_VARIABLE`], `--password-file`, the
    /// login cache, or a prompt.
    ///
    /// # Errors
    /// [`Error::Usage`] if no account is given, [`Error::File`] if the password file cannot be read,
    /// [`Error::NoPassword`] if a prompt is needed but impossible.
    pub(crate) fn credentials(&self, options: &GlobalOptions) -> Result<Credentials, Error> {
        let name = self.account.clone().map_or_else(prompt_account, Ok)?;
        // HTTP Basic splits the name from the password at the first colon (RFC 7617).
        if name.is_empty() || name.contains(':') {
            return Err(Error::usage(
                format!("invalid username {name:?}: it must not be empty or contain a colon"),
                [],
            ));
        }
        let given = options.password.clone().or_else(|| env::var(PASSWORD_VARIABLE).ok());
        let given = match (given, &options.password_file) {
            (None, Some(path)) => Some(read_password_file(path)?),
            (given, _) => given,
        };
        if let Some(password) = given {
            return Ok(Credentials::new(name, password));
        }
        let cache = self.cache.as_ref().filter(|_| !self.is_discarded.get());
        let cached = cache.and_then(|cache| cache.password(&name));
        let (password, source) = match cached {
            Some(password) => (password.to_owned(), PasswordSource::Cached),
            None => (prompt(&name)?, PasswordSource::Typed),
        };
        Ok(Credentials::new(name, password).with_source(source))
    }

    /// Caches accepted credentials, if the password was entered at a prompt.
    pub(crate) fn store(&self, credentials: &Credentials) {
        let is_typed = credentials.source == PasswordSource::Typed;
        let Some(cache) = self.cache.as_ref().filter(|_| is_typed) else { return };
        if let Err(error) = cache.store(&credentials.name, credentials.password()) {
            tracing::debug!("cannot cache the login: {error}");
        }
    }

    /// Discards the cached password, because it was rejected or must not be sent to a different server.
    pub(crate) fn discard_password(&self) {
        self.is_discarded.set(true);
        if let Some(Err(error)) = self.cache.as_ref().map(LoginCache::discard_password) {
            tracing::debug!("cannot discard the cached password: {error}");
        }
    }
}

/// Whether the command line or the environment specifies an account or password.
pub(crate) fn is_account_given(options: &GlobalOptions) -> bool {
    options.username.is_some()
        || options.password.is_some()
        || options.password_file.is_some()
        || [ACCOUNT_VARIABLE, PASSWORD_VARIABLE].iter().any(|name| env::var_os(name).is_some())
}

fn prompt_account() -> Result<String, Error> {
    let no_account = || {
        Error::usage(
            "no username was given",
            [&format!("add `--username NAME`, or set {ACCOUNT_VARIABLE}")],
        )
    };
    if !io::stdin().is_terminal() {
        return Err(no_account());
    }
    let mut name = String::new();
    let prompted =
        write!(io::stderr(), "Username: ").and_then(|()| io::stdin().lock().read_line(&mut name));
    match name.trim() {
        name if prompted.is_ok() && !name.is_empty() => Ok(name.to_owned()),
        _ => Err(no_account()),
    }
}

fn read_password_file(path: &Path) -> Result<String, Error> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_file() && metadata.mode() & 0o077 != 0 {
        tracing::warn!(
            "password file {0} is accessible to other users\nhint: to protect it, run `chmod 600 '{0}'`",
            path.display()
        );
    }
    let mut text = String::new();
    file.take(MAX_PASSWORD_FILE).read_to_string(&mut text).map_err(failed)?;
    match first_line(&text) {
        "" => Err(Error::usage(
            format!("no password in {}: the first line is empty", path.display()),
            [],
        )),
        password => Ok(password.to_owned()),
    }
}

fn prompt(name: &str) -> Result<String, Error> {
    rpassword::prompt_password(format!("Password for {name}: ")).map_err(|error| {
        Error::NoPassword {
            account: name.to_owned(),
            has_terminal: error.kind() == io::ErrorKind::UnexpectedEof,
        }
    })
}

const ACCOUNT_VARIABLE: &str = "ECCFG_USERNAME";
/// Root does not identify an individual, so it is never the default account.
const ROOT: &str = "root";

/// The default account, from the first available source: [`ACCOUNT_VARIABLE`], `eccfg/account` in the user's
/// configuration directory, the last login, or the Unix user name unless it is root.
fn default_account(last: Option<&str>) -> Option<String> {
    variable(ACCOUNT_VARIABLE)
        .or_else(configured_account)
        .or_else(|| last.map(str::to_owned))
        .or_else(|| user_name().filter(|name| name != ROOT))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The first line of the user's account file (XDG Base Directory Specification).
fn configured_account() -> Option<String> {
    let home = || Some(PathBuf::from(variable("HOME")?).join(".config"));
    let directory = variable("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home)?;
    let text = fs::read_to_string(directory.join("eccfg/account")).ok()?;
    Some(first_line(&text).trim().to_owned()).filter(|name| !name.is_empty())
}

/// `$USER`, or else the name of this process's user.
fn user_name() -> Option<String> {
    let process_user = || User::from_uid(getuid()).ok().flatten().map(|user| user.name);
    variable("USER").or_else(process_user)
}
