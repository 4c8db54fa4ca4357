//! Shows long results page by page on a terminal, as git does.

use std::env;
use std::io::{self, IsTerminal, Write, stdout};
use std::os::fd::OwnedFd;
use std::process::{Child, ChildStdin, Command, Stdio};

use nix::sys::signal::{SIGINT, SigSet};
use nix::unistd::{dup, dup2_stdout};

use crate::login::password::PASSWORD_VARIABLE;

/// What shows the pages if `PAGER` names nothing.
const DEFAULT: &str = "if command -v less >/dev/null; then less; else cat; fi";
/// What `less` does if `LESS` says nothing: it ends by itself if all fits on the screen, and keeps colours and
/// the text on the screen.
const LESS: &str = "-F -X -R";

/// The pager of the person at the terminal, which waits until there is something to show.
pub struct Pager {
    process: Child,
    input: Option<ChildStdin>,
    /// The terminal, while the standard output is the pager's input.
    terminal: Option<OwnedFd>,
}

impl Pager {
    /// Starts a pager if the standard output is a terminal and the person wants one. It runs as that person:
    /// root's terminal must not be within reach of the service's user, whose processes can control each
    /// other.
    pub fn start() -> Option<Self> {
        let pager = env::var("PAGER").unwrap_or_else(|_| DEFAULT.to_owned());
        if !stdout().is_terminal() || ["", "cat"].contains(&pager.trim()) {
            return None;
        }
        // The first line starts it: until then, the terminal may be needed for a question. Where there is
        // no such program, all is shown at once.
        let script = format!("read -r start && {{ {pager}\n}} || [ $? -ne 127 ] || cat");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script]).env_remove(PASSWORD_VARIABLE).stdin(Stdio::piped());
        if env::var_os("LESS").is_none() {
            shell.env("LESS", LESS);
        }
        let mut process = shell.spawn().ok()?;
        let input = process.stdin.take();
        Some(Self { process, input, terminal: None })
    }

    /// Has it show what this process prints from here on.
    pub fn show(&mut self) -> io::Result<()> {
        let Some(mut input) = self.input.take() else { return Ok(()) };
        input.write_all(b"\n")?;
        // Ctrl-C is for the pager, which goes on and needs the terminal.
        SigSet::from(SIGINT).thread_block()?;
        self.terminal = Some(dup(stdout())?);
        Ok(dup2_stdout(input)?)
    }
}

impl Drop for Pager {
    /// Waits until the person has read all.
    fn drop(&mut self) {
        // What cannot be written any more, nobody wants to read.
        let _ = stdout().flush();
        drop(self.input.take());
        if let Some(terminal) = self.terminal.take() {
            let _ = dup2_stdout(terminal);
        }
        let _ = self.process.wait();
    }
}
