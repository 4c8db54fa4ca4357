//! Validates and compares node names.

/// Maximum length of a host name, in bytes (RFC 1035, section 2.3.4).
const MAX_LEN: usize = 253;

/// Whether this is a valid node name: letters, digits, `.`, `-` and `_`, starting with a letter or digit.
pub fn is_node_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    text.len() <= MAX_LEN
        && text.bytes().all(is_allowed)
        && text.bytes().next().is_some_and(|first| first.is_ascii_alphanumeric())
}

/// Whether two lower-case names are equal, or one of them is the other without its domain.
pub fn is_same_node(left: &str, right: &str) -> bool {
    left == right || is_short_for(left, right) || is_short_for(right, left)
}

fn is_short_for(short: &str, full: &str) -> bool {
    let Some((host, domain)) = full.split_once('.') else { return false };
    host == short && !host.is_empty() && !domain.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_host_names_and_rejects_path_and_control_characters() {
        for name in ["mta1", "mta1.example.com", "MTA_1-b", "1", &"a".repeat(MAX_LEN)] {
            assert!(is_node_name(name), "{name}");
        }
        for name in
            ["", ".", "..", "-x", "a/b", "a b", "a\nb", "é", "a\u{202e}b", &"a".repeat(MAX_LEN + 1)]
        {
            assert!(!is_node_name(name), "{name:?}");
        }
    }

    #[test]
    fn short_and_fully_qualified_names_match() {
        for (one, other) in
            [("cm", "cm"), ("cm", "cm.example.com"), ("cm.example.com", "cm.example.com")]
        {
            assert!(is_same_node(one, other) && is_same_node(other, one), "{one} {other}");
        }
        for (one, other) in [
            ("cm", "cm2"),
            ("cm", "cm."),
            ("cm", "cm2.example.com"),
            ("cm.example.com", "cm.example.org"),
            ("cm.example", "cm.example.com"),
            ("", ".example.com"),
            ("", "cm"),
        ] {
            assert!(!is_same_node(one, other) && !is_same_node(other, one), "{one} {other}");
        }
    }
}
