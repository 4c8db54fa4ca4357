//! Failures that end the program: a message for people, and an exit code for programs
//! (sysexits(3)).

use std::fmt::Display;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ecconfigd_accounts::{self as accounts, SERVICE};
use ecconfigd_backup as backup;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_replication::LogFormatError;
use ecconfigd_repository as repository;
use ecconfigd_subversion::{import, takeover};
use ecconfigd_tls as tls;

/// The target of the log line with the message. It is logged at all log levels.
pub(super) const TARGET: &str = module_path!();

/// What was asked cannot be known by this user.
const UNKNOWN: u8 = 3;
/// Wrong usage of the command line.
const EX_USAGE: u8 = 64;
/// The input is damaged.
const EX_DATAERR: u8 = 65;
const EX_UNAVAILABLE: u8 = 69;
const EX_SOFTWARE: u8 = 70;
const EX_OSERR: u8 = 71;
const EX_CANTCREAT: u8 = 73;
const EX_TEMPFAIL: u8 = 75;
const EX_CONFIG: u8 = 78;

/// Whether systemd does not restart the service after this exit code (`RestartPreventExitStatus=` in the unit).
pub(super) fn is_permanent(code: ExitCode) -> bool {
    [EX_USAGE, EX_CONFIG].map(ExitCode::from).contains(&code)
}

/// A failure that ends the program.
#[derive(Debug)]
pub(super) struct Failure {
    code: u8,
    pub(super) message: String,
}

impl Failure {
    fn new(code: u8, message: impl Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// Fails if this user may not read what the server has: an answer from the rest would mislead.
    pub(super) fn unless_readable(layout: &Layout) -> Result<(), Self> {
        let needed = [layout.accounts(), layout.cluster(), layout.repositories()];
        let is_denied = |path: &&PathBuf| {
            File::open(path).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        needed.iter().find(is_denied).map_or(Ok(()), |path| {
            let message = format!(
                "this cannot be told: {} may be read by root and {SERVICE} only; run the command as root",
                path.display(),
            );
            Err(Self::new(UNKNOWN, message))
        })
    }

    /// The command line is wrong.
    pub(super) fn usage(message: impl Display) -> Self {
        Self::new(EX_USAGE, message)
    }

    /// Something that the program needs is not available, such as its port.
    pub(super) fn unavailable(message: impl Display) -> Self {
        Self::new(EX_UNAVAILABLE, message)
    }

    /// The program has a bug.
    pub(super) fn internal(message: impl Display) -> Self {
        Self::new(EX_SOFTWARE, message)
    }

    /// A call of the operating system failed.
    pub(super) fn system(message: impl Display) -> Self {
        Self::new(EX_OSERR, message)
    }

    /// The system does not allow another thread.
    pub(super) fn no_thread(error: io::Error) -> Self {
        Self::system(format!(
            "cannot start a thread: {error}. Raise the limit on processes (`ulimit -u`, or TasksMax= of the service)."
        ))
    }

    /// A file or directory cannot be created.
    pub(super) fn cannot_create(message: impl Display) -> Self {
        Self::new(EX_CANTCREAT, message)
    }

    /// A file cannot be written.
    pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Self {
        let advice = advice(error);
        Self::cannot_create(format!("cannot write {}: {error}{advice}", path.display()))
    }

    /// The log below this directory cannot be used.
    pub(super) fn log_unusable(dir: &Path, error: &io::Error) -> Self {
        let is_format = error.get_ref().is_some_and(|cause| cause.is::<LogFormatError>());
        match error.kind() {
            _ if is_format => {
                Self::config(format!("cannot start with the log in {}: {error}", dir.display()))
            }
            ErrorKind::StorageFull
            | ErrorKind::ReadOnlyFilesystem
            | ErrorKind::PermissionDenied => Self::cannot_write(dir, error),
            _ => Self::system(format!(
                "this server's log in {} cannot be used: {error}",
                dir.display()
            )),
        }
    }

    /// The directory of the repositories cannot be used.
    pub(super) fn repositories(dir: &Path, error: repository::Error) -> Self {
        use repository::Error::{DiskFull, DiskReadOnly, Io};
        let (code, advice) = match &error {
            DiskFull => (EX_CANTCREAT, advice(&ErrorKind::StorageFull.into())),
            DiskReadOnly => (EX_CANTCREAT, advice(&ErrorKind::ReadOnlyFilesystem.into())),
            Io(cause) => (EX_CONFIG, advice(cause)),
            _ => (EX_OSERR, ""),
        };
        let dir = dir.display();
        Self::new(code, format!("the repositories in {dir} cannot be used: {error}{advice}"))
    }

    /// The cluster's log failed while the server was running.
    pub(super) fn log(cause: &str) -> Self {
        Self::system(format!(
            "the cluster's log failed, and this server ends: it checks the whole log when it starts again: {cause}"
        ))
    }

    /// The input is damaged.
    pub(super) fn data(message: impl Display) -> Self {
        Self::new(EX_DATAERR, message)
    }

    /// The same may succeed later.
    pub(super) fn temporary(message: impl Display) -> Self {
        Self::new(EX_TEMPFAIL, message)
    }

    /// A file that the operator writes is wrong.
    pub(super) fn config(message: impl Display) -> Self {
        Self::new(EX_CONFIG, message)
    }

    /// Writes the message to the log, or to the standard error if there is no log yet, and returns
    /// the exit code.
    pub(super) fn report(&self) -> ExitCode {
        let Self { code, message } = self;
        if !tracing::dispatcher::has_been_set() {
            print::stderr_line(format_args!("ecconfigd: {message}"));
        } else if libsystemd::logging::connected_to_journal() {
            // An old journald cannot find the unit of a datagram whose sender has exited, so `journalctl -u`
            // would miss it. The unit of the standard error is known. 3 is the priority (sd-daemon(3)).
            super::logging::flush();
            print::stderr_line(format_args!("<3>{message}"));
        } else {
            tracing::error!(target: TARGET, "{message}");
        }
        ExitCode::from(*code)
    }

    pub(super) fn code(&self) -> u8 {
        self.code
    }
}

/// What the operator can do about an error, if that is clear.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        ErrorKind::PermissionDenied => {
            "; it and its directory must belong to the user of this service, nobody else but root can do this"
        }
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "; make room on this disk",
        ErrorKind::ReadOnlyFilesystem => {
            "; mount it for writing (dmesg tells if a fault of the disk made it read-only)"
        }
        _ => "",
    }
}

