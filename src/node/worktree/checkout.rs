//! One repository of a working copy and the files checked out from it: the node's subcluster at the root of the tree,
//! or `global` in the directory of that name.

use std::cell::{Ref, RefCell, RefMut};
use std::path::{Path, PathBuf};

pub use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::checkout_obstacle;
use git2::{Blob, Index, Oid, Repository, RepositoryInitOptions, Revwalk, Signature, Sort};

use crate::generation::Generation;
use crate::paths::{ROOT_REPOSITORY, remove_file};
use crate::plain_index::PlainIndex;
use crate::recover::remove_tree::remove_tree;
use crate::scan::ignore::DEFAULT_IGNORE_PATTERNS;
use crate::scan::{self, ScannedTree};
use crate::secrets::permissions::restrict_directory;
use crate::secrets::placed;
use crate::tree_files::{FileVersion, TreeFiles, difference, read_tree, write_tree};
use crate::{Error, disk};

/// The branch that nodes follow.
pub const BOOT: &str = "boot";
/// The latest fetched commit on that branch.
pub const UPSTREAM: &str = "refs/remotes/origin/boot";
const PLACEHOLDER: &str = "Local placeholder, replaced by the next pull";

const SUBCLUSTER_KEY: &str = "eccfg.subcluster";
const ORIGIN_KEY: &str = "remote.origin.url";

/// Where in the tree a checkout is.
#[derive(Clone, Copy)]
pub(crate) enum CheckoutLocation {
    /// The working copy's own subcluster, which can be `global` too.
    Root,
    GlobalDirectory,
}

impl CheckoutLocation {
    fn repository(self) -> &'static str {
        match self {
            Self::Root => ROOT_REPOSITORY,
            Self::GlobalDirectory => "global.git",
        }
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Root => "",
            Self::GlobalDirectory => "global/",
        }
    }
}

/// A repository and the location of its files in the tree.
pub struct Checkout {
    /// The subcluster's name on the server.
    pub subcluster: String,
    /// The prefix of its paths in the tree: empty, or `global/`.
    pub prefix: &'static str,
    /// The objects and references.
    pub repository: Repository,
    /// The cached index, and the generation that it belongs to.
    index: RefCell<Option<(Generation, Index)>>,
    /// The last result of [`Self::files`], and its tree.
    files: RefCell<Option<(Oid, TreeFiles)>>,
    /// The last result of [`Self::plain_index`].
    plain_index: RefCell<Option<PlainIndex>>,
}

impl Checkout {
    fn new(subcluster: String, prefix: &'static str, repository: Repository) -> Self {
        Self {
            subcluster,
            prefix,
            repository,
            index: RefCell::default(),
            files: RefCell::default(),
            plain_index: RefCell::default(),
        }
    }

    /// Opens the repository in the directory `state`.
    pub(crate) fn open(
        state: &Path,
        location: CheckoutLocation,
        generation: Generation,
    ) -> Result<Self, Error> {
        let directory = state.join(location.repository());
        let repository = Repository::open_bare(&directory)
            .map_err(|_| Error::damaged(&directory, "is not a git repository"))?;
        let configured = repository.config().and_then(|config| config.get_string(SUBCLUSTER_KEY));
        // The generation wins, because it is swapped with the tree. After a switch, the configuration follows later.
        let subcluster = match (location, generation.subcluster(&directory)) {
            (CheckoutLocation::GlobalDirectory, _) => GLOBAL.to_owned(),
            (CheckoutLocation::Root, Some(subcluster)) => subcluster,
            (CheckoutLocation::Root, None) => {
                configured.map_err(|_| Error::damaged(&directory, "does not name a subcluster"))?
            }
        };
        Ok(Self::new(subcluster, location.prefix(), repository))
    }

    /// Creates an empty repository, replacing any existing one. `server` is the server's base URL.
    pub(crate) fn create(
        state: &Path,
        subcluster: &str,
        server: &str,
        location: CheckoutLocation,
    ) -> Result<Self, Error> {
        let directory = state.join(location.repository());
        remove_tree(&directory)?;
        let repository = create_repository(&directory, subcluster)?;
        // These settings also let plain git fetch from the server.
        let mut config = repository.config()?;
        config.set_str(SUBCLUSTER_KEY, subcluster)?;
        config.set_str(ORIGIN_KEY, &format!("{server}/config/{subcluster}"))?;
        config.set_str("remote.origin.fetch", "+refs/heads/boot:refs/remotes/origin/boot")?;
        Ok(Self::new(subcluster.to_owned(), location.prefix(), repository))
    }

    /// Creates an empty repository in `directory` that belongs to no working copy.
    pub fn without_tree(directory: &Path, subcluster: &str) -> Result<Self, Error> {
        let repository = create_repository(directory, subcluster)?;
        Ok(Self::new(subcluster.to_owned(), "", repository))
    }

