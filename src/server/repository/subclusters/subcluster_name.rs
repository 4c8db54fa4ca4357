//! Subcluster names.

use std::borrow::Borrow;
use std::fmt;

use crate::Error;

/// A lowercase letter followed by lowercase letters, digits, `-` and `_`, at most 64 bytes in total. The name is used
/// as a directory name and in URLs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SubclusterName(String);

impl SubclusterName {
    const MAX_LEN: usize = 64;

    /// Returns `None` if `text` is not a valid name.
    pub fn new(text: &str) -> Option<Self> {
        let starts_with_letter = text.starts_with(|c: char| c.is_ascii_lowercase());
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_".contains(c);
        (starts_with_letter && text.len() <= Self::MAX_LEN && text.chars().all(allowed))
            .then(|| Self(text.to_owned()))
    }

    /// Like [`Self::new`], for a requested subcluster, which cannot exist if its name is invalid.
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        Self::new(text).ok_or_else(|| Error::NoSubcluster(text.to_owned()))
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// Allows map lookups by `&str`.
impl Borrow<str> for SubclusterName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SubclusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_must_be_one_lowercase_word() {
        for valid in ["default", "global", "west2", "us-east", "a_b"] {
            assert!(SubclusterName::new(valid).is_some(), "{valid}");
        }
        for bad in
            ["", "Default", "2west", "-x", "a b", "a.git", "../x", "a/b", "é", &"a".repeat(65)]
        {
            assert!(SubclusterName::new(bad).is_none(), "{bad}");
        }
    }
}
