//! The editor in which a person writes the reason of a commit, as with git.

use std::env;
use std::fs;
use std::io::{self, IsTerminal};
use std::os::unix::fs::MetadataExt;
use std::process::Command;

use nix::unistd::geteuid;

use super::Error;
use super::password::PASSWORD_VARIABLE;

/// The name that git gives to such a file: editors know it.
const FILE_NAME: &str = "COMMIT_EDITMSG";

/// The command that `VISUAL` or `EDITOR` names, if there is a terminal for it.
///
/// There is none for an eccfg that root has called and that runs as the service's user: other processes
/// of that user could make the editor type on root's terminal.
pub fn editor() -> Option<String> {
    let terminal = fs::metadata("/dev/stdin").ok()?;
    let is_own = geteuid().is_root() || terminal.uid() == geteuid().as_raw();
    let variable = |name| env::var(name).ok().filter(|command| !command.trim().is_empty());
    let command = variable("VISUAL").or_else(|| variable("EDITOR"))?;
    (is_own && io::stdout().is_terminal()).then_some(command)
}

/// Has the person change this text in the editor, and returns what it has become.
///
/// # Errors
/// [`Error::Refused`] if the editor fails, [`Error::File`] if the text cannot be written or read.
pub fn edit(editor: &str, text: &str) -> Result<String, Error> {
    let directory = tempfile::Builder::new().prefix("eccfg-").tempdir();
    let directory = directory.map_err(Error::file(&env::temp_dir()))?;
    let file = directory.path().join(FILE_NAME);
    fs::write(&file, text).map_err(Error::file(&file))?;
    // The variable may hold options, too.
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("{editor} \"$@\""), editor]).arg(&file);
    let status = shell.env_remove(PASSWORD_VARIABLE).status().map_err(Error::file(&file))?;
    if !status.success() {
        return Err(Error::Refused(format!(
            "nothing was committed, because the editor failed ({status}): {editor}; --message TEXT does \
             without it"
        )));
    }
    fs::read_to_string(&file).map_err(Error::file(&file))
}
