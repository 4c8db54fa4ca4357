//! Runs the caller's editor on a secret.

use std::io::{self, IsTerminal, Write};
use std::process::{Child, Command, Stdio};

use ecconfigd_base::message::Message;
use ecconfigd_client::{PASSWORD_VARIABLE, TOKEN_VARIABLE};

use crate::Error;

/// Reads a file name and then the contents from standard input, and prints the edited contents. The editor reaches the
/// terminal through standard error. `/dev/shm` keeps the file and the editor's backups off the disk.
const SCRIPT: &str = r#"
IFS= read -r name || exit
umask 077
directory=$(mktemp -d /dev/shm/eccfg.XXXXXXXX 2>/dev/null || mktemp -d) || exit
trap 'rm -rf "$directory"' EXIT
trap 'exit 1' HUP INT QUIT TERM
file=$directory/${name##*/}
cat >"$file" && eval "${VISUAL:-${EDITOR:-vi}}" '"$file"' <&2 >&2 && cat "$file"
"#;

/// A helper process that runs as the caller and waits for one file to edit.
pub struct SecretEditor {
    process: Child,
}

impl SecretEditor {
    /// Starts the helper. Must be called before dropping privileges, because the service user's other processes could
    /// use an editor of that user to inject input into root's terminal.
    ///
    /// # Errors
    /// [`Error::Refused`] without a terminal, [`Error::File`] if the shell cannot be started.
    pub fn start() -> Result<Self, Error> {
        if !io::stdin().is_terminal() {
            return Err(Error::refused(
                "cannot open an editor without a terminal",
                ["to replace the secret, run `eccfg secret add --from SOURCE FILE`"],
            ));
        }
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", SCRIPT, "eccfg"])
            .current_dir("/")
            .env_remove(PASSWORD_VARIABLE)
            .env_remove(TOKEN_VARIABLE);
        let process = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Ok(Self { process: process.map_err(Error::file("/bin/sh".as_ref()))? })
    }

    /// Returns the edited contents. `name` must be one line; it lets the editor recognize the file's type.
    pub fn edit(self, name: &str, content: &[u8]) -> Result<Vec<u8>, Error> {
        self.exchange(name, content).map_err(|reason| {
            Error::refused(
                Message::new(format!("the editor failed: {reason}")).note("nothing was changed"),
                ["to use another editor, set EDITOR"],
            )
        })
    }

    /// Sends the file to [`SCRIPT`], and waits for the edited contents.
    fn exchange(mut self, name: &str, content: &[u8]) -> io::Result<Vec<u8>> {
        let input = self.process.stdin.as_mut().expect("stdin is piped");
        writeln!(input, "{name}")?;
        input.write_all(content)?;
        let output = self.process.wait_with_output()?;
        if output.status.success() {
            Ok(output.stdout)
        } else {
            Err(io::Error::other(output.status.to_string()))
        }
    }
}
