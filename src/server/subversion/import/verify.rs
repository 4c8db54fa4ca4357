//! Reads back every file of every commit, as git would, and compares it with the checksum in the dump.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::path::Path;

use git2::{Indexer, Odb, Oid, Repository};
use md5::{Digest, Md5};

use super::branches::SvnBranches;
use super::directory::{SvnNode, join};
use super::ignores::gitignore;
use super::text_store::TextStore;
use super::trees::GitEntry;
use super::{Error, ImportSettings};

pub struct Verification<'a> {
    pub texts: &'a TextStore,
    pub omitted: &'a BTreeMap<String, String>,
    /// The pairs that have already been compared.
    pub seen: HashSet<(SvnNode, Option<Oid>)>,
}

impl Verification<'_> {
    /// Returns the number of file versions verified. Objects are read from `pack` and the subcluster's repository.
    pub fn run(
        mut self,
        branches: &SvnBranches,
        pack: &Path,
        settings: &ImportSettings<'_>,
    ) -> Result<usize, Error> {
        let objects = tempfile::tempdir_in(settings.temporary)?;
        let packs = objects.path().join("pack");
        fs::create_dir(&packs)?;
        let mut indexer = Indexer::new(None, &packs, 0o440, false)?;
        io::copy(&mut File::open(pack)?, &mut indexer)?;
        indexer.commit()?;
        let odb = Odb::new()?;
        for directory in [objects.path(), &settings.repository.join("objects")] {
            odb.add_disk_alternate(&directory.to_string_lossy())?;
        }
        let repository = Repository::from_odb(odb)?;

        for (directory, branch) in &branches.by_path {
            for revision in &branch.commits {
                let tree = GitEntry::directory(repository.find_commit(revision.commit)?.tree_id());
                if let Some(path) =
                    self.difference(&repository, revision.directory, Some(tree), "")?
                {
                    return Err(Error::corrupt(format!(
                        "verification failed: {:?} in revision {} differs from Subversion",
                        join(directory, &path),
                        revision.number
                    )));
                }
            }
        }
        Ok(self.seen.iter().filter(|(node, _)| !node.is_directory()).count())
    }

    /// A file's checksum in a checkout. The dump's checksum covers the text before line ending conversion.
    fn expected_checksum(&self, file: SvnNode) -> Result<Option<[u8; 16]>, Error> {
        let Some(ending) = file.line_ending(self.texts)? else { return Ok(file.md5) };
        let stored = self.texts.get(file.text)?;
        if file.md5 != Some(Md5::digest(&stored).into()) {
            return Err(Error::corrupt("a temporary file of the import is corrupt"));
        }
        Ok(Some(Md5::digest(ending.apply(&stored)).into()))
    }

    /// The first path that differs. `found` is what git has for `node`.
    fn difference(
        &mut self,
        repository: &Repository,
        node: SvnNode,
        found: Option<GitEntry>,
        path: &str,
    ) -> Result<Option<String>, Error> {
        if found.is_none() && self.omitted.contains_key(path) {
            return Ok(None);
        }
        let is_new = self.seen.insert((node, found.map(|entry| entry.id)));
        if !is_new {
            return Ok(None);
        }

        if !node.is_directory() {
            let md5 = found.map(|file| checksum(repository, file)).transpose()?;
            return Ok((md5 != self.expected_checksum(node)?).then(|| path.to_owned()));
        }
        let tree = found.map(|directory| repository.find_tree(directory.id)).transpose()?;
        let mut unmatched = tree.as_ref().map_or(0, git2::Tree::len);
        for (name, child) in node.entries(self.texts)? {
            let found = tree
                .as_ref()
                .and_then(|tree| tree.get_name(&name))
                .map(|entry| GitEntry::of(&entry));
            unmatched -= usize::from(found.is_some());
            if let Some(path) = self.difference(repository, child, found, &join(path, &name))? {
                return Ok(Some(path));
            }
        }
        let added = usize::from(gitignore(self.texts, node)?.is_some());
        Ok((unmatched != added).then(|| path.to_owned()))
    }
}

fn checksum(repository: &Repository, file: GitEntry) -> Result<[u8; 16], Error> {
    let mut md5 = Md5::new_with_prefix(file.text_prefix());
    md5.update(repository.find_blob(file.id)?.content());
    Ok(md5.finalize().into())
}
