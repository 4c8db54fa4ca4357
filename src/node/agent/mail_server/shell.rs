//! Runs the mail server's commands through the shell.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use std::{env, thread};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_base::files::check_visible;
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::process::close_files_on_exec;
use ecconfigd_base::time::timed;
use ecconfigd_client::{PASSWORD_VARIABLE, TOKEN_VARIABLE};
use ecconfigd_momentum::answers::reports_failure;
use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::sys::signal::{SIGKILL, killpg};
use nix::unistd::{Pid, setsid};
use rustix::fs::{MemfdFlags, memfd_create};

use crate::assignment::is_trial_withdrawn;
use crate::redaction::redactor;
use crate::{Context, Error};

/// A command that runs longer is killed, along with its process group.
pub const TIMEOUT: Duration = Duration::from_secs(120);
/// How often a server is polled for [`ShellCommand::ends_with_trial`].
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Absolute, so that the child's `PATH` cannot choose it.
const SHELL: &str = "/bin/sh";

/// A command line, and its [name](ShellCommand::name).
#[derive(Clone, Debug)]
pub struct NodeCommand {
    pub name: &'static str,
    pub line: String,
}

impl NodeCommand {
    pub fn shell<'a>(&'a self, context: Context<'a>, time_limit: Duration) -> ShellCommand<'a> {
        ShellCommand { time_limit, ..ShellCommand::new(context, self.name, &self.line) }
    }
}

/// The command in `variable`, unless that is unset or empty.
pub fn configured_command(
    context: Context<'_>,
    variable: &'static str,
) -> Result<Option<NodeCommand>, Error> {
    let line = context.variable(variable)?.filter(|line| !line.trim().is_empty());
    Ok(line.map(|line| NodeCommand { name: variable, line }))
}

/// Whether one of the mail server's programs is installed. A user's checkout never runs them.
pub fn has_program(context: Context<'_>, name: &str) -> bool {
    context.is_node()
        && env::split_paths(&context.search_path()).any(|directory| directory.join(name).exists())
}

/// A command line for `sh`.
pub struct ShellCommand<'a> {
    pub(crate) context: Context<'a>,
    /// The variable that sets the command, or else a fixed name. Messages never quote `line`, which may have a password.
    pub(crate) name: &'a str,
    pub(crate) line: &'a str,
    pub(crate) input: &'a [u8],
    /// An extra environment variable for the command.
    pub(crate) variable: Option<(&'a str, &'a Path)>,
    pub(crate) time_limit: Duration,
    /// Whether the command times out as soon as the release on trial is stopped or undone.
    pub(crate) ends_with_trial: bool,
}

/// A command that failed, timed out or could not be started.
#[derive(Debug, thiserror::Error)]
#[error("{} {}\n{}", .0.command, .0.outcome(), .0.output.join("\n"))]
pub struct CommandFailure(Box<NodeFailure>);

impl CommandFailure {
    /// The output is redacted here, because it is stored, logged and shortened before it reaches a report.
    fn new(context: Context<'_>, name: &str, cause: CommandFailureCause) -> Self {
        let redactor = redactor(context);
        let mut failure = NodeFailure { command: name.to_owned(), ..NodeFailure::default() };
        match cause {
            CommandFailureCause::Exited(Output { status, stdout, stderr }) => {
                failure.may_quote_secrets = redactor.has_secrets();
                failure.exit_status = status.code();
                failure.signal = status.signal();
                for stream in [stdout, stderr].map(|stream| redactor.redact(&stream)) {
                    let text = String::from_utf8_lossy(&stream);
                    let lines = text.lines().map(str::trim_end).filter(|line| !line.is_empty());
                    failure.output.extend(lines.map(str::to_owned));
                }
            }
            CommandFailureCause::TimedOut(limit) => {
                failure.timeout = Some(limit.as_secs_f64().ceil() as u64);
            }
            CommandFailureCause::Io(error) => failure.output.push(error.to_string()),
        }
        Self(Box::new(failure))
    }

    /// Attributes the failure to a step of an update.
    pub(crate) fn at_stage(mut self, stage: FailureStage) -> Box<NodeFailure> {
        self.0.stage = stage;
        self.0
    }
}

enum CommandFailureCause {
    Exited(Output),
    TimedOut(Duration),
    Io(io::Error),
}

impl From<io::Error> for CommandFailureCause {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl<'a> ShellCommand<'a> {
    /// Creates a command with no input and a two-minute timeout.
    pub fn new(context: Context<'a>, name: &'a str, line: &'a str) -> Self {
        Self {
            context,
            name,
            line,
            input: b"",
            variable: None,
            time_limit: TIMEOUT,
            ends_with_trial: false,
        }
    }

    /// Returns when the command exits, even if a daemon that it started still has its output open.
    ///
    /// # Errors
    /// If the command cannot be started, times out, or does not satisfy `is_success`.
    pub fn run(&self, is_success: impl Fn(&Output) -> bool) -> Result<Output, CommandFailure> {
        let cause = match timed(self.name, || self.output()) {
            Ok(output) if is_success(&output) => return Ok(output),
            Ok(output) => CommandFailureCause::Exited(with_sandbox_hint(self.line, output)),
            Err(cause) => cause,
        };
        Err(CommandFailure::new(self.context, self.name, cause))
    }

