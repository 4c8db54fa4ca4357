//! A tree of configuration files, its repositories, and lookups by tree path.

use std::os::unix::fs::MetadataExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ecconfigd_momentum::Address;
use git2::Oid;

use crate::checkout::CheckoutLocation;
use crate::generation::Generation;
use crate::{
    Checkout, Error, GLOBAL, LocalChange, TreeEditor, TreeSecrets, Updater, WorkingCopyLock,
    WorkingCopyPaths, disk,
};

/// A tree of configuration files and the repositories it was checked out from.
pub struct WorkingCopy {
    /// The locations of the tree and its state.
    pub paths: WorkingCopyPaths,
    /// The node's subcluster, followed by `global`.
    pub checkouts: Vec<Checkout>,
    /// The generation that describes the tree, or `None` before the first checkout.
    pub(crate) generation: Option<Generation>,
    /// Whether the next update switches to another subcluster.
    pub(crate) is_moving: bool,
    /// See [`configured_at`].
    configured_at: Option<SystemTime>,
}

impl WorkingCopy {
    /// Opens the working copy at `paths`, or returns `None` if there is none.
    ///
    /// # Errors
    /// [`Error::Damaged`], [`Error::Foreign`] if eccfg did not create the tree, or [`Error::File`] if reading fails.
    pub fn open(paths: &WorkingCopyPaths) -> Result<Option<Self>, Error> {
        // Read first, or `is_current` would miss a change that is made while the repositories are being opened.
        let configured_at = configured_at(paths);
        let Some(generation) = Generation::of(&paths.tree)? else { return Ok(None) };
        let subcluster = Checkout::open(&paths.state, CheckoutLocation::Root, generation)?;
        let is_global = subcluster.subcluster == GLOBAL;
        let mut checkouts = vec![subcluster];
        if !is_global {
            checkouts.push(Checkout::open(
                &paths.state,
                CheckoutLocation::GlobalDirectory,
                generation,
            )?);
        }
        let paths = paths.clone();
        let generation = Some(generation);
        Ok(Some(Self { paths, checkouts, generation, is_moving: false, configured_at }))
    }

    /// Whether opening the working copy again would give the same result.
    pub fn is_current(&self) -> bool {
        !self.is_moving
            && Generation::of(&self.paths.tree).is_ok_and(|found| found == self.generation)
            && configured_at(&self.paths) == self.configured_at
    }

    /// Whether a working copy exists at `paths`.
    ///
    /// # Errors
    /// The same as for [`WorkingCopy::open`].
    pub fn exists_at(paths: &WorkingCopyPaths) -> Result<bool, Error> {
        Ok(Generation::of(&paths.tree)?.is_some())
    }

    /// Creates the repositories for a working copy of `subcluster`, replacing any orphaned ones. `server` is a URL.
    pub fn create(
        _lock: &WorkingCopyLock,
        paths: &WorkingCopyPaths,
        subcluster: &str,
        server: &str,
    ) -> Result<Self, Error> {
        let mut checkouts =
            vec![Checkout::create(&paths.state, subcluster, server, CheckoutLocation::Root)?];
        if subcluster != GLOBAL {
            checkouts.push(Checkout::create(
                &paths.state,
                GLOBAL,
                server,
                CheckoutLocation::GlobalDirectory,
            )?);
        }
        Ok(Self {
            paths: paths.clone(),
            checkouts,
            generation: None,
            is_moving: false,
            configured_at: None,
        })
    }

    /// Records the URL of the server that the working copy is checked out from.
    pub fn set_server(&self, _lock: &WorkingCopyLock, server: &str) -> Result<(), Error> {
        self.checkouts.iter().try_for_each(|checkout| checkout.set_server(server))
    }

    /// An editor for individual files and the index.
    pub fn editor<'a>(&'a self, _lock: &'a WorkingCopyLock) -> TreeEditor<'a> {
        TreeEditor { working_copy: self }
    }

