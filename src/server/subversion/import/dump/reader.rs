//! Reads the records of a dump, one at a time.

use std::io::{self, BufRead, Read};

use ecconfigd_base::message::Message;

use super::MAX_TEXT;
use super::properties::{self, Properties};
use crate::import::Error;

/// Maximum length of a header, in bytes.
const MAX_LINE: u64 = 16 << 10;
/// Maximum size of a property block, in bytes.
const MAX_PROPERTIES: u64 = 16 << 20;
const VERSION: &str = "SVN-fs-dump-format-version";
const TRUNCATED: &str = "truncated record";

/// A revision's metadata, without its changes.
pub struct SvnRevision {
    pub number: u64,
    pub properties: Properties,
}

/// A revision's change to one path.
pub struct NodeRecord {
    pub headers: Headers,
    /// The property block, if properties change.
    pub properties: Option<Vec<u8>>,
    pub text: NodeText,
}

/// The text of a record: the content of a file, or a delta.
pub enum NodeText {
    Unchanged,
    New(Vec<u8>),
    /// Skipped because it exceeds [`MAX_TEXT`].
    TooLarge,
}

pub struct DumpReader<R> {
    input: R,
    /// The next record's headers, if they were read ahead while looking for another node.
    next: Option<Headers>,
    offset: u64,
    revision: u64,
}

impl<R: BufRead> DumpReader<R> {
    pub fn new(input: R) -> Result<Self, Error> {
        let mut reader = Self { input, next: None, offset: 0, revision: 0 };
        reader.input.fill_buf().map_err(unreadable)?;
        let first = reader.headers().ok().flatten().unwrap_or_default();
        match first.get(VERSION) {
            Some("2" | "3") => Ok(reader),
            Some(other) => {
                Err(Error::corrupt(format!("unsupported dump format {other:?} (expected 2 or 3)")))
            }
            None => Err(Error::corrupt(
                Message::new("not a Subversion dump")
                    .hint("if it is compressed, its name must end in .gz or .zst"),
            )),
        }
    }

    /// Adds the current position in the dump to an error about its content.
    pub fn locate(&self, error: Error) -> Error {
        let Error::Corrupt(what) = error else { return error };
        let Self { revision, offset, .. } = self;
        Error::Corrupt(
            Message::new(format!(
                "invalid Subversion dump in revision {revision}, at offset {offset}"
            ))
            .because(what),
        )
    }

    /// The next revision. All nodes of the previous one must have been read.
    pub fn revision(&mut self) -> Result<Option<SvnRevision>, Error> {
        while let Some(headers) = self.headers()? {
            if let Some(number) = headers.number("Revision-number")? {
                self.revision = number;
                let properties = match self.record(headers)?.properties {
                    Some(block) => properties::apply(Properties::new(), &block)?,
                    None => Properties::new(),
                };
                return Ok(Some(SvnRevision { number, properties }));
            }
            // These headers also appear between concatenated incremental dumps.
            if headers.get("UUID").or(headers.get(VERSION)).is_none() {
                return Err(Error::corrupt("expected a revision record"));
            }
        }
        Ok(None)
    }

    /// The next node of this revision.
    pub fn node(&mut self) -> Result<Option<NodeRecord>, Error> {
        self.next = self.headers()?;
        let node = self.next.take_if(|headers| headers.get("Node-path").is_some());
        node.map(|headers| self.record(headers)).transpose()
    }

    fn headers(&mut self) -> Result<Option<Headers>, Error> {
        if self.next.is_some() {
            return Ok(self.next.take());
        }
        let mut headers = Headers::default();
        let mut line = Vec::new();
        loop {
            line.clear();
            let read = self.input.by_ref().take(MAX_LINE).read_until(b'\n', &mut line);
            self.offset += read.map_err(unreadable)? as u64;
            match line.strip_suffix(b"\n") {
                Some([]) if headers.is_empty() => {}
                Some([]) => return Ok(Some(headers)),
                Some(line) => headers.push(line)?,
                None if line.is_empty() && headers.is_empty() => return Ok(None),
                None if line.len() as u64 == MAX_LINE => {
                    return Err(Error::corrupt("header line too long"));
                }
                None => return Err(Error::corrupt(TRUNCATED)),
            }
        }
    }

    fn record(&mut self, headers: Headers) -> Result<NodeRecord, Error> {
        let start = self.offset;
        let properties = match headers.number("Prop-content-length")? {
            Some(MAX_PROPERTIES..) => {
                return Err(Error::corrupt("property block too large"));
            }
            Some(length) => Some(self.copy(length, Vec::new())?),
            None => None,
        };
        let text = match headers.number("Text-content-length")? {
            None => NodeText::Unchanged,
            Some(length) if length <= MAX_TEXT as u64 => {
                NodeText::New(self.copy(length, Vec::new())?)
            }
            Some(length) => {
                self.copy(length, io::sink())?;
                NodeText::TooLarge
            }
        };
        match headers.number("Content-length")? {
            Some(length) if length != self.offset - start => {
                Err(Error::corrupt("record lengths do not add up"))
            }
            _ => Ok(NodeRecord { headers, properties, text }),
        }
    }

    fn copy<W: io::Write>(&mut self, length: u64, mut to: W) -> Result<W, Error> {
        let copied =
            io::copy(&mut self.input.by_ref().take(length), &mut to).map_err(unreadable)?;
        self.offset += copied;
        if copied == length { Ok(to) } else { Err(Error::corrupt(TRUNCATED)) }
    }
}

fn unreadable(error: io::Error) -> Error {
    Error::Corrupt(error.to_string().into())
}

/// The `Name: value` lines at the start of a record.
#[derive(Default)]
pub struct Headers(Vec<(String, String)>);

impl Headers {
    /// Maximum number of headers per record. Subversion writes fewer than twenty.
    const MAX: usize = 64;

    /// Adds a header line, which must not include the newline.
    pub(super) fn push(&mut self, line: &[u8]) -> Result<(), Error> {
        let parts = str::from_utf8(line).ok().and_then(|line| line.split_once(": "));
        let Some((name, value)) = parts.filter(|_| self.0.len() < Self::MAX) else {
            return Err(Error::corrupt("expected a record header"));
        };
        self.0.push((name.to_owned(), value.to_owned()));
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub fn is_true(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }

    pub fn number(&self, name: &str) -> Result<Option<u64>, Error> {
        let number = self.get(name).map(str::parse).transpose();
        number.map_err(|_| Error::corrupt(format!("{name} is not a number")))
    }
}
