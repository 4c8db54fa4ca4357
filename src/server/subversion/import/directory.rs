//! Subversion's files and directories, as stored in the [`TextStore`].

use std::collections::BTreeMap;
use std::io;

use ecconfigd_momentum::LineEnding;
use md5::{Digest, Md5};

use super::Error;
use super::dump::properties::{self, Properties};
use super::text_store::{TextId, TextStore};

/// One version of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SvnNode {
    /// The content of a file, or the entries of a directory.
    pub text: TextId,
    pub properties: TextId,
    /// A file's checksum. `None` for a directory.
    pub md5: Option<[u8; 16]>,
}

/// The entries of a directory.
pub type SvnDirectory = BTreeMap<String, SvnNode>;

impl SvnNode {
    pub const EMPTY_DIRECTORY: Self =
        Self { text: TextId::EMPTY, properties: TextId::EMPTY, md5: None };

    pub fn empty_file() -> Self {
        Self { md5: Some(Md5::digest(b"").into()), ..Self::EMPTY_DIRECTORY }
    }

    pub fn is_directory(self) -> bool {
        self.md5.is_none()
    }

    pub fn properties(self, texts: &TextStore) -> Result<Properties, Error> {
        match self.properties {
            TextId::EMPTY => Ok(Properties::new()),
            block => properties::apply(Properties::new(), &texts.get(block)?),
        }
    }

    /// The line ending that a checkout on Linux converts this file to, if any.
    pub fn line_ending(self, texts: &TextStore) -> Result<Option<LineEnding>, Error> {
        let properties = self.properties(texts)?;
        if properties.contains_key("svn:special") {
            return Ok(None);
        }
        Ok(properties.get("svn:eol-style").and_then(|style| LineEnding::of_style(style)))
    }

    /// A directory's entries. Empty for a file.
    pub fn entries(self, texts: &TextStore) -> io::Result<SvnDirectory> {
        let text = texts.get(if self.is_directory() { self.text } else { TextId::EMPTY })?;
        let mut rest = &text[..];
        Ok(std::iter::from_fn(|| decode_entry(&mut rest)).collect())
    }

    /// Stores a new version of this directory with these entries.
    pub fn with_entries(self, entries: &SvnDirectory, texts: &mut TextStore) -> io::Result<Self> {
        let mut text = Vec::new();
        for (name, node) in entries {
            let numbers = [node.text.0, node.properties.0, name.len() as u64].map(u64::to_ne_bytes);
            text.extend_from_slice(numbers.as_flattened());
            text.extend_from_slice(name.as_bytes());
            text.push(node.md5.is_some().into());
            text.extend_from_slice(&node.md5.unwrap_or_default());
        }
        Ok(Self { text: texts.put(&text, self.text)?, ..self })
    }
}

fn decode_entry(input: &mut &[u8]) -> Option<(String, SvnNode)> {
    let mut number = || Some(u64::from_ne_bytes(input.split_off(..8)?.try_into().ok()?));
    let text = TextId(number()?);
    let properties = TextId(number()?);
    let length = number()? as usize;
    let name = str::from_utf8(input.split_off(..length)?).ok()?.to_owned();
    let is_file = *input.split_off_first()? == 1;
    // A directory has these bytes too, as zeros.
    let md5 = input.split_off(..16)?.try_into().ok()?;
    Some((name, SvnNode { text, properties, md5: is_file.then_some(md5) }))
}

/// The path of an entry. The root's path is empty.
pub fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.to_owned() } else { format!("{directory}/{name}") }
}
