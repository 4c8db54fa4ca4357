//! Fatal errors, each with a message and a sysexits(3) exit code.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ecconfigd_accounts as accounts;
use ecconfigd_backup as backup;
use ecconfigd_base::json::JsonError;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print;
use ecconfigd_base::state_format::StateFormatError;
use ecconfigd_eccfg::Printer;
use ecconfigd_replication as replication;
use ecconfigd_state::Rejection;
use ecconfigd_subversion::{import, takeover};
use ecconfigd_tls as tls;

/// The log target of fatal errors, which are logged at every log level.
pub(super) const TARGET: &str = module_path!();

/// The exit code for a user who may not read the files that the command needs.
const NO_READ_ACCESS: u8 = 3;
const EX_USAGE: u8 = 64;
const EX_DATAERR: u8 = 65;
const EX_UNAVAILABLE: u8 = 69;
const EX_SOFTWARE: u8 = 70;
const EX_OSERR: u8 = 71;
const EX_CANTCREAT: u8 = 73;
const EX_TEMPFAIL: u8 = 75;
const EX_CONFIG: u8 = 78;

/// Whether this exit code prevents systemd from restarting the service (`RestartPreventExitStatus=` in the unit).
pub(super) fn is_permanent(code: ExitCode) -> bool {
    [EX_USAGE, EX_CONFIG].map(ExitCode::from).contains(&code)
}

/// A fatal error.
#[derive(Debug)]
pub(super) struct Failure {
    code: u8,
    is_outcome_unknown: bool,
    pub(super) message: Message,
}

impl Failure {
    fn new(code: u8, message: impl ToMessage) -> Self {
        Self { code, is_outcome_unknown: false, message: message.to_message() }
    }

    /// Fails with the first failure's exit code if there are any failures. Prints every message except the last, which
    /// the caller reports.
    pub(super) fn from_all(failures: impl IntoIterator<Item = Self>) -> Result<(), Self> {
        let mut failures = failures.into_iter();
        let Some(mut combined) = failures.next() else { return Ok(()) };
        for next in failures {
            if combined.message != next.message {
                print::error(&combined.message);
            }
            combined.message = next.message;
        }
        Err(combined)
    }

