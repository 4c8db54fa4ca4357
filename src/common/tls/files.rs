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
        let text = fs::read(&self.certificate).map_err(|error| read_error(path(), error))?;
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
        let text = self.key_text().map_err(|error| read_error(self.key.clone(), error))?;
        let keys = PrivateKey::all_in(&String::from_utf8_lossy(&text));
        if keys.is_empty() {
            return Err(Error::NoKey(self.key.clone()));
        }
        Ok(keys)
    }

    /// Reads the key file, which an operator may have symlinked from elsewhere. Links are not followed when writing on
    /// behalf of another user, who could use one to trick root into reading someone else's key.
    fn key_text(&self) -> io::Result<Vec<u8>> {
        let flags = if self.owner.is_some() { O_NOFOLLOW } else { 0 };
        let mut file = OpenOptions::new().read(true).custom_flags(flags).open(&self.key)?;
        let mut text = Vec::new();
        file.read_to_end(&mut text)?;
        Ok(text)
    }

    /// Whether the key file has the requested owner and a safe mode.
    pub(super) fn key_is_owned(&self) -> bool {
        let Some(owner) = self.owner else { return true };
        let Ok(metadata) = fs::symlink_metadata(&self.key) else { return false };
        Owner::of(&metadata) == owner && metadata.mode() & 0o777 == KEY_MODE
    }

    /// Creates the directory and any missing parents.
    pub(super) fn create_directory(&self) -> Result<(), Error> {
        let mut missing: Vec<_> = self.directory.ancestors().collect();
        missing.retain(|path| !path.as_os_str().is_empty() && !path.exists());
        for path in missing.into_iter().rev() {
            let owner = if path == self.directory { self.owner } else { None };
            create_directory(path, owner).map_err(|error| Error::Write(path.to_owned(), error))?;
        }
        Ok(())
    }

    /// Locks the pair against other processes until the returned file is dropped.
    ///
    /// # Errors
    /// [`Error::Write`] if the directory cannot be opened.
    pub(super) fn lock(&self) -> Result<File, Error> {
        File::open(&self.directory)
            .and_then(|directory| directory.lock().map(|()| directory))
            .map_err(|error| Error::Write(self.directory.clone(), error))
    }

    /// Replaces `server.key` atomically and durably. The caller must hold the lock.
    pub(super) fn replace_key(&self, pem: &str) -> Result<(), Error> {
        replace(&self.key, pem, KEY_MODE, self.owner)
            .map_err(|error| Error::Write(self.key.clone(), error))
    }

    /// Replaces `server.crt` atomically and durably. The caller must hold the lock.
    pub(super) fn replace_certificate(&self, pem: &str) -> Result<(), Error> {
        replace(&self.certificate, pem, CERTIFICATE_MODE, self.owner)
            .map_err(|error| Error::Write(self.certificate.clone(), error))
    }
}

/// Creates a directory. The mode is set afterwards so that the umask does not apply, and through a file descriptor in
/// case the directory has been replaced with a link.
fn create_directory(path: &Path, owner: Option<Owner>) -> io::Result<()> {
    fs::create_dir(path)?;
    let directory =
        OpenOptions::new().read(true).custom_flags(O_DIRECTORY | O_NOFOLLOW).open(path)?;
    directory.set_permissions(Permissions::from_mode(DIRECTORY_MODE))?;
    if let Some(owner) = owner {
        owner.chown(&directory)?;
    }
    Ok(())
}

fn read_error(path: PathBuf, source: io::Error) -> Error {
    match source.raw_os_error() {
        Some(ELOOP) => Error::Link(path),
        _ if source.kind() == ErrorKind::NotFound => Error::Missing(path),
        _ => Error::Read(path, source),
    }
}
