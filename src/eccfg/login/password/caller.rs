//! The credentials of the person who calls eccfg.

use std::cell::Cell;
use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::layout::Layout;
use ecconfigd_client::{Credentials, PasswordSource};
use nix::unistd::{User, getuid};

use super::login_memory::LoginMemory;
use super::{MAX_PASSWORD_FILE, PASSWORD_VARIABLE, first_line};
use crate::Error;
use crate::cli::args::GlobalOptions;

/// The person who calls eccfg, as far as that is known without a question.
pub(crate) struct CallingUser {
    account: Option<String>,
    /// `None` if nobody sits at a terminal, or if nothing is to be remembered.
    memory: Option<LoginMemory>,
    /// Whether a remembered password must not be used any more.
    is_forgotten: Cell<bool>,
}

impl CallingUser {
    /// Finds out who calls. Must be called while the process still has the rights of that person.
    pub(crate) fn find(layout: &Layout, options: &GlobalOptions) -> Self {
        let may_remember = !options.no_auth_cache && io::stdin().is_terminal();
        let memory = may_remember.then(|| LoginMemory::open(layout));
        let memory = memory.and_then(|memory| {
            memory.inspect_err(|error| tracing::debug!("logins are not remembered: {error}")).ok()
        });
        let last = memory.as_ref().and_then(LoginMemory::account);
        Self {
            account: options.username.clone().or_else(|| usual_account(last)),
            memory,
            is_forgotten: Cell::new(false),
        }
    }

    /// Whether the remembered password must not be used any more.
    pub(crate) fn has_forgotten(&self) -> bool {
        self.is_forgotten.get()
    }

    /// Whether the account is known without a question.
    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    /// The credentials of the caller. The password is from the first of these places that has one:
    /// `--password`, the environment variable [`PASSWORD_VARIABLE`], `--password-file`, the last login,
    /// the terminal.
    ///
    /// # Errors
    /// [`Error::Usage`] if no account is named, [`Error::File`] if the file cannot be read,
    /// [`Error::NoPassword`] if there is no password and no terminal to ask on.
    pub(crate) fn credentials(&self, options: &GlobalOptions) -> Result<Credentials, Error> {
        let name = self.account.clone().map_or_else(ask_account, Ok)?;
        // HTTP Basic separates name and password by the first colon (RFC 7617).
        if name.is_empty() || name.contains(':') {
            return Err(Error::usage(format!("{name:?} cannot be the name of an account"), []));
        }
        let given = options.password.clone().or_else(|| env::var(PASSWORD_VARIABLE).ok());
        let given = match (given, &options.password_file) {
            (None, Some(path)) => Some(read_password_file(path)?),
            (given, _) => given,
        };
        if let Some(password) = given {
            return Ok(Credentials::new(name, password));
        }
        let memory = self.memory.as_ref().filter(|_| !self.is_forgotten.get());
        let remembered = memory.and_then(|memory| memory.password(&name));
        let (password, source) = match remembered {
            Some(password) => (password.to_owned(), PasswordSource::Remembered),
            None => (prompt(&name)?, PasswordSource::Typed),
        };
        Ok(Credentials::new(name, password).from(source))
    }

    /// Remembers credentials that the server has accepted, if the password was typed.
    pub(crate) fn remember(&self, credentials: &Credentials) {
        let is_typed = credentials.source == PasswordSource::Typed;
        let Some(memory) = self.memory.as_ref().filter(|_| is_typed) else { return };
        if let Err(error) = memory.remember(&credentials.name, credentials.password()) {
            tracing::debug!("the login cannot be remembered: {error}");
        }
    }

    /// Forgets the password, because the server has refused it, or because another server must not get it.
    pub(crate) fn forget_password(&self) {
        self.is_forgotten.set(true);
        if let Some(Err(error)) = self.memory.as_ref().map(LoginMemory::forget_password) {
            tracing::debug!("the password cannot be forgotten: {error}");
        }
    }
}

/// Whether the command line or the environment says who logs in.
pub(crate) fn is_account_given(options: &GlobalOptions) -> bool {
    options.username.is_some()
        || options.password.is_some()
        || options.password_file.is_some()
        || [ACCOUNT_VARIABLE, PASSWORD_VARIABLE].iter().any(|name| env::var_os(name).is_some())
}

fn ask_account() -> Result<String, Error> {
    let nobody = || {
        Error::usage(
            "it is not known with which account to log in",
            [&format!("give --username NAME, or set {ACCOUNT_VARIABLE}")],
        )
    };
    if !io::stdin().is_terminal() {
        return Err(nobody());
    }
    let mut name = String::new();
    let asked =
        write!(io::stderr(), "Account: ").and_then(|()| io::stdin().lock().read_line(&mut name));
    match name.trim() {
        name if asked.is_ok() && !name.is_empty() => Ok(name.to_owned()),
        _ => Err(nobody()),
    }
}

fn read_password_file(path: &Path) -> Result<String, Error> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_file() && metadata.mode() & 0o077 != 0 {
        tracing::warn!("others than its owner may read {}: run `chmod 600` on it", path.display());
    }
    let mut text = String::new();
    file.take(MAX_PASSWORD_FILE).read_to_string(&mut text).map_err(failed)?;
    match first_line(&text) {
        "" => Err(Error::usage(format!("{}: the first line is empty", path.display()), [])),
        password => Ok(password.to_owned()),
    }
}

fn prompt(name: &str) -> Result<String, Error> {
    rpassword::prompt_password(format!("Password of {name}: ")).map_err(|error| Error::NoPassword {
        account: name.to_owned(),
        has_terminal: error.kind() == io::ErrorKind::UnexpectedEof,
    })
}

/// The environment variable that may name the account.
const ACCOUNT_VARIABLE: &str = "ECCFG_USERNAME";
/// The user whose name says nothing about the person.
const ROOT: &str = "root";

/// The account from the first of these places that has one: the variable [`ACCOUNT_VARIABLE`], the file
/// `eccfg/account` in the caller's directory of configuration, the last login, the name of the user
/// unless that is root.
fn usual_account(last: Option<&str>) -> Option<String> {
    variable(ACCOUNT_VARIABLE)
        .or_else(chosen_account)
        .or_else(|| last.map(str::to_owned))
        .or_else(|| user_name().filter(|name| name != ROOT))
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// The first line of the caller's own file (XDG Base Directory Specification).
fn chosen_account() -> Option<String> {
    let home = || Some(PathBuf::from(variable("HOME")?).join(".config"));
    let directory = variable("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home)?;
    let text = fs::read_to_string(directory.join("eccfg/account")).ok()?;
    Some(first_line(&text).trim().to_owned()).filter(|name| !name.is_empty())
}

/// The value of `$USER`, or else the name of the user that runs this process.
fn user_name() -> Option<String> {
    let of_process = || User::from_uid(getuid()).ok().flatten().map(|user| user.name);
    variable("USER").or_else(of_process)
}