    /// Runs the command and collects its output. At the time limit, kills its entire process group.
    fn output(&self) -> Result<Output, CommandFailureCause> {
        let stdin = MemoryFile::new(self.input)?;
        let stdout = MemoryFile::new(b"")?;
        let stderr = MemoryFile::new(b"")?;

        let mut shell = detached_shell();
        shell.args(["-c", self.line]).env("PATH", self.context.search_path()).envs(self.variable);
        // The mail server does not need the password, and might disclose it.
        shell.env_remove(PASSWORD_VARIABLE).env_remove(TOKEN_VARIABLE);
        // The current directory may have been replaced by the update.
        shell.current_dir("/");
        shell.stdin(stdin.stream()?).stdout(stdout.stream()?).stderr(stderr.stream()?);
        let mut child = shell.spawn()?;
        let group = Pid::from_raw(child.id().cast_signed());

        // `Child::wait` has no timeout, so another thread calls it.
        let (sender, receiver) = channel();
        let waiter = thread::Builder::new().spawn(move || sender.send(child.wait()));
        if let Err(error) = waiter {
            let _ = killpg(group, SIGKILL);
            return Err(error.into());
        }
        let status = self.wait(&receiver).inspect_err(|_| {
            // This fails if the command has just exited.
            let _ = killpg(group, SIGKILL);
        })?;
        Ok(Output { status: status?, stdout: stdout.finish()?, stderr: stderr.finish()? })
    }

    fn wait<T>(&self, exit: &Receiver<T>) -> Result<T, CommandFailureCause> {
        let start = Instant::now();
        loop {
            let remaining = self.time_limit.saturating_sub(start.elapsed());
            if let Ok(status) = exit.recv_timeout(remaining.min(POLL_INTERVAL)) {
                return Ok(status);
            }
            if remaining <= POLL_INTERVAL
                || (self.ends_with_trial && is_trial_withdrawn(self.context))
            {
                return Err(CommandFailureCause::TimedOut(self.time_limit.min(start.elapsed())));
            }
        }
    }
}

/// Explains a failure if the command names a file that the unit's sandbox hides: the shell only reports
/// "Permission denied".
fn with_sandbox_hint(command: &str, mut output: Output) -> Output {
    if !output.status.success() {
        let words = shlex::split(command).unwrap_or_default();
        let mut paths = words.iter().map(Path::new).filter(|path| path.is_absolute());
        if let Some(hidden) = paths.find_map(|path| check_visible(path).err()) {
            let explanation = hidden.to_message().text() + "\n";
            output.stderr = [explanation.as_bytes(), &output.stderr].concat();
        }
    }
    output
}

/// A shell in its own session, so that its process group ID equals its process ID. It leaves the session before it is
/// executed, because from then on the service user's other processes can trace it, and would reach root's terminal.
#[expect(unsafe_code, reason = "CommandExt::setsid is not stable")]
fn detached_shell() -> Command {
    close_files_on_exec();
    let mut shell = Command::new(SHELL);
    // SAFETY: setsid is async-signal-safe, and the closure does not allocate.
    unsafe { shell.pre_exec(|| Ok(setsid().map(drop)?)) };
    shell
}

/// Checks both the exit status and the output, because the console's exit status need not reflect a failure.
pub fn has_succeeded(output: &Output) -> bool {
    output.status.success() && !reports_failure(&answer_of(output))
}

/// Standard output, followed by standard error. The manuals do not say which of them a message goes to.
pub fn answer_of(output: &Output) -> String {
    let separator: &[u8] =
        if output.stdout.is_empty() || output.stderr.is_empty() { b"" } else { b"\n" };
    String::from_utf8_lossy(&[&output.stdout, separator, &output.stderr].concat()).into_owned()
}

/// An anonymous in-memory file. A pipe would have to be read until any daemon that the command started closes it, and
/// that daemon would be killed by SIGPIPE when it writes later.
struct MemoryFile(File);

impl MemoryFile {
    /// Creates a file with this content, positioned at its start.
    fn new(content: &[u8]) -> io::Result<Self> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let mut file = File::from(memfd_create("eccfg", flags)?);
        file.write_all(content)?;
        file.rewind()?;
        Ok(Self(file))
    }

    /// The file as a standard stream for a child process.
    fn stream(&self) -> io::Result<Stdio> {
        Ok(self.0.try_clone()?.into())
    }

    /// Seals the file and returns its content. Later writes fail with an error rather than a signal.
    fn finish(&self) -> io::Result<Vec<u8>> {
        let is_final = SealFlag::F_SEAL_GROW | SealFlag::F_SEAL_SHRINK;
        fcntl(&self.0, FcntlArg::F_ADD_SEALS(is_final))?;
        // A plain read would move the file offset that the writers share.
        let mut content = vec![0; self.0.metadata()?.len() as usize];
        self.0.read_exact_at(&mut content, 0)?;
        Ok(content)
    }
}
