//! Runs commands of the mail server.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{env, thread};

use ecconfigd_base::files::check_visible;
use ecconfigd_base::time::timed;
use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::sys::signal::{SIGKILL, killpg};
use nix::unistd::Pid;
use rustix::fs::{MemfdFlags, memfd_create};

use crate::Error;
use crate::login::password::PASSWORD_VARIABLE;
use crate::session::Session;

/// A command that runs longer than this is killed, with all that it has started and not detached.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The socket of the mail server's console.
const CONSOLE: &str = "/tmp/2025";
/// The program that asks the mail server's console something.
const CONSOLE_PROGRAM: &str = "ec_console";
/// What the mail server's console prints if it refuses a configuration. No exit status tells it.
const REFUSAL: &str = "Reconfigure failed";

/// An absolute path: for a name to be searched in the command's `PATH`, this whole process would
/// have to be copied first.
const SHELL: &str = "/bin/sh";
/// Detaches a command from the terminal. The command may have been chosen by the service's user and
/// be started by root, and could otherwise type on root's terminal.
const SETSID: &str = "/usr/bin/setsid";

/// The command, for `sh`, that has the mail server's console do something. `CONTROL` names its socket where
/// that is not the usual one.
pub fn console_command(session: &Session, request: &str) -> Result<String, Error> {
    let socket = session.variable("CONTROL")?.unwrap_or_else(|| CONSOLE.to_owned());
    // Only a NUL cannot be quoted, which no variable can have.
    let socket = shlex::try_quote(&socket).unwrap_or_default();
    Ok(format!("{CONSOLE_PROGRAM} {socket} {request}"))
}

/// The command in `variable`, or else the one that sends `request` to the mail server's console. `None` if the
/// variable is empty and the console is not installed.
pub fn mail_server_command(
    session: &Session,
    variable: &str,
    request: &str,
) -> Result<Option<String>, Error> {
    match session.variable(variable)?.filter(|command| !command.trim().is_empty()) {
        Some(command) => Ok(Some(command)),
        None if has_program(session, CONSOLE_PROGRAM) => {
            console_command(session, request).map(Some)
        }
        None => Ok(None),
    }
}

/// Whether a program of the mail server is installed.
pub fn has_program(session: &Session, name: &str) -> bool {
    env::split_paths(&session.search_path()).any(|directory| directory.join(name).exists())
}

/// A command line for `sh`.
pub struct ShellCommand<'a> {
    pub session: &'a Session,
    /// Names the step in the output of `--debug`.
    pub purpose: &'a str,
    pub line: &'a str,
    pub input: &'a [u8],
    /// Added to its environment.
    pub variable: Option<(&'a str, &'a Path)>,
    pub time_limit: Duration,
}

/// A command that did not do what it was called for.
#[derive(Debug, thiserror::Error)]
#[error("{line}: {cause}")]
pub struct CommandFailure {
    line: String,
    pub cause: CommandFailureCause,
}

#[derive(Debug, thiserror::Error)]
pub enum CommandFailureCause {
    #[error("{}", failure_text(.0))]
    Ended(Output),
    #[error("it did not end within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl<'a> ShellCommand<'a> {
    /// Without input, and with a time limit of two minutes.
    pub fn new(session: &'a Session, purpose: &'a str, line: &'a str) -> Self {
        Self { session, purpose, line, input: b"", variable: None, time_limit: TIMEOUT }
    }

    /// Runs it. It is done when it ends, even if a daemon that it has started still has its output open.
    pub fn run(&self, is_success: impl Fn(&Output) -> bool) -> Result<Output, CommandFailure> {
        let cause = match timed(format_args!("{}: {}", self.purpose, self.line), || self.output()) {
            Ok(output) if is_success(&output) => return Ok(output),
            Ok(output) => CommandFailureCause::Ended(with_sandbox_hint(self.line, output)),
            Err(cause) => cause,
        };
        Err(CommandFailure { line: self.line.to_owned(), cause })
    }

