//! Converts Subversion's files and directories to git blobs and trees.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_changes::entry_rejection_reason;
use ecconfigd_momentum::is_subversion_metadata;
use git2::{FileMode, ObjectType, Oid};

use super::Error;
use super::directory::{SvnNode, join};
use super::dump::MAX_TEXT;
use super::ignores::{GITIGNORE, gitignore};
use super::pack_writer::DeltaPackWriter;
use super::text_store::{TextId, TextStore};

/// The prefix of the link target in a file with the property `svn:special`.
const LINK_PREFIX: &[u8] = b"link ";

/// A file or directory in a git tree.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct GitEntry {
    pub(super) mode: i32,
    pub(super) id: Oid,
}

impl GitEntry {
    pub(super) fn of(entry: &git2::TreeEntry<'_>) -> Self {
        Self { mode: entry.filemode(), id: entry.id() }
    }

    pub(super) fn directory(id: Oid) -> Self {
        Self { mode: FileMode::Tree.into(), id }
    }

    /// What Subversion's text of this file has before the content of the blob.
    pub(super) fn text_prefix(self) -> &'static [u8] {
        if self.mode == i32::from(FileMode::Link) { LINK_PREFIX } else { b"" }
    }
}

/// Converts each version of a file or directory once.
pub struct Trees {
    pub pack: DeltaPackWriter,
    subcluster: String,
    /// `None` for a directory without files.
    converted: HashMap<SvnNode, Option<(FileMode, Oid)>>,
    /// The paths omitted from any revision, each with the reason.
    pub omitted: BTreeMap<String, String>,
}

impl Trees {
    pub fn new(pack: DeltaPackWriter, subcluster: &str) -> Self {
        Self {
            pack,
            subcluster: subcluster.to_owned(),
            converted: HashMap::new(),
            omitted: BTreeMap::new(),
        }
    }

    /// Converts a branch's directory to the root tree of a commit.
    pub fn branch_tree(&mut self, texts: &TextStore, root: SvnNode) -> Result<Oid, Error> {
        let content = self.tree_content(texts, root, "")?;
        self.pack.add(ObjectType::Tree, &content, Some(""))
    }

    /// The reason, if any, why this node is not allowed at this path in a branch.
    pub fn obstacle(
        &self,
        texts: &TextStore,
        node: SvnNode,
        path: &str,
    ) -> Result<Option<String>, Error> {
        if is_subversion_metadata(path.as_bytes()) {
            return Ok(Some("is Subversion metadata".into()));
        }
        if node.text == TextId::TOO_LARGE {
            return Ok(Some("is larger than 64 MiB, or is a delta against such a file".into()));
        }
        let may_be_link = node.properties != TextId::EMPTY && !self.converted.contains_key(&node);
        let needs_content = may_be_link || path.ends_with(".gitattributes");
        let (mode, content) = if needs_content && !node.is_directory() {
            git_file(texts, node)?
        } else {
            (FileMode::Blob, Vec::new())
        };
        if content.len() > MAX_TEXT {
            return Ok(Some("is larger than 64 MiB after line ending conversion".into()));
        }
        Ok(entry_rejection_reason(&self.subcluster, path, mode, &content))
    }

    fn convert(
        &mut self,
        texts: &TextStore,
        node: SvnNode,
        path: &str,
    ) -> Result<Option<(FileMode, Oid)>, Error> {
        if let Some(reason) = self.obstacle(texts, node, path)? {
            self.omitted.insert(path.to_owned(), reason);
            return Ok(None);
        }
        if let Some(known) = self.converted.get(&node) {
            return Ok(*known);
        }

        let omitted_before = self.omitted.len();
        let converted = if node.is_directory() {
            let content = self.tree_content(texts, node, path)?;
            if content.is_empty() {
                None
            } else {
                Some((FileMode::Tree, self.pack.add(ObjectType::Tree, &content, Some(path))?))
            }
        } else {
            let (mode, content) = git_file(texts, node)?;
            Some((mode, self.pack.add(ObjectType::Blob, &content, Some(path))?))
        };
        // Do not cache a partial result: entries that are too deep here may be allowed after a move.
        if self.omitted.len() == omitted_before {
            self.converted.insert(node, converted);
        }
        Ok(converted)
    }

    fn tree_content(
        &mut self,
        texts: &TextStore,
        directory: SvnNode,
        path: &str,
    ) -> Result<Vec<u8>, Error> {
        let mut entries = BTreeMap::new();
        for (name, node) in directory.entries(texts)? {
            let Some((mode, id)) = self.convert(texts, node, &join(path, &name))? else { continue };
            let entry =
                [format!("{:o} {name}\0", u32::from(mode)).as_bytes(), id.as_bytes()].concat();
            // Git sorts a directory as if its name ended in a slash.
            entries.insert(if node.is_directory() { name + "/" } else { name }, entry);
        }
        if let Some(text) = gitignore(texts, directory)? {
            let id =
                self.pack.add(ObjectType::Blob, text.as_bytes(), Some(&join(path, GITIGNORE)))?;
            let entry = [format!("100644 {GITIGNORE}\0").as_bytes(), id.as_bytes()].concat();
            entries.insert(GITIGNORE.to_owned(), entry);
        }
        Ok(entries.into_values().collect::<Vec<_>>().concat())
    }
}

/// A file's mode and content as git stores them.
fn git_file(texts: &TextStore, file: SvnNode) -> Result<(FileMode, Vec<u8>), Error> {
    let properties = file.properties(texts)?;
    let mut text = texts.get(file.text)?;
    if let Some(ending) = file.line_ending(texts)? {
        text = ending.apply(&text);
    }
    Ok(match text.strip_prefix(LINK_PREFIX) {
        Some(target) if properties.contains_key("svn:special") => (FileMode::Link, target.to_vec()),
        _ if properties.contains_key("svn:executable") => (FileMode::BlobExecutable, text),
        _ => (FileMode::Blob, text),
    })
}
