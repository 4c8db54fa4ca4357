//! The site's own probe command, which can check what the built-in probe cannot, such as a login or a signature.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_fleet::probe::{ROUND_INTERVAL, STRIKES};
use nix::libc::O_NOFOLLOW;

use crate::Context;
use crate::mail_server::shell::{ShellCommand, configured_command};

const VARIABLE: &str = "ECCFG_PROBE_COMMAND";
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time between runs while a release is unproven. The command may send real mail.
const INTERVAL: Duration = Duration::from_secs(10);
/// An empty file in the state directory. It is locked during a run, and modified at its end.
const STAMP: &str = "probe-command.lock";

/// The command of this node.
pub struct ProbeCommand<'a> {
    context: Context<'a>,
    line: String,
}

impl<'a> ProbeCommand<'a> {
    /// `None` if there is none. An invalid `environment` file is reported as the node's failure.
    pub fn of(context: Context<'a>) -> Option<Self> {
        let line = configured_command(context, VARIABLE).ok()??.line;
        Some(Self { context, line })
    }

    /// Whether the last run is long enough ago.
    pub fn is_due(&self) -> bool {
        let age =
            self.stamp().and_then(|stamp| stamp.metadata().ok()?.modified().ok()?.elapsed().ok());
        age.is_none_or(|age| age >= INTERVAL)
    }

    /// Runs the command once. Runs do not overlap, so that it can use a fixed mailbox.
    pub fn run(&self) -> Result<(), Box<NodeFailure>> {
        let stamp = self.stamp().filter(|stamp| stamp.lock().is_ok());
        let command = ShellCommand::new(self.context, VARIABLE, &self.line);
        let result =
            ShellCommand { time_limit: TIMEOUT, ..command }.run(|output| output.status.success());
        if let Some(stamp) = stamp
            && let Err(error) = stamp.set_modified(SystemTime::now())
        {
            tracing::debug!("cannot record the run of {VARIABLE}: {error}");
        }
        result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Probe))
    }

    /// Fails only if the command fails [`STRIKES`] times in a row.
    pub fn verify(&self) -> Result<(), Box<NodeFailure>> {
        for _ in 1..STRIKES {
            if self.run().is_ok() {
                return Ok(());
            }
            sleep(ROUND_INTERVAL);
        }
        self.run()
    }

    fn stamp(&self) -> Option<File> {
        let path = self.context.host.working_copy_paths().ok()?.state.join(STAMP);
        File::options().create(true).append(true).custom_flags(O_NOFOLLOW).open(path).ok()
    }
}