    /// Removes a lock file left by a killed command.
    pub(crate) fn remove_stale_lock(&self) -> Result<(), Error> {
        remove_file(&self.repository.path().join(format!("{UPSTREAM}.lock")))
    }

    /// Keeps all objects written from now on in memory, so that read-only commands do not modify the repository.
    pub fn keep_new_objects_in_memory(&self) -> Result<(), Error> {
        // libgit2 writes to the backend with the highest priority.
        self.repository.odb()?.add_new_mempack_backend(i32::MAX)?;
        Ok(())
    }

    /// The URL that the repository is fetched from.
    pub fn origin(&self) -> Result<String, Error> {
        let url = self.repository.config()?.get_string(ORIGIN_KEY)?;
        let server = url.rsplit_once("/config/").map_or(&url[..], |(server, _)| server);
        Ok(format!("{server}/config/{}", self.subcluster))
    }

    /// Updates the fetch URL. `server` is the server's base URL.
    pub(crate) fn set_server(&self, server: &str) -> Result<(), Error> {
        let origin = format!("{server}/config/{}", self.subcluster);
        Ok(self.repository.config()?.set_str(ORIGIN_KEY, &origin)?)
    }

    /// Updates the subcluster name and fetch URL in the repository's configuration.
    pub(crate) fn record_subcluster(&self) -> Result<(), Error> {
        let origin = self.origin()?;
        let mut config = self.repository.config()?;
        config.set_str(SUBCLUSTER_KEY, &self.subcluster)?;
        Ok(config.set_str(ORIGIN_KEY, &origin)?)
    }

    /// This checkout's root directory within `tree`.
    pub(crate) fn root_in(&self, tree: &Path) -> PathBuf {
        tree.join(self.prefix.trim_end_matches('/'))
    }

    /// The top-level directory that belongs to another checkout, if any.
    pub(crate) fn excluded_directory(&self) -> Option<&'static str> {
        (self.prefix.is_empty() && self.subcluster != GLOBAL).then_some(GLOBAL)
    }

    /// Converts a path in this checkout to a path in the tree.
    pub fn tree_path(&self, path: &[u8]) -> Vec<u8> {
        [self.prefix.as_bytes(), path].concat()
    }

    /// Why this file must not be written, worded to follow its path. Commits come from a server, which may be hostile.
    pub(crate) fn obstacle(
        &self,
        path: &[u8],
        version: FileVersion,
    ) -> Result<Option<&'static str>, Error> {
        let link =
            if version.is_link() { Some(self.repository.find_blob(version.id)?) } else { None };
        Ok(checkout_obstacle(&self.subcluster, path, link.as_ref().map(Blob::content)))
    }

    /// Fails with [`Error::UnsafeFile`] if the file has an [obstacle](Self::obstacle).
    pub(crate) fn ensure_safe(&self, path: &[u8], version: FileVersion) -> Result<(), Error> {
        match self.obstacle(path, version)? {
            Some(reason) => Err(Error::UnsafeFile { path: self.tree_path(path), reason }),
            None => Ok(()),
        }
    }

    /// The commit that is checked out.
    pub(crate) fn head(&self, generation: Option<Generation>) -> Result<Option<Oid>, Error> {
        generation.map(|generation| generation.head(self.repository.path())).transpose()
    }

    /// The current index, if it is in the form that is quick to read.
    pub(crate) fn plain_index(
        &self,
        generation: Option<Generation>,
    ) -> Option<RefMut<'_, PlainIndex>> {
        let mut cached = self.plain_index.borrow_mut();
        *cached = generation?.plain_index(self.repository.path(), cached.take());
        RefMut::filter_map(cached, Option::as_mut).ok()
    }

    /// The current index. It is reread only if the file has changed, because that is slow.
    pub(crate) fn index(&self, generation: Option<Generation>) -> Result<Ref<'_, Index>, Error> {
        let mut cached = self.index.borrow_mut();
        let is_current = cached
            .as_mut()
            .is_some_and(|(owner, index)| generation == Some(*owner) && index.read(false).is_ok());
        if !is_current {
            *cached = Some(match generation {
                Some(generation) => (generation, generation.index(self.repository.path())?),
                None => (Generation::A, Index::new()?),
            });
        }
        drop(cached);
        let index = self.index.borrow();
        Ok(Ref::map(index, |cached| &cached.as_ref().expect("the index has just been read").1))
    }

    /// Applies `change` and replaces the index atomically.
    pub(crate) fn change_index(
        &self,
        generation: Option<Generation>,
        change: impl FnOnce(&mut Index) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let generation = generation.expect("an opened working copy has a generation");
        generation.change_index(self.repository.path(), change)
    }

    /// The files in a commit. Empty if `commit` is `None`.
    pub fn files(&self, commit: Option<Oid>) -> Result<TreeFiles, Error> {
        let Some(commit) = commit else { return Ok(TreeFiles::new()) };
        let tree = self.tree(commit)?;
        // Most directories are the same as in the last commit, and need not be read again.
        let patched = self.files.take().and_then(|(last, mut files)| {
            for (path, file) in difference(&self.repository, [last, tree]).ok()? {
                match file.after {
                    Some(version) => files.insert(path, version),
                    None => files.remove(&path),
                };
            }
            Some(files)
        });
        let files = patched.map_or_else(|| read_tree(&self.repository, Some(tree)), Ok)?;
        self.files.replace(Some((tree, files.clone())));
        Ok(files)
    }

    /// Creates a commit that no server has, as the base of a tree that matches no revision.
    pub(crate) fn placeholder_commit(&self, parent: Oid, files: &TreeFiles) -> Result<Oid, Error> {
        let repository = &self.repository;
        let tree = repository.find_tree(write_tree(repository, files)?)?;
        let parent = repository.find_commit(parent)?;
        let author = Signature::now("eccfg", "eccfg@localhost")?;
        Ok(repository.commit(None, &author, &author, PLACEHOLDER, &tree, &[&parent])?)
    }

    /// Whether this node has created the commit, as for the files that it had before its first release.
    pub fn is_placeholder(&self, commit: Oid) -> bool {
        self.repository
            .find_commit(commit)
            .is_ok_and(|commit| commit.message_bytes() == PLACEHOLDER.as_bytes())
    }

    pub(crate) fn tree(&self, commit: Oid) -> Result<Oid, Error> {
        Ok(self.repository.find_commit(commit)?.tree_id())
    }

    /// Compares the files on disk with the checked-out commit and the index.
    pub(crate) fn scan(
        &self,
        tree: &Path,
        generation: Option<Generation>,
        base: &TreeFiles,
        index: &Index,
    ) -> Result<ScannedTree, Error> {
        let root = self.root_in(tree);
        match disk::metadata(&root)? {
            Some(metadata) if metadata.is_dir() => {
                let plaintexts = placed::read(self, generation)?;
                scan::scan(&root, self.excluded_directory(), base, index, &plaintexts)
            }
            Some(_) => Err(Error::RootIsNotDirectory { root, subcluster: self.subcluster.clone() }),
            None => Ok(ScannedTree::default()),
        }
    }

    /// Records the server's latest commit in a reference, so that git keeps its objects.
    pub fn set_upstream(&self, commit: Oid) -> Result<(), Error> {
        if self.upstream() == Some(commit) {
            return Ok(());
        }
        self.repository.reference(UPSTREAM, commit, true, "eccfg")?;
        Ok(())
    }

    /// The server's latest commit as of the last fetch.
    pub fn upstream(&self) -> Option<Oid> {
        self.repository.refname_to_id(UPSTREAM).ok()
    }
}

