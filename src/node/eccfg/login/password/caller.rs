//! The credentials of the user who ran eccfg.

use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_client::{Credentials, PASSWORD_VARIABLE};
use nix::unistd::{User, getuid};

use super::{MAX_PASSWORD_FILE, first_line};
use crate::Error;
use crate::cli::args::GlobalOptions;
use crate::user::variable;

/// Information about the calling user that is available without prompting.
pub(crate) struct CallingUser {
    account: Option<String>,
    /// Whether `account` is merely the Unix user name on the user's own machine, which often differs from the account.
    is_guess: bool,
}

impl CallingUser {
    /// Must be called before dropping privileges. `logged_in` is the account of the stored login.
    pub(crate) fn find(layout: &Layout, options: &GlobalOptions, logged_in: Option<&str>) -> Self {
        let chosen = options.username.clone().or_else(|| default_account(logged_in));
        Self {
            is_guess: chosen.is_none() && layout.is_personal(),
            account: chosen.or_else(|| user_name().filter(|name| name != ROOT)),
        }
    }

    /// Whether the account is known without prompting.
    pub(crate) fn has_account(&self) -> bool {
        self.account.is_some()
    }

    pub(crate) fn is_account(&self, name: &str) -> bool {
        self.account.as_deref() == Some(name)
    }

    /// Takes the password from the first available source: `--password`, [`PASSWORD_VARIABLE`], `--password-file`, or
    /// a prompt.
    ///
    /// # Errors
    /// [`Error::Usage`] if no account is given, [`Error::File`] if the password file cannot be read,
    /// [`Error::NoPassword`] if a prompt is needed but impossible.
    pub(crate) fn credentials(&self, options: &GlobalOptions) -> Result<Credentials, Error> {
        let asks_for_password = !is_password_given(options) && io::stdin().is_terminal();
        // A user who is prompted anyway gets the chance to correct a guessed account.
        let name = match self.account.as_deref() {
            Some(name) if !(self.is_guess && asks_for_password) => name.to_owned(),
            suggestion => prompt_account(suggestion)?,
        };
        // HTTP Basic splits the name from the password at the first colon (RFC 7617).
        if name.is_empty() || name.contains(':') {
            return Err(Error::usage(
                format!("invalid username {name:?}: it must not be empty or contain a colon"),
                [],
            ));
        }
        let given = options.password.clone().or_else(|| env::var(PASSWORD_VARIABLE).ok());
        let password = match (given, &options.password_file) {
            (Some(password), _) => password,
            (None, Some(path)) => read_password_file(path)?,
            (None, None) => prompt_password(&name)?,
        };
        Ok(Credentials::new(name, password))
    }
}

/// Whether the command line or the environment specifies an account or password.
pub(crate) fn is_account_given(options: &GlobalOptions) -> bool {
    options.username.is_some()
        || env::var_os(ACCOUNT_VARIABLE).is_some()
        || is_password_given(options)
}

/// Whether the command line or the environment specifies a password.
pub(crate) fn is_password_given(options: &GlobalOptions) -> bool {
    options.password.is_some()
        || options.password_file.is_some()
        || env::var_os(PASSWORD_VARIABLE).is_some()
}

/// Asks for the account. An empty answer accepts the `suggestion`.
fn prompt_account(suggestion: Option<&str>) -> Result<String, Error> {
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
    let shown = suggestion.map(|name| format!(" [{name}]")).unwrap_or_default();
    let prompted = write!(io::stderr(), "Username{shown}: ")
        .and_then(|()| io::stdin().lock().read_line(&mut name));
    match (prompted, name.trim()) {
        (Err(_) | Ok(0), _) => Err(no_account()),
        (Ok(_), "") => suggestion.map(str::to_owned).ok_or_else(no_account),
        (Ok(_), name) => Ok(name.to_owned()),
    }
}

/// Returns the file's first line, and warns if other users can access the file.
fn read_password_file(path: &Path) -> Result<String, Error> {
    let failed = |source| Error::File { path: path.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_file() && metadata.mode() & 0o077 != 0 {
        log_warning(
            Message::new(format!("password file {} is accessible to other users", path.display()))
                .hint(format!("to protect it, run `chmod 600 '{}'`", path.display())),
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

fn prompt_password(name: &str) -> Result<String, Error> {
    // rpassword opens /dev/tty, which would make a script wait that was started from a terminal.
    if !io::stdin().is_terminal() {
        return Err(Error::NoPassword { account: name.to_owned(), has_terminal: false });
    }
    rpassword::prompt_password(format!("Password for {name}: ")).map_err(|error| {
        Error::NoPassword {
            account: name.to_owned(),
            // The end of input means that the user pressed Ctrl-D.
            has_terminal: error.kind() == io::ErrorKind::UnexpectedEof,
        }
    })
}

const ACCOUNT_VARIABLE: &str = "ECCFG_USERNAME";
/// Root does not identify an individual, so it is never the default account.
const ROOT: &str = "root";

/// The default account, from the first available source: [`ACCOUNT_VARIABLE`], the stored login, or `eccfg/account` in
/// the user's configuration directory.
fn default_account(logged_in: Option<&str>) -> Option<String> {
    variable(ACCOUNT_VARIABLE).or_else(|| logged_in.map(str::to_owned)).or_else(configured_account)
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
