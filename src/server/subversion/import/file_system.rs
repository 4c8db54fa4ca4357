//! Replays a dump's records to reconstruct the files of every revision.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufRead};
use std::path::Path;

use data_encoding::HEXLOWER;
use ecconfigd_base::message::Message;
use md5::{Digest, Md5};

use super::Error;
use super::directory::{SvnDirectory, SvnNode};
use super::dump::properties::{self, Properties};
use super::dump::{DumpReader, Headers, NodeRecord, NodeText, SvnRevision, svndiff};
use super::text_store::{TextId, TextStore};

/// Maximum number of components in a path.
const MAX_NAMES: usize = 256;
const MISSING: &str = "the path does not exist (was the dump filtered?)";

/// The file trees of all revisions read so far.
pub struct FileSystem {
    pub texts: TextStore,
    /// The root of each revision, starting at revision 0.
    roots: Vec<SvnNode>,
    /// The directories that the latest revision copied, each with its source path and revision.
    pub copies: HashMap<String, (String, u64)>,
}

/// A directory that the current revision is changing.
struct OpenDirectory {
    entries: SvnDirectory,
    open: BTreeMap<String, OpenDirectory>,
}

impl FileSystem {
    pub fn new(temporary: &Path) -> io::Result<Self> {
        Ok(Self {
            texts: TextStore::new(temporary)?,
            roots: vec![SvnNode::EMPTY_DIRECTORY],
            copies: HashMap::new(),
        })
    }

    /// The root of the newest revision.
    pub fn root(&self) -> SvnNode {
        self.roots[self.roots.len() - 1]
    }

    /// The file or directory at a path below `node`.
    pub fn find(&self, mut node: SvnNode, path: &str) -> io::Result<Option<SvnNode>> {
        for name in names_of(path) {
            let Some(child) = node.entries(&self.texts)?.remove(name) else { return Ok(None) };
            node = child;
        }
        Ok(Some(node))
    }

    /// Reads and applies the next revision. Revision 0, which is always empty, is skipped.
    pub fn read_revision(
        &mut self,
        dump: &mut DumpReader<impl BufRead>,
    ) -> Result<Option<SvnRevision>, Error> {
        let expected = self.roots.len() as u64;
        let revision = match dump.revision()? {
            Some(SvnRevision { number: 0, .. }) if expected == 1 => dump.revision()?,
            revision => revision,
        };
        let Some(revision) = revision else { return Ok(None) };
        if revision.number != expected {
            return Err(Error::corrupt(
                Message::new(format!("expected revision {expected}"))
                    .note("the dump must contain all revisions, even for a repeated import"),
            ));
        }
        self.copies.clear();
        let mut root = OpenDirectory::of(self.root(), &self.texts)?;
        while let Some(record) = dump.node()? {
            let path =
                record.headers.get("Node-path").unwrap_or_default().trim_matches('/').to_owned();
            self.apply(&mut root, &path, record).map_err(|error| match error {
                Error::Corrupt(what) => {
                    Error::Corrupt(Message::new(format!("{path:?}")).because(what))
                }
                other => other,
            })?;
        }
        let root = root.close(self.root(), &mut self.texts)?;
        self.roots.push(root);
        Ok(Some(revision))
    }

    fn apply(
        &mut self,
        root: &mut OpenDirectory,
        path: &str,
        record: NodeRecord,
    ) -> Result<(), Error> {
        let mut names: Vec<&str> = names_of(path).collect();
        if names.len() > MAX_NAMES {
            return Err(Error::corrupt("the path is nested too deeply"));
        }
        // The root does not belong to any branch, so its properties do not matter.
        let Some(name) = names.pop() else { return Ok(()) };
        let mut parent = root;
        for directory in names {
            parent = parent.open(directory, &self.texts)?;
        }

        let node = match (record.headers.get("Node-action"), parent.entries.remove(name)) {
            (Some("change"), Some(node)) => node,
            (Some("add"), None) | (Some("replace"), Some(_)) => {
                parent.open.remove(name);
                self.new_node(path, &record.headers)?
            }
            (Some("delete"), Some(_)) => {
                parent.open.remove(name);
                return Ok(());
            }
            (Some("add"), _) => {
                return Err(Error::corrupt("the revision adds this path, but it already exists"));
            }
            (Some("change" | "replace" | "delete"), _) => return Err(Error::corrupt(MISSING)),
            _ => return Err(Error::corrupt("Node-action is missing or unknown")),
        };
        let node = self.with_properties(node, &record)?;
        parent.entries.insert(name.to_owned(), self.with_text(node, record)?);
        Ok(())
    }