/// Creates a repository that stores files byte for byte, regardless of the user's git configuration.
fn create_repository(directory: &Path, subcluster: &str) -> Result<Repository, Error> {
    let mut options = RepositoryInitOptions::new();
    options.bare(true).external_template(false).initial_head(BOOT)?;
    let repository = Repository::init_opts(directory, &options)?;
    // The history may contain private keys.
    restrict_directory(&directory.join("objects"))?;

    let mut config = repository.config()?;
    config.set_str("core.autocrlf", "false")?;
    config.set_str("core.safecrlf", "false")?;
    // Every update creates and removes hard links, which changes each file's ctime.
    config.set_bool("core.trustctime", false)?;

    let info = directory.join("info");
    std::fs::create_dir_all(&info).map_err(Error::file(&info))?;
    // This takes precedence over `.gitattributes`. The server rejects attributes that would convert files.
    let attributes = info.join("attributes");
    let unconverted = "* -text -ident -filter !working-tree-encoding\n";
    std::fs::write(&attributes, unconverted).map_err(Error::file(&attributes))?;
    // Make git report the same changes as eccfg.
    let other_checkout = if subcluster == GLOBAL { String::new() } else { format!("/{GLOBAL}/\n") };
    let exclude = info.join("exclude");
    let ignored = format!("{DEFAULT_IGNORE_PATTERNS}{other_checkout}");
    std::fs::write(&exclude, ignored).map_err(Error::file(&exclude))?;
    Ok(repository)
}

/// The commits of all revisions up to `newest`, newest first.
pub fn revisions(repository: &Repository, newest: Oid) -> Result<Vec<Oid>, git2::Error> {
    first_parents(repository, newest)?.collect()
}

/// Walks from `newest` along first parents.
pub fn first_parents(repository: &Repository, newest: Oid) -> Result<Revwalk<'_>, git2::Error> {
    let mut walk = repository.revwalk()?;
    walk.set_sorting(Sort::TOPOLOGICAL)?;
    walk.simplify_first_parent()?;
    walk.push(newest)?;
    Ok(walk)
}
