//! The original server's password file, in the format of Apache's htdigest(1): `user:realm:MD5(user:realm:password)`.
//! This server only reads it.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use data_encoding::HEXLOWER;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use super::{Error, REALM, Role, StoredAccount, password};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HtDigest(pub(super) String);

impl HtDigest {
    /// Whether this is the digest of the user's password.
    pub(super) fn matches(&self, user: &str, password: &str) -> bool {
        digest(&format!("{user}:{REALM}"), password).as_bytes().ct_eq(self.0.as_bytes()).into()
    }
}

/// Computes the hex-encoded MD5 digest of a password. `owner` is `USER:REALM`.
pub(super) fn digest(owner: &str, password: &str) -> String {
    let digest = Md5::digest(format!("{owner}:{password}"));
    HEXLOWER.encode(&digest)
}

/// The user names in the original's password file. An unreadable file counts as empty.
pub fn htdigest_names(path: &Path) -> BTreeSet<String> {
    read(path).unwrap_or_default().into_iter().map(|(name, _)| name).collect()
}

/// Reads the users in [`REALM`]. The file need not exist.
///
/// # Errors
/// [`Error::File`] if it cannot be read.
pub(super) fn read(path: &Path) -> Result<Vec<(String, HtDigest)>, Error> {
    match fs::read(path) {
        Ok(content) => Ok(parse(&String::from_utf8_lossy(&content))),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(source) => Err(Error::File { action: "read", path: path.to_owned(), source }),
    }
}

/// The users of [`REALM`]. Skips malformed lines and other realms.
fn parse(text: &str) -> Vec<(String, HtDigest)> {
    htdigest_lines(text)
        .filter(|line| line.realm == REALM)
        .map(|line| (line.user, line.digest))
        .collect()
}

/// An entry of an htdigest file.
#[derive(Debug, PartialEq)]
pub struct HtDigestLine {
    /// The account name.
    pub user: String,
    /// The realm that the digest includes.
    pub realm: String,
    digest: HtDigest,
}

impl HtDigestLine {
    /// Converts the entry to an account with the same password, which no longer depends on the file.
    ///
    /// # Errors
    /// [`Error::Hash`] if random numbers are unavailable.
    pub fn account(&self, role: Role) -> Result<StoredAccount, Error> {
        let hash = password::hash_digest(&format!("{}:{}", self.user, self.realm), &self.digest.0)?;
        Ok(StoredAccount { role, hash })
    }
}

/// Parses the entries of all realms, skipping comments and malformed lines.
pub fn htdigest_lines(text: &str) -> impl Iterator<Item = HtDigestLine> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (user, rest) = line.trim().split_once(':')?;
        let (realm, digest) = rest.split_once(':')?;
        let is_digest = digest.len() == 32 && digest.bytes().all(|b| b.is_ascii_hexdigit());
        let digest = HtDigest(digest.to_ascii_lowercase());
        is_digest.then(|| HtDigestLine { user: user.to_owned(), realm: realm.to_owned(), digest })
    })
}

/// The user and realm of each entry outside [`REALM`].
pub(super) fn other_realms(text: &str) -> Vec<(String, String)> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let users = lines.filter_map(|line| {
        let mut parts = line.trim().split(':');
        Some((parts.next()?.to_owned(), parts.next()?.to_owned(), parts.next()?))
    });
    users.filter(|(_, realm, _)| realm != REALM).map(|(name, realm, _)| (name, realm)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    // printf 'admin:ecconfigd repo:secret' | md5sum
    const LINE: &str = "admin:ecconfigd repo:c4277675a62acd6808e8b2f45a96b763";

    #[test]
    fn parses_only_users_of_our_realm() {
        let text = format!("{LINE}\nother:another realm:{}\nnonsense\n", "0".repeat(32));
        let users = parse(&text);
        assert_eq!(users.len(), 1);
        assert_eq!(users[0].0, "admin");
        assert!(users[0].1.matches("admin", "secret"));
    }

    #[test]
    fn digest_matches_only_its_user_and_password() {
        let users = parse(&format!(
            "eve:{REALM}:{}",
            digest(&format!("eve:{REALM}"), "secret").to_uppercase()
        ));
        assert!(users[0].1.matches("eve", "secret"));
        assert!(!users[0].1.matches("eve", "Secret"));
        assert!(!users[0].1.matches("adam", "secret"));
    }
}
