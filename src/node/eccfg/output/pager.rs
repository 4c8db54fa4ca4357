//! Pipes long output through a pager on a terminal, as git does.

use std::env;
use std::io::{self, IsTerminal, Write, stdout};
use std::os::fd::OwnedFd;
use std::process::{Child, ChildStdin, Command, Stdio};

use ecconfigd_client::{PASSWORD_VARIABLE, TOKEN_VARIABLE};
use nix::sys::signal::{SIGINT, SigSet};
use nix::unistd::{dup, dup2_stdout};

/// Used if `PAGER` is not set.
const DEFAULT: &str = "if command -v less >/dev/null; then less; else cat; fi";
/// Used if `LESS` is not set: exit if the output fits on one screen, leave it on the screen, and pass colors through.
const LESS: &str = "-F -X -R";

/// The user's pager, which stays idle until there is output.
pub struct Pager {
    process: Child,
    input: Option<ChildStdin>,
    /// The original standard output, while it is redirected to the pager.
    terminal: Option<OwnedFd>,
}

impl Pager {
    /// Starts a pager if there is a terminal and paging is not disabled. The pager runs as the caller,
    /// because processes of the service user can control each other and must not gain access to root's terminal.
    pub fn start() -> Option<Self> {
        let pager = env::var("PAGER").unwrap_or_else(|_| DEFAULT.to_owned());
        let is_interactive = io::stdin().is_terminal() && stdout().is_terminal();
        if !is_interactive || ["", "cat"].contains(&pager.trim()) {
            return None;
        }
        // The pager starts after the first line, because a prompt may need the terminal until then. If the pager is
        // not installed, `cat` takes over.
        let script = format!("read -r start && {{ {pager}\n}} || [ $? -ne 127 ] || cat");
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", &script])
            .env_remove(PASSWORD_VARIABLE)
            .env_remove(TOKEN_VARIABLE)
            .stdin(Stdio::piped());
        if env::var_os("LESS").is_none() {
            shell.env("LESS", LESS);
        }
        let mut process = shell.spawn().ok()?;
        let input = process.stdin.take();
        Some(Self { process, input, terminal: None })
    }

    /// Redirects standard output to the pager.
    pub fn show(&mut self) -> io::Result<()> {
        let Some(mut input) = self.input.take() else { return Ok(()) };
        // This is the line that the script waits for before it starts the pager.
        input.write_all(b"\n")?;
        // Ctrl-C is meant for the pager, which keeps running and still needs the terminal.
        SigSet::from(SIGINT).thread_block()?;
        self.terminal = Some(dup(stdout())?);
        Ok(dup2_stdout(input)?)
    }
}

impl Drop for Pager {
    /// Waits for the user to quit the pager.
    fn drop(&mut self) {
        // This fails only if the pager has already exited.
        let _ = stdout().flush();
        drop(self.input.take());
        if let Some(terminal) = self.terminal.take() {
            let _ = dup2_stdout(terminal);
        }
        let _ = self.process.wait();
    }
}
