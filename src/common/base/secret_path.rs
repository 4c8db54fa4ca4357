//! The names of secrets: a repository stores `PATH.age`, and a node writes `PATH`.

/// The suffix of an encrypted file.
pub const SUFFIX: &str = ".age";

/// The path under which a repository stores the secret `path`.
pub fn encrypted(path: &[u8]) -> Vec<u8> {
    [path, SUFFIX.as_bytes()].concat()
}

/// The path of the plaintext, if `path` names an encrypted file. A file that is called just `.age` is not one.
pub fn decrypted(path: &[u8]) -> Option<&[u8]> {
    path.strip_suffix(SUFFIX.as_bytes()).filter(|rest| !matches!(rest.last(), None | Some(b'/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_needs_a_name_before_the_suffix() {
        assert_eq!(decrypted(&encrypted(b"dkim/a.key")), Some(&b"dkim/a.key"[..]));
        for path in [".age", "dkim/.age", "image", "a.age/b"] {
            assert_eq!(decrypted(path.as_bytes()), None, "{path}");
        }
    }
}
