//! A separate root on the same disk, which holds the new server's files while the original is still serving.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::time::SystemTime;

use ecconfigd_accounts::AccountsFile;
use ecconfigd_base::files::{self, ActingAsOwner, Owner};
use ecconfigd_base::layout::Layout;
use ecconfigd_git::libgit2;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::BOOT;
use ecconfigd_tls::{self as tls, Names, Pair};
use git2::{FileMode, Signature};
use nix::libc::{O_DIRECTORY, O_NOFOLLOW};
use rustls::server::ParsedCertificate;

use super::{Error, MigratedRights};

/// The staging directory, which is removed on drop. Its files are written with its owner's privileges.
pub struct Staging {
    /// The paths inside the staging directory.
    pub layout: Layout,
    pub(super) metadata: fs::Metadata,
}

impl Staging {
    /// Creates the directory in `parent`, replacing any left by an interrupted takeover.
    ///
    /// # Errors
    /// If it cannot be created, or its owner cannot be changed.
    pub fn create(parent: &Path, owner: Option<Owner>) -> Result<Self, Error> {
        let root = parent.join(".takeover");
        let create = || {
            remove_if_present(&root)?;
            let directory = create_private(&root)?;
            owner.map_or(Ok(()), |owner| owner.chown(&directory))?;
            directory.metadata()
        };
        Ok(Self { metadata: create().map_err(Error::file(&root))?, layout: Layout::new(root) })
    }

    /// Temporarily drops root privileges.
    ///
    /// # Errors
    /// If the switch fails.
    pub fn act_as_owner(&self) -> Result<Option<ActingAsOwner>, Error> {
        files::act_as_owner(&self.metadata).map_err(Error::file(self.layout.root()))
    }

    /// Writes the migrated accounts to the staged accounts file.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn write_accounts(&self, rights: &MigratedRights) -> Result<(), Error> {
        let accounts = rights
            .accounts
            .iter()
            .map(|(line, role)| line.account(*role).map(|account| (line.user.clone(), account)));
        Ok(AccountsFile::of(&self.layout).write(&accounts.collect::<Result<_, _>>()?)?)
    }

    /// Keeps the original key and certificate if modern clients accept them, and otherwise creates new ones. Returns a
    /// message describing the outcome.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn write_pair(&self, original: Option<&[String; 2]>) -> Result<&'static str, Error> {
        let directory = self.layout.certificates();
        let now = SystemTime::now();
        let [key, certificate] = ["server.key", "server.crt"].map(|name| directory.join(name));
        let complete = || tls::ensure(&directory, &Names::for_this_machine()?, now);
        if let Some([key_text, certificate_text]) = original {
            files::replace_private(&key, key_text).map_err(Error::file(&key))?;
            files::replace(&certificate, certificate_text, 0o644, None)
                .map_err(Error::file(&certificate))?;
            // rustls rejects the X.509 version 1 certificates that old scripts create. The file is world-readable, so
            // it must not contain the key.
            let is_usable = |pair: Pair| {
                !tls::is_due(&pair, now) && ParsedCertificate::try_from(&pair.chain()[0]).is_ok()
            };
            if Pair::load(&directory).is_ok_and(is_usable)
                && !certificate_text.contains("PRIVATE KEY")
            {
                return Ok(
                    "Kept the key and certificate. This certificate is not renewed automatically, unless \
                     you replace it using `create_ssl_cert --force`.",
                );
            }
            fs::remove_file(&certificate).map_err(Error::file(&certificate))?;
            if complete().is_ok() {
                return Ok(
                    "Kept the key and created a new certificate, because the old one is expired, expires \
                     within 30 days, or is unusable.",
                );
            }
            fs::remove_file(&key).map_err(Error::file(&key))?;
        }
        complete()?;
        Ok("Created a new key and certificate, because the original has no usable ones.")
    }

    /// Commits the `writers` rules to the settings. Call it after the last import.
    ///
    /// # Errors
    /// If the repository cannot be written.
    pub fn commit_writers(&self, writers: &[String]) -> Result<(), Error> {
        const FILE: &str = "ecconfigd.conf";
        let repository = libgit2::open(&self.layout.repositories().join(GLOBAL))?;
        let parent = repository.find_commit(repository.refname_to_id(BOOT)?)?;
        let mut tree = repository.treebuilder(Some(&parent.tree()?))?;
        let before = tree.get(FILE)?.map(|entry| repository.find_blob(entry.id())).transpose()?;
        let rules = format!(
            "# Write permissions, migrated from the original's svn-access.\n{}\n",
            writers.join("\n")
        );
        let text = [rules.as_bytes(), before.as_ref().map_or(b"", |blob| blob.content())].concat();
        tree.insert(FILE, repository.blob(&text)?, FileMode::Blob.into())?;
        let who = Signature::now("ecconfigd", "ecconfigd@localhost")?;
        let tree = repository.find_tree(tree.write()?)?;
        repository.commit(
            Some(BOOT),
            &who,
            &who,
            "Migrate the permissions from svn-access\n",
            &tree,
            &[&parent],
        )?;
        Ok(())
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // Anything left behind is removed by the next takeover.
        let _ = fs::remove_dir_all(self.layout.root());
    }
}

/// Creates and opens a directory, without following a link that the parent's owner may have swapped in.
pub(super) fn create_private(path: &Path) -> io::Result<File> {
    DirBuilder::new().mode(0o700).create(path)?;
    File::options().read(true).custom_flags(O_DIRECTORY | O_NOFOLLOW).open(path)
}

fn remove_if_present(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
