//! The original server's password file, in the format of Apache's htdigest(1): `user:realm:MD5(user:realm:password)`.
//! It is imported once, and never written.

use std::fs;
use std::path::Path;

use data_encoding::HEXLOWER;
use ecconfigd_base::files::if_present;
use md5::{Digest, Md5};

use super::{Error, REALM, Role, StoredAccount, StoredAccounts, check_name, password};

/// Computes the hex-encoded MD5 digest of a password. `owner` is `USER:REALM`.
pub(super) fn digest(owner: &str, password: &str) -> String {
    let digest = Md5::digest(format!("{owner}:{password}"));
    HEXLOWER.encode(&digest)
}

/// Adds the users of [`REALM`] that `accounts` lacks, with their default roles. The file need not exist.
pub fn import_htdigest(path: &Path, accounts: &mut StoredAccounts) -> Result<(), Error> {
    let content = if_present(fs::read(path));
    let content =
        content.map_err(|source| Error::File { action: "read", path: path.to_owned(), source })?;
    for line in htdigest_lines(&String::from_utf8_lossy(&content.unwrap_or_default())) {
        if line.realm == REALM
            && check_name(&line.user).is_ok()
            && !accounts.contains_key(&line.user)
        {
            let account = line.account(Role::default_for(&line.user))?;
            accounts.insert(line.user, account);
        }
    }
    Ok(())
}

/// An entry of an htdigest file.
#[derive(Debug, PartialEq)]
pub struct HtDigestLine {
    /// The account name.
    pub user: String,
    /// The realm that the digest includes.
    pub realm: String,
    digest: String,
}

impl HtDigestLine {
    /// Converts the entry to an account with the same password, which no longer depends on the file.
    ///
    /// # Errors
    /// [`Error::Hash`] if random numbers are unavailable.
    pub fn account(&self, role: Role) -> Result<StoredAccount, Error> {
        let hash = password::hash_digest(&format!("{}:{}", self.user, self.realm), &self.digest)?;
        StoredAccount::supplied(role, hash)
    }
}

/// Parses the entries of all realms, skipping comments and malformed lines.
pub fn htdigest_lines(text: &str) -> impl Iterator<Item = HtDigestLine> {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let (user, rest) = line.trim().split_once(':')?;
        let (realm, digest) = rest.split_once(':')?;
        let is_digest = digest.len() == 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
        let digest = digest.to_ascii_lowercase();
        is_digest.then(|| HtDigestLine { user: user.to_owned(), realm: realm.to_owned(), digest })
    })
}

/// The user and realm of each entry outside [`REALM`].
pub(super) fn other_realms(text: &str) -> Vec<(String, String)> {
    let mut entries = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.trim().split(':').collect();
        if let [user, realm, _digest, ..] = fields[..]
            && realm != REALM
        {
            entries.push((user.to_owned(), realm.to_owned()));
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    // printf 'admin:ecconfigd repo:secret' | md5sum
    const LINE: &str = "admin:ecconfigd repo:c4277675a62acd6808e8b2f45a96b763";

    #[test]
    fn imports_only_users_of_our_realm() {
        let text = format!("{LINE}\nother:another realm:{}\nnonsense\n", "0".repeat(32));
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, text.replace("c4277675a", "C4277675A")).unwrap();
        let mut accounts = StoredAccounts::new();
        import_htdigest(file.path(), &mut accounts).unwrap();
        assert_eq!(accounts.len(), 1);
        assert!(password::matches("secret", accounts["admin"].hash().unwrap()));
        assert!(!password::matches("Secret", accounts["admin"].hash().unwrap()));
    }
}
