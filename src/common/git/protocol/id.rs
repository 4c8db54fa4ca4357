//! Object IDs.

use std::fmt;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

/// A SHA-1 object ID, displayed as 40 lowercase hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id([u8; 20]);

impl Id {
    /// The null ID: the old value of a created ref, and the new value of a deleted one.
    pub const ZERO: Self = Self([0; 20]);
    /// The length of an ID in hexadecimal digits.
    pub const HEX_LEN: usize = 40;

    /// Creates an ID from its 20 raw bytes.
    pub const fn from_bytes(bytes: [u8; 20]) -> Self {
        Self(bytes)
    }

    /// Parses exactly 40 hex digits, in either case.
    pub fn from_hex(hex: &[u8]) -> Option<Self> {
        if hex.len() != Self::HEX_LEN {
            return None;
        }
        let mut bytes = [0; 20];
        HEXLOWER_PERMISSIVE.decode_mut(hex, &mut bytes).ok()?;
        Some(Self(bytes))
    }

    /// The raw bytes of the ID.
    pub const fn as_bytes(&self) -> &[u8; 20] {
        &self.0
    }

    /// Whether this is [`Id::ZERO`].
    pub fn is_zero(&self) -> bool {
        *self == Self::ZERO
    }
}

/// A precision, as in `{id:.7}`, abbreviates the ID, as it does for git2's `Oid`.
impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(HEXLOWER.encode_mut_str(&self.0, &mut [0; Self::HEX_LEN]))
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl serde::Serialize for Id {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for Id {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let hex = String::deserialize(deserializer)?;
        Self::from_hex(hex.as_bytes()).ok_or_else(|| {
            serde::de::Error::custom("invalid object ID: expected 40 hexadecimal digits")
        })
    }
}

#[cfg(feature = "libgit2")]
impl From<git2::Oid> for Id {
    fn from(oid: git2::Oid) -> Self {
        let mut bytes = [0; 20];
        bytes.copy_from_slice(oid.as_bytes());
        Self::from_bytes(bytes)
    }
}

#[cfg(feature = "libgit2")]
impl From<Id> for git2::Oid {
    fn from(id: Id) -> Self {
        Self::from_bytes(id.as_bytes()).expect("an Id and an Oid are both 20 bytes long")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_round_trips() {
        let hex = "0123456789abcdef0123456789abcdef01234567";
        assert_eq!(Id::from_hex(hex.as_bytes()).unwrap().to_string(), hex);
    }

    #[test]
    fn wrong_length_and_non_hex_digits_are_rejected() {
        for hex in ["", "0123", "+123456789abcdef0123456789abcdef01234567", &"0".repeat(41)] {
            assert!(Id::from_hex(hex.as_bytes()).is_none(), "{hex}");
        }
    }
}
