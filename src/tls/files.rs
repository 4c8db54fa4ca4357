//! The key and certificate files on disk.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{Owner, replace};
use nix::libc::{ELOOP, O_DIRECTORY, O_NOFOLLOW};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::error::Error;
use super::key::PrivateKey;

/// These modes apply regardless of the umask.
const KEY_MODE: u32 = 0o600;
const CERTIFICATE_MODE: u32 = 0o644;
const DIRECTORY_MODE: u32 = 0o755;

/// `PREFIX/server.key` and `PREFIX/server.crt`.
#[derive(Debug)]
pub(super) struct PairFiles {
    directory: PathBuf,
    pub(super) key: PathBuf,
    pub(super) certificate: PathBuf,
    /// The owner of written files. `None` keeps the current owner.
    pub(super) owner: Option<Owner>,
}

impl PairFiles {
    pub(super) fn new(prefix: &Path, owner: Option<Owner>) -> PairFiles {
        PairFiles {
            directory: prefix.to_owned(),
            key: prefix.join("server.key"),
            certificate: prefix.join("server.crt"),
            owner,
        }
    }

    /// The certificates in `server.crt`, at least one.
    ///
    /// # Errors
    /// If the file cannot be read or contains no certificate.
    pub(super) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let path = || self.certificate.clone();
        let text = fs::read(&self.certificate).map_err(|e| read_error(path(), e))?;
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
        match chain {
            Ok(chain) if chain.is_empty() => Err(Error::NoCertificate(path())),
            Ok(chain) => Ok(chain),
            Err(error) => Err(Error::BadCertificate(path(), error.to_string())),
        }
    }

    /// The keys in `server.key`, in order, at least one.
    ///
    /// # Errors
    /// If the file cannot be read or contains no key.
    pub(super) fn keys(&self) -> Result<Vec<PrivateKey>, Error> {
        let text = self.key_text().map_err(|e| read_error(self.key.clone(), e))?;
        match PrivateKey::all_in(&String::from_utf8_lossy(&text)) {
            keys if keys.is_empty() => Err(Error::NoKey(self.key.clone())),
            keys => Ok(keys),
        }
    }

    /// Reads the key file, which an operator may have symlinked from elsewhere. Links are not followed when writing on
    /// behalf of another user, who could use one to trick root into reading someone else's key.
    fn key_text(&self) -> io::Result<Vec<u8>> {
        let flags = self.owner.map_or(0, |_| O_NOFOLLOW);
        let mut file = OpenOptions::new().read(true).custom_flags(flags).open(&self.key)?;
        let mut text = Vec::new();
        file.read_to_end(&mut text).map(|_| text)
    }

    /// Whether the key file has the requested owner and a safe mode.
    pub(super) fn key_is_owned(&self) -> bool {
        self.owner.is_none_or(|owner| {
            fs::symlink_metadata(&self.key)
                .is_ok_and(|m| Owner::of(&m) == owner && m.mode() & 0o777 == KEY_MODE)
        })
    }

    /// Creates the directory and any missing parents.
    ///
    /// # Errors
    /// [`Error::Write`].
    pub(super) fn create_directory(&self) -> Result<(), Error> {
        let mut missing: Vec<_> = self.directory.ancestors().collect();
        missing.retain(|path| !path.as_os_str().is_empty() && !path.exists());
        missing.iter().rev().try_for_each(|path| {
            let owner = self.owner.filter(|_| *path == self.directory);
            create_directory(path, owner).map_err(|e| Error::Write(path.to_path_buf(), e))
        })
    }

    /// Locks the pair against other processes until the returned file is dropped.
    ///
    /// # Errors
    /// [`Error::Write`] if the directory cannot be opened.
    pub(super) fn lock(&self) -> Result<File, Error> {
        File::open(&self.directory)
            .and_then(|directory| directory.lock().map(|()| directory))
            .map_err(|e| Error::Write(self.directory.clone(), e))
    }

    /// Replaces `server.key` atomically and durably. The caller must hold the lock.
    ///
    /// # Errors
    /// [`Error::Write`].
    pub(super) fn replace_key(&self, pem: &str) -> Result<(), Error> {
        replace(&self.key, pem, KEY_MODE, self.owner).map_err(|e| Error::Write(self.key.clone(), e))
    }

    /// Replaces `server.crt` atomically and durably. The caller must hold the lock.
    ///
    /// # Errors
    /// [`Error::Write`].
    pub(super) fn replace_certificate(&self, pem: &str) -> Result<(), Error> {
        replace(&self.certificate, pem, CERTIFICATE_MODE, self.owner)
            .map_err(|e| Error::Write(self.certificate.clone(), e))
    }
}

/// Creates a directory. The mode is set afterwards so that the umask does not apply, and through a file descriptor in
/// case the directory has been replaced with a link.
fn create_directory(path: &Path, owner: Option<Owner>) -> io::Result<()> {
    fs::create_dir(path)?;
    let directory =
        OpenOptions::new().read(true).custom_flags(O_DIRECTORY | O_NOFOLLOW).open(path)?;
    directory.set_permissions(Permissions::from_mode(DIRECTORY_MODE))?;
    owner.map_or(Ok(()), |owner| owner.chown(&directory))
}

fn read_error(path: PathBuf, source: io::Error) -> Error {
    match source.raw_os_error() {
        Some(ELOOP) => Error::Link(path),
        _ if source.kind() == ErrorKind::NotFound => Error::Missing(path),
        _ => Error::Read(path, source),
    }
}