    /// Fails if this user may not read the server's files, because a partial result would be misleading.
    pub(super) fn check_readable(layout: &Layout) -> Result<(), Self> {
        let needed = [layout.accounts(), layout.cluster(), layout.repositories()];
        let is_denied = |path: &&PathBuf| {
            File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        let Some(path) = needed.iter().find(is_denied) else { return Ok(()) };
        let message = Message::new(format!("cannot read {}: Permission denied", path.display()))
            .hint("run this command as root, or as the owner of that file");
        Err(Self::new(NO_READ_ACCESS, message))
    }

    pub(super) fn usage(message: impl ToMessage) -> Self {
        Self::new(EX_USAGE, message)
    }

    /// A required resource, such as the port, is unavailable.
    pub(super) fn unavailable(message: impl ToMessage) -> Self {
        Self::new(EX_UNAVAILABLE, message)
    }

    /// An internal error, which indicates a bug.
    pub(super) fn internal(message: impl ToMessage) -> Self {
        Self::new(EX_SOFTWARE, message)
    }

    /// A system call failed.
    pub(super) fn system(message: impl ToMessage) -> Self {
        Self::new(EX_OSERR, message)
    }

    pub(super) fn cannot_spawn_thread(error: io::Error) -> Self {
        Self::system(
            Message::new(format!("cannot start a thread: {error}"))
                .hint("raise the process limit (`ulimit -u`, or TasksMax= in the service unit)"),
        )
    }

    pub(super) fn cannot_create(message: impl ToMessage) -> Self {
        Self::new(EX_CANTCREAT, message)
    }

    pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Self {
        let message = Message::new(format!("cannot write {}", path.display())).because(error);
        Self::cannot_create(message.hints(advice(error)))
    }

    /// The replication log in `dir` cannot be used.
    pub(super) fn log_unusable(dir: &Path, error: &io::Error) -> Self {
        match error.kind() {
            ErrorKind::StorageFull
            | ErrorKind::QuotaExceeded
            | ErrorKind::ReadOnlyFilesystem
            | ErrorKind::PermissionDenied => Self::cannot_write(dir, error),
            kind => {
                let code = if kind == ErrorKind::InvalidData { EX_CONFIG } else { EX_OSERR };
                let summary = format!("cannot open the replication log in {}", dir.display());
                Self::new(code, Message::new(summary).because(error))
            }
        }
    }

    /// The repository directory cannot be used.
    pub(super) fn repositories(dir: &Path, error: impl Into<replication::Error>) -> Self {
        use ecconfigd_repository::Error::{DiskFull, DiskReadOnly, Io};
        use replication::Error::Repository;
        let error = error.into();
        let (code, advice) = match &error {
            Repository(DiskFull) => (EX_CANTCREAT, advice(&ErrorKind::StorageFull.into())),
            Repository(DiskReadOnly) => {
                (EX_CANTCREAT, advice(&ErrorKind::ReadOnlyFilesystem.into()))
            }
            Repository(Io(cause)) => (EX_CONFIG, advice(cause)),
            _ => (EX_OSERR, None),
        };
        let summary = format!("cannot use the repositories in {}", dir.display());
        Self::new(code, Message::new(summary).because(error).hints(advice))
    }

    /// The replication log failed while the server was running.
    pub(super) fn log_failed(cause: &str) -> Self {
        Self::system(
            Message::new(format!("exiting because the replication log failed: {cause}"))
                .note("at its next start, the server checks the log, and replaces it if other members have a better one"),
        )
    }

    /// The input is corrupt.
    pub(super) fn data(message: impl ToMessage) -> Self {
        Self::new(EX_DATAERR, message)
    }

    /// A retry may succeed.
    pub(super) fn temporary(message: impl ToMessage) -> Self {
        Self::new(EX_TEMPFAIL, message)
    }

    /// A file that the operator maintains is invalid.
    pub(super) fn config(message: impl ToMessage) -> Self {
        Self::new(EX_CONFIG, message)
    }

    /// Reports the error and returns the exit code. Logs get a single line, and other outputs get the full message.
    pub(super) fn report(&self) -> ExitCode {
        let Self { code, message, .. } = self;
        super::logging::flush();
        if libsystemd::logging::connected_to_journal() {
            // Old versions of journald cannot attribute a datagram to a unit once its sender has exited, so
            // `journalctl -u` would miss it. Standard error is always attributed. 3 is the priority (sd-daemon(3)).
            print::stderr_line(format_args!(
                "<3>{}",
                super::logging::single_line(message.to_string())
            ));
        } else if tracing::dispatcher::has_been_set() && !io::stderr().is_terminal() {
            tracing::error!(target: TARGET, "{message}");
        } else {
            print::error(message);
        }
        ExitCode::from(*code)
    }

    /// Like [`Self::report`], and also ends the command's JSON document.
    pub(super) fn report_to(&self, printer: &mut Printer) -> ExitCode {
        printer.finish(Some(JsonError::new(self.json_code(), &self.message, self.code)));
        self.report()
    }

    /// The code for scripts, as listed in docs/json.md.
    fn json_code(&self) -> &'static str {
        match self.code {
            NO_READ_ACCESS | EX_CANTCREAT => "local-file",
            EX_USAGE => "usage",
            EX_DATAERR => "corrupt",
            EX_UNAVAILABLE if self.is_outcome_unknown => "outcome-unknown",
            EX_UNAVAILABLE => "unavailable",
            EX_SOFTWARE => "internal",
            EX_TEMPFAIL => "busy",
            EX_CONFIG => "invalid-configuration",
            _ => "failed",
        }
    }

    pub(super) fn code(&self) -> u8 {
        self.code
    }

    /// Whether the cause may pass by itself.
    pub(super) fn is_temporary(&self) -> bool {
        self.code == EX_TEMPFAIL
    }
}