    fn output(&self) -> Result<Output, CommandFailureCause> {
        let stdin = MemoryFile::new(self.input)?;
        let (stdout, stderr) = (MemoryFile::new(b"")?, MemoryFile::new(b"")?);
        let mut shell = detached_shell();
        shell.args(["-c", self.line]).env("PATH", self.session.search_path()).envs(self.variable);
        // The mail server does not need the password, and might disclose it.
        shell.env_remove(PASSWORD_VARIABLE);
        // The current directory may have been replaced by the update.
        shell.current_dir("/");
        shell.stdin(stdin.stream()?).stdout(stdout.stream()?).stderr(stderr.stream()?);
        let mut child = shell.spawn()?;
        let group = Pid::from_raw(child.id().cast_signed());
        let (sender, receiver) = channel();
        let waiter = thread::Builder::new().spawn(move || sender.send(child.wait()));
        waiter.inspect_err(|_| _ = killpg(group, SIGKILL))?;
        let Ok(status) = receiver.recv_timeout(self.time_limit) else {
            // This fails if the command has just ended.
            let _ = killpg(group, SIGKILL);
            return Err(CommandFailureCause::TimedOut(self.time_limit));
        };
        Ok(Output { status: status?, stdout: stdout.finish()?, stderr: stderr.finish()? })
    }
}

/// Explains a failure if the command names a file that the unit's sandbox hides: the shell only reports
/// "Permission denied".
fn with_sandbox_hint(command: &str, mut output: Output) -> Output {
    if !output.status.success() {
        let words = shlex::split(command).unwrap_or_default();
        let mut paths = words.iter().map(Path::new).filter(|path| path.is_absolute());
        if let Some(hidden) = paths.find_map(|path| check_visible(path).err()) {
            output.stderr = [format!("{hidden}\n").as_bytes(), &output.stderr].concat();
        }
    }
    output
}

/// A shell in a session of its own, whose process group has the id of the process.
fn detached_shell() -> Command {
    if !Path::new(SETSID).exists() {
        let mut shell = Command::new(SHELL);
        shell.process_group(0);
        return shell;
    }
    let mut shell = Command::new(SETSID);
    // setsid forks only if it leads a process group, which a new child does not. So `--wait` is not needed,
    // which util-linux lacks before 2.24.
    shell.arg(SHELL);
    shell
}

/// Whether a command has done what it was called for, by its exit status and by what it has
/// printed.
pub fn has_succeeded(output: &Output) -> bool {
    output.status.success() && !has_printed(output, REFUSAL)
}

/// Whether a command has printed these words.
pub fn has_printed(output: &Output, words: &str) -> bool {
    let has_words = |text: &Vec<u8>| text.windows(words.len()).any(|part| part == words.as_bytes());
    [&output.stdout, &output.stderr].into_iter().any(has_words)
}

/// What a failed command has printed, and its exit status.
fn failure_text(output: &Output) -> String {
    let text = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    match text.trim() {
        "" => format!("it said nothing ({})", output.status),
        text => format!("{text} ({})", output.status),
    }
}

/// A file that has no name and is gone when everybody has closed it. A pipe would have to be read until a daemon that
/// the command has started closes it, and that daemon would be killed by SIGPIPE when it writes later.
struct MemoryFile(File);

impl MemoryFile {
    /// A file with this content, to be read from its beginning.
    fn new(content: &[u8]) -> io::Result<Self> {
        let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
        let mut file = File::from(memfd_create("eccfg", flags)?);
        file.write_all(content)?;
        file.rewind()?;
        Ok(Self(file))
    }

    /// The file as a stream of a program that is about to start.
    fn stream(&self) -> io::Result<Stdio> {
        Ok(self.0.try_clone()?.into())
    }

    /// What was written so far. Whoever writes more gets an error, and no signal.
    fn finish(&self) -> io::Result<Vec<u8>> {
        let is_final = SealFlag::F_SEAL_GROW | SealFlag::F_SEAL_SHRINK;
        fcntl(&self.0, FcntlArg::F_ADD_SEALS(is_final))?;
        // Reading by the file's own position would move that of the writers.
        let mut content = vec![0; self.0.metadata()?.len() as usize];
        self.0.read_exact_at(&mut content, 0)?;
        Ok(content)
    }
}