impl From<accounts::Error> for Failure {
    fn from(error: accounts::Error) -> Self {
        use accounts::Error::{
            BadLine, BadName, BadPassword, File, Gone, Hash, InHtDigest, LastAdministrator,
            NoAccount, WeakPassword,
        };
        match &error {
            BadName(_) | BadPassword => Self::usage(error),
            WeakPassword(_) => Self::usage(format!("{error}; --force takes it all the same")),
            NoAccount(_) | LastAdministrator(_) | InHtDigest { .. } => Self::usage(error),
            BadLine { .. } | Gone { .. } => Self::config(error),
            File { action: "read", source, .. } => {
                Self::config(format!("{error}{}", advice(source)))
            }
            File { source, .. } => Self::cannot_create(format!("{error}{}", advice(source))),
            Hash(_) => Self::system(error),
        }
    }
}

impl From<backup::Error> for Failure {
    fn from(error: backup::Error) -> Self {
        use backup::Error::{File, Refused, Write};
        match &error {
            _ if error.is_full_disk() => {
                Self::cannot_create(format!("{error}{}", advice(&ErrorKind::StorageFull.into())))
            }
            File { source, .. } | Write(source) => {
                Self::cannot_create(format!("{error}{}", advice(source)))
            }
            Refused(_) => Self::usage(error),
            _ if error.is_content_error() => Self::data(error),
            _ => Self::system(error),
        }
    }
}

impl From<import::Error> for Failure {
    fn from(error: import::Error) -> Self {
        match &error {
            import::Error::Damaged(_) => Self::data(error),
            import::Error::Refused(_) | import::Error::NoLiveDirectory { .. } => Self::usage(error),
            import::Error::Io(cause) => Self::cannot_create(format!("{error}{}", advice(cause))),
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
