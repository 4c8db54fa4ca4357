//! The lines `Name: value` with which each record begins.

use crate::import::Error;

/// The headers of one record.
#[derive(Default)]
pub struct Headers(Vec<(String, String)>);

impl Headers {
    /// Maximum number of headers of one record. Subversion writes fewer than twenty.
    const MAX: usize = 64;

    /// Adds a line, which is given without its end.
    pub(super) fn push(&mut self, line: &[u8]) -> Result<(), Error> {
        let parts = str::from_utf8(line).ok().and_then(|line| line.split_once(": "));
        let Some((name, value)) = parts.filter(|_| self.0.len() < Self::MAX) else {
            return Err(Error::damaged("a record should begin here, and does not"));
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
        number.map_err(|_| Error::damaged(format!("{name} is no number")))
    }
}
