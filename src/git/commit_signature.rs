//! SSH signatures on commits, as created by git with `gpg.format = ssh`. See gitformat-signature(5) and OpenSSH's
//! PROTOCOL.sshsig.

use ssh_key::public::KeyData;
use ssh_key::{HashAlg, PublicKey, SshSig};

/// The SSH signature namespace that git uses. A signature in any other namespace is invalid.
pub const NAMESPACE: &str = "git";

/// The result of verifying a commit's signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitSignature {
    /// The commit has no SSH signature.
    Missing,
    /// The signature does not match the commit.
    Invalid,
    /// A valid signature by this key.
    By(KeyData),
}

impl CommitSignature {
    /// Verifies the signature of a commit in a repository.
    #[cfg(feature = "libgit2")]
    pub fn of(repository: &git2::Repository, commit: git2::Oid) -> Self {
        let verify = || Some(Self::from_object(repository.odb().ok()?.read(commit).ok()?.data()));
        verify().unwrap_or(Self::Missing)
    }

    /// Verifies the signature in the content of a commit object.
    pub fn from_object(commit: &[u8]) -> Self {
        let Some((text, signed)) = split_signature(commit) else { return Self::Missing };
        let Ok(signature) = SshSig::from_pem(text.trim_ascii()) else { return Self::Missing };
        let key = signature.public_key().clone();
        match PublicKey::from(key.clone()).verify(NAMESPACE, &signed, &signature) {
            Ok(()) => Self::By(key),
            Err(_) => Self::Invalid,
        }
    }
}

/// The part of a commit object that its signature covers, or `None` if it has no signature.
///
/// This, and not the commit ID, identifies what the signer has signed. Anyone can give the same payload another ID and
/// keep the signature valid: by adding white space to it, by moving its header, or by negating `s` in ECDSA.
pub fn signed_payload(commit: &[u8]) -> Option<Vec<u8>> {
    split_signature(commit).map(|(_, payload)| payload)
}

/// Splits a commit into its first signature and the signed payload. libgit2's `git_commit_extract_signature` scans for
/// a NUL byte, so it reads past the end of an in-memory commit (`impl__read` in odb_mempack.c).
fn split_signature(commit: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    const FIELD: &[u8] = b"gpgsig ";
    let lines = |from: usize| commit[from..].split_inclusive(|&byte| byte == b'\n');
    let before = lines(0).take_while(|line| *line != b"\n" && !line.starts_with(FIELD));
    let start: usize = before.map(<[u8]>::len).sum();
    let mut signature = lines(start).next()?.strip_prefix(FIELD)?.to_vec();
    let mut end = start + FIELD.len() + signature.len();
    for continued in lines(end).map_while(|line| line.strip_prefix(b" ")) {
        signature.extend_from_slice(continued);
        end += 1 + continued.len();
    }
    Some((signature, [&commit[..start], &commit[end..]].concat()))
}

/// Parses a line of a `.pub` file. Also returns `None` for a key type that cannot be verified here, so that such a key
/// cannot become the only signer and lock everyone out.
pub fn public_key(line: &str) -> Option<KeyData> {
    use ssh_key::public::EcdsaPublicKey::{NistP256, NistP384};
    let key = PublicKey::from_openssh(line.trim()).ok()?.key_data().clone();
    let is_usable = match &key {
        KeyData::Ed25519(_) | KeyData::SkEd25519(_) | KeyData::SkEcdsaSha2NistP256(_) => true,
        KeyData::Ecdsa(NistP256(_) | NistP384(_)) => true,
        KeyData::Rsa(rsa) => (2048..=4096).contains(&rsa.key_size()),
        _ => false,
    };
    is_usable.then_some(key)
}

/// The fingerprint of a key, as `ssh-keygen -l` prints it.
pub fn fingerprint(key: &KeyData) -> String {
    key.fingerprint(HashAlg::Sha256).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_excludes_only_the_first_signature_header() {
        let (signature, signed) =
            split_signature(b"tree 1\ngpgsig a\n b\ngpgsig c\n\n x\0y").unwrap();
        assert_eq!(signature, b"a\nb\n");
        assert_eq!(signed, b"tree 1\ngpgsig c\n\n x\0y");
        assert_eq!(split_signature(b"tree 1\n\ngpgsig a\n"), None);
        assert_eq!(split_signature(b"tree 1"), None);
    }
}