/// A hint, if there is a clear remedy.
fn advice(error: &io::Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::PermissionDenied => Some(
            "as root, make the `User` of ecconfigd.service the owner of the file and its directory",
        ),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => Some("free some disk space"),
        ErrorKind::ReadOnlyFilesystem => {
            Some("remount the file system read-write, and check `dmesg` for disk errors")
        }
        _ => None,
    }
}

impl From<StateFormatError> for Failure {
    fn from(error: StateFormatError) -> Self {
        Self::config(error)
    }
}

impl From<accounts::Error> for Failure {
    fn from(error: accounts::Error) -> Self {
        use accounts::Error::{
            BadLine, BadName, BadPassword, Exists, File, Hash, NoAccount, ReservedName,
            WeakPassword,
        };
        match &error {
            BadName(_) | ReservedName(_) | BadPassword => Self::usage(error),
            WeakPassword(_) => {
                Self::usage(error.to_message().hint("to use it anyway, add `--force`"))
            }
            NoAccount(_) | Exists(_) => Self::usage(error),
            BadLine { .. } => Self::config(error),
            File { action: "read", source, .. } => {
                Self::config(error.to_message().hints(advice(source)))
            }
            File { source, .. } => Self::cannot_create(error.to_message().hints(advice(source))),
            Hash(_) => Self::system(error),
        }
    }
}

impl From<replication::HostError> for Failure {
    fn from(error: replication::HostError) -> Self {
        match error {
            replication::HostError::Rejected(rejection @ Rejection::LastAdministrator(_)) => {
                Self::usage(rejection)
            }
            replication::HostError::OutcomeUnknown(message) => {
                Self { is_outcome_unknown: true, ..Self::unavailable(message) }
            }
            other => Self::unavailable(other),
        }
    }
}

impl From<ecconfigd_control::Error> for Failure {
    fn from(error: ecconfigd_control::Error) -> Self {
        if error.status().is_server_error() {
            Self::system(error.chain())
        } else {
            Self::usage(error.public())
        }
    }
}

impl From<ecconfigd_eccfg::Error> for Failure {
    fn from(error: ecconfigd_eccfg::Error) -> Self {
        match error {
            ecconfigd_eccfg::Error::Usage(_) => Self::usage(error),
            ecconfigd_eccfg::Error::File { .. } => Self::system(error),
            _ => Self::unavailable(error),
        }
    }
}

impl From<backup::Error> for Failure {
    fn from(error: backup::Error) -> Self {
        use backup::Error::{File, Newer, Older, Rejected, Write};
        match &error {
            _ if error.is_disk_full() => Self::cannot_create(
                error.to_message().hints(advice(&ErrorKind::StorageFull.into())),
            ),
            File { source, .. } | Write(source) => {
                Self::cannot_create(error.to_message().hints(advice(source)))
            }
            Rejected(_) => Self::usage(error),
            Older { .. } | Newer { .. } => Self::config(error),
            _ if error.is_content_error() => Self::data(error),
            _ => Self::system(error),
        }
    }
}

impl From<import::Error> for Failure {
    fn from(error: import::Error) -> Self {
        match &error {
            import::Error::Corrupt(_) => Self::data(error),
            import::Error::Undecryptable(_) => Self::data(error),
            import::Error::Rejected(_)
            | import::Error::NoLiveDirectory { .. }
            | import::Error::HasSecrets(_) => Self::usage(error),
            import::Error::Io(cause) => {
                Self::cannot_create(error.to_message().hints(advice(cause)))
            }
            import::Error::Git(_) => Self::system(error),
        }
    }
}

impl From<takeover::Error> for Failure {
    fn from(error: takeover::Error) -> Self {
        match error {
            takeover::Error::UnknownName { .. } => Self::usage(error),
            _ => Self::system(error),
        }
    }
}

impl From<tls::Error> for Failure {
    fn from(error: tls::Error) -> Self {
        match error {
            tls::Error::Write(..) => Self::cannot_create(error),
            tls::Error::Tls(_) => Self::system(error),
            _ => Self::config(error),
        }
    }
}