    fn new_node(&mut self, path: &str, headers: &Headers) -> Result<SvnNode, Error> {
        let source = headers.get("Node-copyfrom-path");
        let revision = headers.number("Node-copyfrom-rev")?;
        let (source, revision) = match (source, revision, headers.get("Node-kind")) {
            (Some(source), Some(revision), _) => (source.trim_matches('/'), revision),
            (None, None, Some("dir")) => return Ok(SvnNode::EMPTY_DIRECTORY),
            (None, None, Some("file")) => return Ok(SvnNode::empty_file()),
            _ => return Err(Error::corrupt("Node-kind or Node-copyfrom is missing or invalid")),
        };
        let missing = || {
            Error::corrupt(format!("cannot copy from {source:?} in revision {revision}: {MISSING}"))
        };
        let root = *self.roots.get(revision as usize).ok_or_else(missing)?;
        let node = self.find(root, source)?.ok_or_else(missing)?;
        if node.is_directory() {
            self.copies.insert(path.to_owned(), (source.to_owned(), revision));
        }
        checked(node, headers.get("Text-copy-source-md5"))
    }

    fn with_properties(&mut self, node: SvnNode, record: &NodeRecord) -> Result<SvnNode, Error> {
        let Some(block) = &record.properties else { return Ok(node) };
        let is_delta = record.headers.is_true("Prop-delta");
        let before = if is_delta { node.properties(&self.texts)? } else { Properties::new() };
        let after = properties::apply(before, block)?;
        let block = if after.is_empty() { Vec::new() } else { properties::encode(&after) };
        Ok(SvnNode { properties: self.texts.put(&block, node.properties)?, ..node })
    }

    fn with_text(&mut self, node: SvnNode, record: NodeRecord) -> Result<SvnNode, Error> {
        let text = match record.text {
            NodeText::Unchanged => return Ok(node),
            _ if node.is_directory() => {
                return Err(Error::corrupt("a directory cannot have text content"));
            }
            NodeText::New(text) if !record.headers.is_true("Text-delta") => Some(text),
            // The delta is still usable if it copies nothing from the previous version.
            NodeText::New(delta) if node.text == TextId::TOO_LARGE => {
                svndiff::apply(b"", &delta).unwrap_or(None)
            }
            NodeText::New(delta) => svndiff::apply(&self.texts.get(node.text)?, &delta)?,
            NodeText::TooLarge => None,
        };
        let Some(text) = text else { return Ok(SvnNode { text: TextId::TOO_LARGE, ..node }) };
        let md5 = Some(Md5::digest(&text).into());
        let text = self.texts.put(&text, node.text)?;
        checked(SvnNode { text, md5, ..node }, record.headers.get("Text-content-md5"))
    }
}

fn checked(node: SvnNode, expected: Option<&str>) -> Result<SvnNode, Error> {
    // The checksum of a text that was too large to store has not been computed.
    if node.text != TextId::TOO_LARGE
        && let Some(md5) = node.md5
        && let Some(expected) = expected
        && HEXLOWER.encode(&md5) != expected
    {
        return Err(Error::corrupt("checksum mismatch"));
    }
    Ok(node)
}

fn names_of(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|name| !name.is_empty())
}

impl OpenDirectory {
    fn of(node: SvnNode, texts: &TextStore) -> io::Result<Self> {
        Ok(Self { entries: node.entries(texts)?, open: BTreeMap::new() })
    }

    fn open(&mut self, name: &str, texts: &TextStore) -> Result<&mut Self, Error> {
        let node = self.entries.get(name).filter(|node| node.is_directory());
        let node = *node.ok_or_else(|| Error::corrupt(MISSING))?;
        let opened = match self.open.remove(name) {
            Some(opened) => opened,
            None => Self::of(node, texts)?,
        };
        Ok(self.open.entry(name.to_owned()).or_insert(opened))
    }

    /// Stores the changes as a new version of `node`.
    fn close(mut self, node: SvnNode, texts: &mut TextStore) -> io::Result<SvnNode> {
        for (name, directory) in self.open {
            let closed = directory.close(self.entries[&name], texts)?;
            self.entries.insert(name, closed);
        }
        node.with_entries(&self.entries, texts)
    }
}
