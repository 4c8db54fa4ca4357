//! The password file of the original server: lines `user:realm:MD5(user:realm:password)`, as
//! htdigest(1) of Apache writes them. This server reads it and never writes it.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use data_encoding::HEXLOWER;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use super::{Error, REALM, Role, StoredAccount, password};

/// A password's digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HtDigest(String);

impl HtDigest {
    /// Whether this is the digest of the user's password.
    pub(super) fn matches(&self, user: &str, password: &str) -> bool {
        digest(&format!("{user}:{REALM}"), password).as_bytes().ct_eq(self.0.as_bytes()).into()
    }
}

/// `owner` is `USER:REALM`.
pub(super) fn digest(owner: &str, password: &str) -> String {
    let digest = Md5::digest(format!("{owner}:{password}"));
    HEXLOWER.encode(&digest)
}

/// The names in the password file of the original server; none if it cannot be read.
pub fn htdigest_names(path: &Path) -> BTreeSet<String> {
    read(path).unwrap_or_default().into_iter().map(|(name, _)| name).collect()
}

/// The users of [`REALM`] in a file, which need not exist.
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

/// The users of [`REALM`]. Lines of another form or for another realm are skipped.
fn parse(text: &str) -> Vec<(String, HtDigest)> {
    htdigest_lines(text)
        .filter(|line| line.realm == REALM)
        .map(|line| (line.user, line.digest))
        .collect()
}

/// A line of the file.
#[derive(Debug, PartialEq)]
pub struct HtDigestLine {
    /// The name of the account.
    pub user: String,
    /// The realm for which the digest was made.
    pub realm: String,
    digest: HtDigest,
}

impl HtDigestLine {
    /// An account with the same password, which needs the file no longer.
    ///
    /// # Errors
    /// [`Error::Hash`] if the system gives no random numbers.
    pub fn account(&self, role: Role) -> Result<StoredAccount, Error> {
        let hash = password::hash_digest(&format!("{}:{}", self.user, self.realm), &self.digest.0)?;
        Ok(StoredAccount { role, hash })
    }
}

/// The lines of all realms. Comments and lines of another form are skipped.
pub fn htdigest_lines(text: &str) -> impl Iterator<Item = HtDigestLine> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (user, rest) = line.trim().split_once(':')?;
        let (realm, digest) = rest.split_once(':')?;
        let is_digest = digest.len() == 32 && digest.bytes().all(|b| b.is_ascii_hexdigit());
        let digest = HtDigest(digest.to_ascii_lowercase());
        is_digest.then(|| HtDigestLine { user: user.to_owned(), realm: realm.to_owned(), digest })
    })
}

/// The users of other realms, and which these are.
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
    fn users_of_our_realm_are_found() {
        let text = format!("{LINE}\nother:another realm:{}\nnonsense\n", "0".repeat(32));
        let users = parse(&text);
        assert_eq!(users.len(), 1);
        assert_eq!(users[0].0, "admin");
        assert!(users[0].1.matches("admin", "secret"));
    }

    #[test]
    fn the_digest_matches_its_password_alone() {
        let users = parse(&format!(
            "eve:{REALM}:{}",
            digest(&format!("eve:{REALM}"), "secret").to_uppercase()
        ));
        assert!(users[0].1.matches("eve", "secret"));
        assert!(!users[0].1.matches("eve", "Secret"));
        assert!(!users[0].1.matches("adam", "secret"));
    }
}