    /// The secrets and private keys in the tree.
    pub fn secrets(&self) -> TreeSecrets<'_> {
        TreeSecrets { working_copy: self }
    }

    /// Returns an updater, which applies updates and recovers from interrupted ones.
    pub fn updater<'a>(&'a mut self, _lock: &'a WorkingCopyLock) -> Updater<'a> {
        Updater { working_copy: self }
    }

    /// Makes the next update switch to another subcluster. Nothing changes on disk until then.
    pub fn move_to(&mut self, subcluster: &str) {
        let checkout = &mut self.checkouts[0];
        self.is_moving = checkout.subcluster != subcluster;
        checkout.subcluster = subcluster.to_owned();
    }

    /// Whether the next update switches to another subcluster.
    pub fn is_moving(&self) -> bool {
        self.is_moving
    }

    /// The checkout of the subcluster that the working copy belongs to. Any second checkout is that of `global`.
    pub fn own_checkout(&self) -> &Checkout {
        &self.checkouts[0]
    }

    /// The subcluster name of each checkout.
    pub fn subclusters(&self) -> Vec<&str> {
        self.checkouts.iter().map(|checkout| checkout.subcluster.as_str()).collect()
    }

    /// The server that the working copy was checked out from.
    ///
    /// # Errors
    /// [`Error::InvalidOrigin`] if the recorded URL is not a server URL.
    pub fn origin(&self) -> Result<Address, Error> {
        let url = self.own_checkout().origin()?;
        let address = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        address
            .and_then(|address| address.parse().ok())
            .ok_or_else(|| Error::InvalidOrigin(url.clone()))
    }

    /// The generation that the next swap gives the tree.
    pub(crate) fn next_generation(&self) -> Generation {
        self.generation.map_or(Generation::A, Generation::other)
    }

    /// The checked-out commit of one checkout.
    ///
    /// # Errors
    /// [`Error::Damaged`] if the worktree metadata is damaged.
    pub fn head(&self, checkout: &Checkout) -> Result<Oid, Error> {
        Ok(checkout.head(self.generation)?.expect("an opened working copy has a commit"))
    }

    /// The checked-out commit of each checkout, or `None` before the first checkout.
    pub fn heads(&self) -> Result<Vec<Option<Oid>>, Error> {
        self.checkouts.iter().map(|checkout| checkout.head(self.generation)).collect()
    }

    /// Whether `targets` are checked out and no interrupted update is pending.
    pub fn is_at(&self, targets: &[Oid]) -> Result<bool, Error> {
        let heads = self.heads()?;
        let is_same = heads.iter().zip(targets).all(|(head, target)| *head == Some(*target));
        Ok(is_same
            && !self.is_moving
            && !self.paths.is_updating()
            && !self.paths.other_tree.exists())
    }

    /// Splits a tree path into its checkout and the path within it.
    pub fn locate<'p>(&self, path: &'p [u8]) -> (&Checkout, &'p [u8]) {
        let (number, path) = self.locate_index(path);
        (&self.checkouts[number], path)
    }

    /// Like [`Self::locate`], but returns the checkout's index.
    pub fn locate_index<'p>(&self, path: &'p [u8]) -> (usize, &'p [u8]) {
        match path.strip_prefix(GLOBAL.as_bytes()) {
            Some([]) if self.checkouts.len() > 1 => (1, b""),
            Some([b'/', rest @ ..]) if self.checkouts.len() > 1 => (1, rest),
            _ => (0, path),
        }
    }

    /// The tree paths of all files in the checked-out commits.
    pub fn tracked_files(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut tracked = Vec::new();
        for checkout in &self.checkouts {
            let files = checkout.files(checkout.head(self.generation)?)?;
            tracked.extend(files.keys().map(|path| checkout.tree_path(path)));
        }
        Ok(tracked)
    }

    /// Whether anything exists on disk at this tree path.
    pub fn exists(&self, path: &[u8]) -> bool {
        disk::join(&self.paths.tree, path).symlink_metadata().is_ok()
    }

    /// The later of a file's mtime and ctime. For a deleted file, uses the nearest existing parent directory.
    pub fn last_touched(&self, change: &LocalChange) -> Option<SystemTime> {
        let root = self.checkouts[change.checkout].root_in(&self.paths.tree);
        let file = disk::join(&root, &change.path);
        let found = file.ancestors().find_map(|path| path.symlink_metadata().ok())?;
        let seconds = u64::try_from(found.mtime().max(found.ctime())).ok()?;
        Some(UNIX_EPOCH + Duration::from_secs(seconds))
    }

    /// A changed file's content on disk, or `None` if it does not exist or is the plaintext of a secret.
    pub fn content(&self, change: &LocalChange) -> Result<Option<Vec<u8>>, Error> {
        let checkout = &self.checkouts[change.checkout];
        if self.secrets().is_placed(checkout, &change.path)? {
            return Ok(None);
        }
        let root = checkout.root_in(&self.paths.tree);
        let mode = disk::file_at(&root, &change.path)?.and_then(|found| disk::git_mode(&found));
        mode.map(|mode| disk::content(&disk::join(&root, &change.path), mode)).transpose()
    }

    /// Whether a fetched commit equals or descends from the last known upstream commit or the checked-out one. Always
    /// true before the first checkout, and when switching to another subcluster.
    pub fn is_fast_forward(&self, checkout: &Checkout, commit: Oid) -> Result<bool, Error> {
        if self.is_moving && checkout.prefix.is_empty() {
            return Ok(true);
        }
        let repository = &checkout.repository;
        // The checked-out commit may be a local placeholder with no descendants, so check upstream too.
        let known = [checkout.upstream(), checkout.head(self.generation)?].into_iter().flatten();
        let mut is_first = true;
        for known in known.filter(|known| repository.find_commit(*known).is_ok()) {
            if known == commit || repository.graph_descendant_of(commit, known)? {
                return Ok(true);
            }
            is_first = false;
        }
        Ok(is_first)
    }
}

/// When the repository's configuration was last written, which a bootstrap and a switch to another subcluster do.
fn configured_at(paths: &WorkingCopyPaths) -> Option<SystemTime> {
    paths.state.join("subcluster.git/config").metadata().and_then(|file| file.modified()).ok()
}
