//! Opens a dump from a file, a repository, a URL or standard input.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use ecconfigd_base::files::{first_non_root_ancestor, is_controlled_by_root};
use ecconfigd_base::message::Message;
use ecconfigd_momentum::is_subversion_repository;
use flate2::read::MultiGzDecoder;

use super::Error;

/// The location of Momentum's bundled Subversion, which is certain to understand its repositories.
const VENDOR_PROGRAMS: &str = "/opt/msys/3rdParty/bin";

/// A dump that is ready to be read.
pub struct DumpSource {
    /// The dump itself.
    pub dump: Box<dyn BufRead>,
    /// The number of revisions, if known in advance.
    pub revisions: Option<u64>,
}

impl DumpSource {
    /// Opens a repository, a URL, a file, or `-` for standard input. `options` are passed to svnadmin or svnrdump.
    ///
    /// # Errors
    /// [`Error::Rejected`] if the source does not exist, or the program to read it is missing.
    pub fn open(source: &Path, options: &[String]) -> Result<Self, Error> {
        let cannot_read =
            |error| Error::Rejected(format!("cannot read {}: {error}", source.display()).into());
        let input: Box<dyn Read> = if source == Path::new("-") {
            Box::new(io::stdin())
        } else if source.to_string_lossy().contains("://") {
            Box::new(Program::start("svnrdump", source, options, None)?)
        } else if is_subversion_repository(source) {
            let source = std::path::absolute(source)?;
            Box::new(Program::start(
                "svnadmin",
                &source,
                options,
                first_non_root_ancestor(&source),
            )?)
        } else if source.is_dir() {
            return Err(cannot_read(io::Error::other(
                "the directory is not a Subversion repository",
            )));
        } else {
            let file = File::open(source).map_err(cannot_read)?;
            match source.extension().and_then(OsStr::to_str) {
                Some("gz") => Box::new(MultiGzDecoder::new(file)),
                Some("zst") => Box::new(zstd::Decoder::new(file)?),
                _ => Box::new(file),
            }
        };
        Ok(Self {
            dump: Box::new(BufReader::with_capacity(64 << 10, input)),
            revisions: Self::newest_revision(source),
        })
    }

    /// The latest revision of an FSFS repository.
    pub fn newest_revision(repository: &Path) -> Option<u64> {
        let current = File::open(repository.join("db/current")).ok()?;
        let text = io::read_to_string(current.take(64)).ok()?;
        text.split_whitespace().next()?.parse().ok()
    }
}

/// A program that writes a dump. Its failure becomes a read error, because its output may end between two records.
struct Program {
    name: &'static str,
    output: ChildStdout,
    child: Child,
}

impl Program {
    /// Runs `name dump`, as the owner of the file `owned` if one is given.
    fn start(
        name: &'static str,
        source: &Path,
        options: &[String],
        owned: Option<&Path>,
    ) -> Result<Self, Error> {
        let bundled = Path::new(VENDOR_PROGRAMS).join(name);
        // Root must not run a program that another user could have replaced.
        let has_bundled = bundled.exists() && is_controlled_by_root(&bundled)?;
        let mut command = Command::new(if has_bundled { &bundled } else { Path::new(name) });
        command.args(["dump", "--quiet"]).args(options).arg(source).stdout(Stdio::piped());
        if let Some(owner) = owned.map(fs::symlink_metadata).transpose()? {
            command.uid(owner.uid()).gid(owner.gid()).current_dir("/").stdin(Stdio::null());
        }
        let mut child =
            command.spawn().map_err(|error| {
                Error::Rejected(Message::new(format!("cannot run {name}: {error}")).hint(
                    "install the subversion package, or import a dump created on another host",
                ))
            })?;
        Ok(Self { name, output: child.stdout.take().expect("stdout is piped"), child })
    }
}

impl Read for Program {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.output.read(buffer)?;
        let is_at_end = length == 0 && !buffer.is_empty();
        if is_at_end && !self.child.wait()?.success() {
            return Err(io::Error::other(format!("{} failed", self.name)));
        }
        Ok(length)
    }
}
