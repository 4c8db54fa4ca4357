//! Maps directories to branches and tags, and creates their commits.

use std::collections::BTreeMap;

use ecconfigd_changes::is_ordinary_ref;
use ecconfigd_momentum::LiveDirectory;
use ecconfigd_repository::{BOOT, RUNNING};
use git2::{ObjectType, Oid};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::directory::{SvnDirectory, SvnNode, join};
use super::dump::SvnRevision;
use super::file_system::FileSystem;
use super::import_tag::IMPORT_TAG;
use super::trees::Trees;
use super::{Error, ImportSettings, authors};

/// By Subversion convention, each subdirectory of these directories is a branch or a tag.
pub const CONTAINERS: [&str; 2] = ["branches", "tags"];

/// A directory with its own history. The branch only moves forward, and survives the directory's deletion.
pub struct SvnBranch {
    pub reference: String,
    pub commits: Vec<ConvertedRevision>,
}

#[derive(Clone, Copy)]
pub struct ConvertedRevision {
    pub number: u64,
    pub directory: SvnNode,
    pub commit: Oid,
}

impl SvnBranch {
    /// The branch's latest commit as of a revision.
    pub fn at(&self, revision: u64) -> Option<Oid> {
        let end = self.commits.partition_point(|converted| converted.number <= revision);
        self.commits[..end].last().map(|converted| converted.commit)
    }
}

pub struct SvnBranches {
    /// The directory that becomes the branch `boot`.
    pub live: LiveDirectory,
    pub by_path: BTreeMap<String, SvnBranch>,
    /// The root's entries in the previous revision.
    top: SvnDirectory,
}

impl SvnBranches {
    pub fn new(live: LiveDirectory) -> Self {
        Self { live, by_path: BTreeMap::new(), top: SvnDirectory::new() }
    }

    /// Creates the commits for the latest revision.
    pub fn commit(
        &mut self,
        files: &FileSystem,
        revision: &SvnRevision,
        trees: &mut Trees,
        settings: &ImportSettings<'_>,
    ) -> Result<(), Error> {
        let who = settings.authors.signature(revision);
        let message = authors::message(revision);
        for (path, directory) in self.changed(files)? {
            let tree = trees.branch_tree(&files.texts, directory)?;
            let parent = self.parent(files, &path, revision.number);
            let parent = parent.map(|id| format!("parent {id}\n")).unwrap_or_default();
            let text = format!("tree {tree}\n{parent}author {who}\ncommitter {who}\n\n{message}");
            let commit = trees.pack.add(ObjectType::Commit, text.as_bytes(), None)?;
            let known = self.by_path.remove(&path);
            let mut branch = known.unwrap_or_else(|| SvnBranch {
                reference: self.name_for(&path, settings.running),
                commits: Vec::new(),
            });
            branch.commits.push(ConvertedRevision { number: revision.number, directory, commit });
            self.by_path.insert(path, branch);
        }
        Ok(())
    }

    /// The parent of a branch's next commit. A new branch continues the one that it was copied from, if any.
    fn parent(&self, files: &FileSystem, path: &str, revision: u64) -> Option<Oid> {
        if let Some(branch) = self.by_path.get(path) {
            return branch.at(revision);
        }
        let (source, source_revision) = files.copies.get(path)?;
        self.by_path.get(source)?.at(*source_revision)
    }

    /// The branches that the latest revision changed. Always includes `boot`, because its commit count is the revision
    /// number.
    fn changed(&mut self, files: &FileSystem) -> Result<SvnDirectory, Error> {
        let before = std::mem::replace(&mut self.top, files.root().entries(&files.texts)?);
        let mut changed = SvnDirectory::new();
        for (name, node) in self.top.iter().filter(|(name, node)| before.get(*name) != Some(node)) {
            if CONTAINERS.contains(&name.as_str()) {
                for (child_name, child) in node.entries(&files.texts)? {
                    changed.insert(join(name, &child_name), child);
                }
            } else {
                changed.insert(name.clone(), *node);
            }
        }
        let last = |path: &str| Some(self.by_path.get(path)?.commits.last()?.directory);
        // If nodes check out the root, every directory is part of `boot`.
        let has_branches = !self.live.as_str().is_empty();
        changed
            .retain(|path, node| has_branches && node.is_directory() && last(path) != Some(*node));
        let live = self.live_directory(files)?.unwrap_or(SvnNode::EMPTY_DIRECTORY);
        changed.insert(self.live.as_str().into(), live);
        Ok(changed)
    }

    /// The live configuration in the newest revision.
    pub fn live_directory(&self, files: &FileSystem) -> Result<Option<SvnNode>, Error> {
        Ok(files.find(files.root(), self.live.as_str())?.filter(|node| node.is_directory()))
    }

    /// The `boot` commit for a revision.
    pub fn boot_at(&self, revision: u64) -> Option<Oid> {
        self.by_path.get(self.live.as_str())?.at(revision)
    }

    /// The reference for a path. Names that are invalid in git, reserved or taken are percent-encoded under `svn/`.
    fn name_for(&self, path: &str, running: &str) -> String {
        if path == self.live.as_str() {
            return BOOT.into();
        }
        if path == running {
            return RUNNING.into();
        }

        let (kind, name) = match path.split_once('/') {
            Some(("tags", name)) => ("tags", name),
            Some((_, name)) => ("heads", name),
            None => ("heads", path),
        };
        let plain = format!("refs/{kind}/{name}");
        let is_taken = name == "svn"
            || plain == IMPORT_TAG
            || self.by_path.values().any(|branch| branch.reference == plain);
        if !is_taken && is_ordinary_ref(&plain) {
            return plain;
        }

        let encoded = format!("refs/{kind}/svn/{}", utf8_percent_encode(path, NON_ALPHANUMERIC));
        if is_ordinary_ref(&encoded) {
            return encoded;
        }
        format!("refs/{kind}/svn/number-{}", self.by_path.len())
    }
}
