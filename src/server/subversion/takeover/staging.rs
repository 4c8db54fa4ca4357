//! A separate root on the same disk, which holds the new server's files while the original is still serving.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::time::SystemTime;

use ecconfigd_accounts::{AccountsFile, StoredAccount, StoredAccounts};
use ecconfigd_base::files::{self, ActingAsOwner, Owner};
use ecconfigd_base::layout::Layout;
use ecconfigd_git::libgit2;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::BOOT;
use ecconfigd_tls::{self as tls, Names, Pair};
use git2::{FileMode, Signature};
use nix::libc::{O_DIRECTORY, O_NOFOLLOW};
use rustls::server::ParsedCertificate;

use super::original_site::OriginalPair;
use super::{Error, MigratedRights};

/// The staging directory, which is removed on drop. Its files are written with its owner's privileges.
pub struct Staging {
    /// The paths inside the staging directory.
    pub layout: Layout,
    pub(super) metadata: fs::Metadata,
}

impl Staging {
    /// Creates the directory in `parent`, replacing any left by an interrupted takeover.
    pub fn create(parent: &Path, owner: Option<Owner>) -> Result<Self, Error> {
        let root = parent.join(".takeover");
        let create = || {
            files::if_present(fs::remove_dir_all(&root))?;
            let directory = create_private(&root)?;
            if let Some(owner) = owner {
                owner.chown(&directory)?;
            }
            directory.metadata()
        };
        Ok(Self { metadata: create().map_err(Error::file(&root))?, layout: Layout::new(root) })
    }

    /// Temporarily drops root privileges.
    pub fn act_as_owner(&self) -> Result<Option<ActingAsOwner>, Error> {
        files::act_as_owner(&self.metadata).map_err(Error::file(self.layout.root()))
    }

    /// Writes the migrated accounts to the staged accounts file.
    pub fn write_accounts(&self, rights: &MigratedRights) -> Result<(), Error> {
        let mut accounts = StoredAccounts::new();
        for (line, rights) in &rights.accounts {
            let account = StoredAccount { rights: rights.clone(), ..line.account(rights.role)? };
            accounts.insert(line.user.clone(), account);
        }
        Ok(AccountsFile::of(&self.layout).write(&accounts)?)
    }

    /// Keeps the original key and certificate if modern clients accept them, and otherwise creates new ones. Returns a
    /// message describing the outcome.
    pub fn write_pair(&self, original: Option<&OriginalPair>) -> Result<&'static str, Error> {
        let directory = self.layout.certificates();
        let now = SystemTime::now();
        let key = directory.join("server.key");
        let certificate = directory.join("server.crt");
        let complete = || tls::ensure(&directory, &Names::for_this_machine()?, now);
        if let Some(original) = original {
            files::replace_private(&key, &original.key).map_err(Error::file(&key))?;
            files::replace(&certificate, &original.certificate, 0o644, None)
                .map_err(Error::file(&certificate))?;
            // rustls rejects the X.509 version 1 certificates that old scripts create. The file is world-readable, so
            // it must not contain the key.
            let is_usable = |pair: Pair| {
                !tls::is_due(&pair, now) && ParsedCertificate::try_from(&pair.chain()[0]).is_ok()
            };
            if Pair::load(&directory).is_ok_and(is_usable)
                && !original.certificate.contains("PRIVATE KEY")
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
