//! Signatures of commits by SSH keys, as git makes them with `gpg.format = ssh`: gitformat-signature(5), and
//! PROTOCOL.sshsig of OpenSSH.

use git2::{Oid, Repository};
use ssh_key::public::KeyData;
use ssh_key::{HashAlg, PublicKey, SshSig};

/// What git has ssh-keygen sign for: a signature for another purpose does not count.
pub(crate) const NAMESPACE: &str = "git";

/// What the signature of a commit proves.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CommitSignature {
    /// There is none by an SSH key.
    Missing,
    /// It does not fit the commit.
    Invalid,
    /// This key has made it.
    By(KeyData),
}

impl CommitSignature {
    /// Verifies the signature of a commit.
    pub(crate) fn of(repository: &Repository, commit: Oid) -> Self {
        let Ok((text, signed)) = repository.extract_signature(&commit, None) else {
            return Self::Missing;
        };
        let Ok(signature) = SshSig::from_pem(text.trim_ascii()) else { return Self::Missing };
        let key = signature.public_key().clone();
        match PublicKey::from(key.clone()).verify(NAMESPACE, &signed, &signature) {
            Ok(()) => Self::By(key),
            Err(_) => Self::Invalid,
        }
    }
}

/// The key in the line of a `.pub` file. None if it is none, or one whose signatures cannot be verified here: that
/// must be known before it is the only key that may commit.
pub(crate) fn public_key(line: &str) -> Option<KeyData> {
    use ssh_key::public::EcdsaPublicKey::{NistP256, NistP384};
    let key = PublicKey::from_openssh(line.trim()).ok()?.key_data().clone();
    let is_usable = match &key {
        KeyData::Ed25519(_) | KeyData::SkEd25519(_) | KeyData::SkEcdsaSha2NistP256(_) => true,
        KeyData::Ecdsa(NistP256(_) | NistP384(_)) => true,
        KeyData::Rsa(rsa) => (2048..=4096).contains(&(8 * rsa.n.as_positive_bytes()?.len())),
        _ => false,
    };
    is_usable.then_some(key)
}

/// The fingerprint of a key, as `ssh-keygen -l` prints it.
pub(crate) fn fingerprint(key: &KeyData) -> String {
    key.fingerprint(HashAlg::Sha256).to_string()
}
