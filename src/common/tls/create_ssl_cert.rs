//! The command `create_ssl_cert SERVICE HOSTNAME PREFIX [USER]`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use clap::{Parser, ValueEnum};
use ecconfigd_base::audit::{self, AuditNotes};
use ecconfigd_base::files::{Owner, OwnerError, become_user_by_name, is_controlled_by_root};
use ecconfigd_base::help::{examples, exit_status};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::state_format::{self, StateFormatError};
use ecconfigd_base::{print, process};
use nix::unistd::geteuid;

use super::error::Error;
use super::files::PairFiles;
use super::key::PrivateKey;
use super::names::Names;
use super::pair::Pair;
use super::renewal::{generate, has_operator_certificate, renew};

/// Create or renew a self-signed certificate.
///
/// Writes PREFIX/server.key and PREFIX/server.crt. By default, an existing key is reused, and a certificate that
/// create_ssl_cert did not create is not overwritten.
#[derive(Debug, Parser)]
#[command(name = "create_ssl_cert", version = ecconfigd_base::version::full(), after_help = after_help())]
pub struct Arguments {
    /// Service that will use the certificate
    service: Service,
    /// Host name that clients use to reach this machine
    hostname: String,
    /// Output directory, created if missing (/var/ecconfigd/apache for ecconfigd)
    prefix: PathBuf,
    /// User who will own the files [default: ecuser, or for ecconfigd the owner of /var/ecconfigd]
    user: Option<String>,
    /// Generate a new key even if one exists
    #[arg(long)]
    new_key: bool,
    /// Overwrite a certificate that create_ssl_cert did not create
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Service {
    Ecconfigd,
    Ecwebui,
    Msyspg,
}

fn after_help() -> String {
    let examples = examples(&["create_ssl_cert ecconfigd mgr.example.com /var/ecconfigd/apache"]);
    let exit_status = exit_status(&[
        (0, "Success"),
        (64, "Invalid command line or host name"),
        (66, "The existing key or certificate cannot be read"),
        (67, "USER does not exist"),
        (70, "Internal error"),
        (71, "Cannot look up or switch to USER"),
        (73, "The files cannot be written, or must not be overwritten"),
        (77, "Only root can create files for another user"),
        (78, "The existing key or certificate is unusable"),
    ]);
    format!("{examples}\n\n{exit_status}")
}

/// Runs create_ssl_cert with this process's arguments. Exit codes follow sysexits(3).
pub fn main() -> ExitCode {
    process::harden();
    let arguments = Arguments::try_parse();
    if let Ok(arguments) = &arguments
        && let Err(error) = arguments.check_state_format()
    {
        print::error(error);
        return ExitCode::from(78);
    }
    let code = match arguments.map(Arguments::run) {
        Ok(Ok(report)) => {
            print::text(&report);
            0
        }
        Ok(Err(error)) => {
            print::error(message_for(&error));
            exit_code(&error)
        }
        Err(usage) => {
            // Fails only if the reader has closed the pipe.
            let _ = usage.print();
            if usage.use_stderr() { 64 } else { 0 }
        }
    };
    ExitCode::from(code)
}

/// Formats an error with a hint. If an option solves the problem, the hint names that option instead of a full command.
fn message_for(error: &Error) -> Message {
    match error {
        Error::NoKey(_) | Error::Issue(..) => {
            error.to_cause().hint("to generate a new key, add `--new-key`")
        }
        Error::OperatorCertificate(_) => error.to_cause().hint("to overwrite it, add `--force`"),
        Error::Shared(_) => error.to_cause().note("pass the user who owns the directory as USER"),
        _ => error.to_message(),
    }
}

impl Arguments {
    /// Fails if the output directory belongs to a server whose state is in another format.
    fn check_state_format(&self) -> Result<(), StateFormatError> {
        let prefix = self.prefix.canonicalize().unwrap_or_default();
        let mut layouts = prefix.ancestors().map(Layout::new);
        match layouts.find(|layout| layout.certificates() == prefix) {
            Some(layout) => state_format::check(&layout),
            None => Ok(()),
        }
    }

    fn user(&self) -> String {
        self.user.clone().unwrap_or_else(|| match self.service {
            Service::Ecconfigd => Layout::new("/").server_user(),
            Service::Ecwebui | Service::Msyspg => "ecuser".to_owned(),
        })
    }

