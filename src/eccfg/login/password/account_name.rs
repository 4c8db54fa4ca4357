//! Which account a person logs in with, if the command line does not say.

use std::path::PathBuf;
use std::{env, fs};

use nix::unistd::{User, getuid};

use super::first_line;

/// The environment variable that may name the account.
pub(crate) const ACCOUNT_VARIABLE: &str = "ECCFG_USERNAME";
/// The user whose name says nothing about the person.
const ROOT: &str = "root";

/// The account from the first of these places that has one: the variable [`ACCOUNT_VARIABLE`], the file
/// `eccfg/account` in the caller's directory of configuration, the last login, the name of the user
/// unless that is root.
pub(super) fn usual_account(last: Option<&str>) -> Option<String> {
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
