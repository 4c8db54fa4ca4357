//! Runs `packaging/switch`, which swaps the original's programs, init script and cron file with the package's, and
//! starts and stops either server.

use std::io::{self, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use nix::unistd::geteuid;

use crate::layout::Layout;

const SCRIPT: &str = "/usr/lib/ecconfigd/switch";
/// Exists while the original's files are installed instead of the package's.
const WAITING: &str = "/var/lib/ecconfigd/waiting";

/// Whether this is the packaged installation. Other installations have nothing to swap.
pub fn is_packaged(layout: &Layout) -> bool {
    layout.is_system() && Path::new(SCRIPT).exists()
}

/// Whether the package is waiting for a takeover.
pub fn is_waiting(layout: &Layout) -> bool {
    is_packaged(layout) && Path::new(WAITING).exists()
}

/// A script step that root has prepared. It can run after privileges are dropped. Dropping it cancels the step.
pub struct SwitchStep(Child);

impl SwitchStep {
    /// Starts a shell that runs `step` of the script once [`Self::run`] is called. Requires root on a packaged host.
    ///
    /// # Errors
    /// If the caller is not root, or the shell cannot be started.
    pub fn prepare(layout: &Layout, step: &str) -> io::Result<Self> {
        if !is_packaged(layout) {
            return Self::spawn("true");
        }
        if !geteuid().is_root() {
            return Err(io::Error::other("only root can switch the programs on this host"));
        }
        Self::spawn(&format!("{SCRIPT} {step}"))
    }

    /// Starts a shell that runs `commands` with the current privileges once [`Self::run`] is called.
    ///
    /// # Errors
    /// If the shell cannot be started.
    pub fn spawn(commands: &str) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh");
        // The shell waits for a line from `run`, and exits if the pipe is closed instead.
        shell.args(["-c", &format!("read -r _ || exit; exec </dev/null; {commands}")]);
        shell.env_clear().current_dir("/").stdin(Stdio::piped()).spawn().map(Self)
    }

    /// Runs the step and waits for it.
    ///
    /// # Errors
    /// If the script fails, in which case it has printed the reason.
    pub fn run(mut self) -> io::Result<()> {
        self.0.stdin.take().expect("stdin is piped").write_all(b"\n")?;
        if self.0.wait()?.success() {
            Ok(())
        } else {
            Err(io::Error::other(format!("{SCRIPT} failed (see its output above)")))
        }
    }
}