    /// Creates the certificate and returns a summary to print.
    fn run(self) -> Result<String, Error> {
        audit::remember_operator();
        let names = Names::for_machine(&self.hostname)?;
        let owner = Owner::account(&self.user(), geteuid())?;
        let prefix = std::path::absolute(&self.prefix)
            .map_err(|error| Error::Write(self.prefix.clone(), error))?;
        let files = PairFiles::new(&prefix, owner);
        self.become_user(&prefix, &files)?;
        files.create_directory()?;

        let _lock = files.lock()?;
        if !self.force && has_operator_certificate(&files)? {
            return Err(Error::OperatorCertificate(files.certificate));
        }
        let key = match self.existing_key(&files)? {
            Some(key) => key,
            None => generate(&files)?,
        };
        renew(&files, &key, &names, SystemTime::now())?;
        let pair = Pair::read(&files)?;
        if let Some(notes) = AuditNotes::beside(&prefix) {
            let entry =
                format!("created a new certificate for this server, {}", pair.fingerprint());
            notes.add(entry).map_err(|error| Error::Write(prefix, error))?;
        }
        Ok(self.report(&files, &pair))
    }

    /// Drops root privileges, unless only root can modify the directory. Otherwise a user could replace a file with a
    /// symbolic link and trick root into reading or writing other files. A directory that only root can create is
    /// created first.
    fn become_user(&self, prefix: &Path, files: &PairFiles) -> Result<(), Error> {
        let is_controlled_by_root = || {
            is_controlled_by_root(prefix).map_err(|error| Error::Write(prefix.to_owned(), error))
        };
        if !geteuid().is_root() {
            return Ok(());
        }
        if is_controlled_by_root()? {
            files.create_directory()?;
        }
        // Checked again, because a directory that was just created belongs to the user.
        if is_controlled_by_root()? {
            return Ok(());
        }
        if files.owner.is_some_and(Owner::is_root) {
            return Err(Error::Shared(prefix.to_owned()));
        }
        Ok(become_user_by_name(&self.user())?)
    }

    /// The key in use, or else the first one in the file. `None` if there is no key or a new one was requested.
    fn existing_key(&self, files: &PairFiles) -> Result<Option<PrivateKey>, Error> {
        if self.new_key {
            return Ok(None);
        }
        if let Ok(pair) = Pair::read(files) {
            return Ok(Some(pair.key));
        }
        let keys = Error::if_present(files.keys())?;
        Ok(keys.and_then(|keys| keys.into_iter().next()))
    }

    fn report(&self, files: &PairFiles, pair: &Pair) -> String {
        let mut lines = vec![
            format!("Certificate: {}", files.certificate.display()),
            format!("Key:         {}", files.key.display()),
            format!("Fingerprint: {}", pair.fingerprint()),
            format!("Valid until: {}", pair.expiry_date()),
            match files.owner {
                Some(_) => format!("Owner:       {}", self.user()),
                None => format!("Owner:       current user ({} does not exist)", self.user()),
            },
            self.service.next_step().to_owned(),
        ];
        if self.new_key && matches!(self.service, Service::Ecconfigd) {
            lines.push(NEW_KEY.to_owned());
        }
        lines.join("\n") + "\n"
    }
}

const NEW_KEY: &str = "\
The key has changed. Run `eccfg trust HOST` on each node, where HOST is this server.\n\
If this server is in a cluster, run `eccfg join MEMBER` here, where MEMBER is another member, then restart ecconfigd.";

impl Service {
    fn next_step(self) -> &'static str {
        match self {
            Service::Ecconfigd => {
                "ecconfigd loads it automatically. To load it now, run `systemctl reload ecconfigd`."
            }
            Service::Ecwebui => "Restart ecwebui to use it.",
            Service::Msyspg => "Restart msyspg to use it.",
        }
    }
}

/// Follows sysexits(3).
fn exit_code(error: &Error) -> u8 {
    match error {
        Error::HostName(_) => 64,
        Error::Missing(_) | Error::Read(..) => 66,
        Error::Owner(OwnerError::NoSuchUser(_)) => 67,
        Error::Tls(_) | Error::Presented(_) | Error::Authority(_) => 70,
        Error::Owner(OwnerError::Lookup(..) | OwnerError::Become(..)) => 71,
        Error::Write(..) | Error::Link(_) | Error::Shared(_) | Error::OperatorCertificate(_) => 73,
        Error::Owner(OwnerError::NotRoot(_)) => 77,
        Error::NoCertificate(_) | Error::BadCertificate(..) => 78,
        Error::NoKey(_) | Error::Mismatch(..) | Error::Issue(..) => 78,
    }
}
