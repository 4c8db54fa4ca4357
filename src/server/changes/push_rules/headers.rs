//! Rules for commit and tag headers. libgit2 accepts headers that `git fsck` reports as errors (`fsck_commit`,
//! `fsck_tag` and `fsck_ident` in fsck.c) and that some clients refuse to fetch.

use ecconfigd_git::protocol::Id;

/// Validates a raw commit. The error is a phrase that follows the object ID.
pub(super) fn check_commit(raw: &[u8]) -> Result<(), &'static str> {
    let text = text(raw)?;
    let mut lines = header(&text)?;
    if !lines.next().is_some_and(|line| is_id(line, "tree ")) {
        return Err("has a missing or invalid tree line");
    }
    let mut lines = lines.skip_while(|line| is_id(line, "parent "));
    if !lines.next().is_some_and(|line| is_ident(line, "author ")) {
        return Err("has a missing or invalid author line");
    }
    if !lines.next().is_some_and(|line| is_ident(line, "committer ")) {
        return Err("has a missing or invalid committer line");
    }
    Ok(())
}

/// Validates a raw annotated tag. The error is a phrase that follows the object ID.
pub(super) fn check_tag(raw: &[u8]) -> Result<(), &'static str> {
    let text = text(raw)?;
    let mut lines = header(&text)?;
    if !lines.next().is_some_and(|line| is_id(line, "object ")) {
        return Err("has a missing or invalid object line");
    }
    // Very old versions of git wrote no tagger.
    match lines.find(|line| line.starts_with("tagger ")) {
        Some(line) if !is_ident(line, "tagger ") => Err("has an invalid tagger line"),
        _ => Ok(()),
    }
}

/// Names and messages may use any encoding. Lossy decoding is safe because the checked parts are ASCII.
fn text(raw: &[u8]) -> Result<std::borrow::Cow<'_, str>, &'static str> {
    if raw.contains(&0) { Err("contains a NUL byte") } else { Ok(String::from_utf8_lossy(raw)) }
}

fn header(text: &str) -> Result<std::str::Lines<'_>, &'static str> {
    match text.split_once("\n\n") {
        Some((header, _)) => Ok(header.lines()),
        None if text.ends_with('\n') => Ok(text.lines()),
        None => Err("has an unterminated header"),
    }
}

fn is_id(line: &str, key: &str) -> bool {
    line.strip_prefix(key).is_some_and(|hex| Id::from_hex(hex.as_bytes()).is_some())
}

/// Whether the line is `key` followed by `NAME <ADDRESS> SECONDS ZONE`.
fn is_ident(line: &str, key: &str) -> bool {
    let parts = || {
        let (name, rest) = line.strip_prefix(key)?.split_once('<')?;
        let (address, rest) = rest.split_once("> ")?;
        let (seconds, zone) = rest.split_once(' ')?;
        Some((name, address, seconds, zone))
    };
    parts().is_some_and(|(name, address, seconds, zone)| {
        name.ends_with(' ')
            && !name.contains('>')
            && !address.contains(['<', '>'])
            && is_time(seconds)
            && is_zone(zone)
    })
}

fn is_time(seconds: &str) -> bool {
    // A sign or leading zero would give the same commit a different ID.
    seconds.parse::<i64>().is_ok_and(|number| number >= 0 && number.to_string() == seconds)
}

fn is_zone(zone: &str) -> bool {
    let digits = zone.strip_prefix(['+', '-']).unwrap_or_default();
    digits.len() == 4 && digits.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TREE: &str = "tree 3ff7250869fac28ecaab0b03b0210a3a75d21c15\n";
    const IDENT: &str = "Editor <editor@example.com> 1700000000 +0000";

    /// Idents that `git fsck` reports as errors.
    const BAD: [&str; 14] = [
        "Editor 1700000000 +0000",
        "<editor@example.com> 1700000000 +0000",
        "Editor<editor@example.com> 1700000000 +0000",
        "Editor <editor@<example.com> 1700000000 +0000",
        "Edi>tor <editor@example.com> 1700000000 +0000",
        "Editor <editor@example.com>1700000000 +0000",
        "Editor <editor@example.com> 01700000000 +0000",
        "Editor <editor@example.com> 99999999999999999999 +0000",
        "Editor <editor@example.com> +1 +0000",
        "Editor <editor@example.com> yesterday +0000",
        "Editor <editor@example.com> 1700000000",
        "Editor <editor@example.com> 1700000000 UTC",
        "Editor <editor@example.com> 1700000000 +00:00",
        "",
    ];

    #[test]
    fn commits_written_by_git_are_accepted() {
        let idents = format!("author {IDENT}\ncommitter {IDENT}\n");
        let parent = "parent 01158c236149fd004a54fcbfd51a6ba0797b7fc8\n";
        for commit in [
            format!("{TREE}{idents}\nMessage\n"),
            format!("{TREE}{parent}{parent}{idents}gpgsig -----\n x\n -----\n\nMessage"),
            format!("{TREE}{idents}"),
            format!("{TREE}author  <> 0 -1200\ncommitter {IDENT}\n\n"),
        ] {
            assert_eq!(check_commit(commit.as_bytes()), Ok(()), "{commit}");
        }
        let latin1 =
            [TREE.as_bytes(), b"author J\xe4ne <j> 1 +0000\n", b"committer J <j> 1 +0000\n"];
        assert_eq!(check_commit(&latin1.concat()), Ok(()));
    }

    #[test]
    fn malformed_author_or_committer_is_rejected() {
        for bad in BAD {
            let author = format!("{TREE}author {bad}\ncommitter {IDENT}\n\n");
            assert!(check_commit(author.as_bytes()).unwrap_err().contains("author"), "{bad}");
            let committer = format!("{TREE}author {IDENT}\ncommitter {bad}\n\n");
            assert!(check_commit(committer.as_bytes()).unwrap_err().contains("committer"), "{bad}");
        }
        let twice = format!("{TREE}author {IDENT}\nauthor {IDENT}\ncommitter {IDENT}\n\n");
        assert!(check_commit(twice.as_bytes()).is_err());
    }

    #[test]
    fn incomplete_headers_and_nul_bytes_are_rejected() {
        let idents = format!("author {IDENT}\ncommitter {IDENT}");
        for commit in [
            format!("{TREE}{idents}"),
            format!("{TREE}{idents}\n\nMess\0age\n"),
            format!("{idents}\n\nMessage\n"),
            format!("tree 3ff7\n{idents}\n\nMessage\n"),
            String::new(),
        ] {
            assert!(check_commit(commit.as_bytes()).is_err(), "{commit}");
        }
    }

    #[test]
    fn tagger_is_optional_but_must_be_valid() {
        let head = "object 3ff7250869fac28ecaab0b03b0210a3a75d21c15\ntype commit\ntag v1\n";
        for valid in [format!("{head}\nOld\n"), format!("{head}tagger {IDENT}\n\nNew\n")] {
            assert_eq!(check_tag(valid.as_bytes()), Ok(()));
        }
        for bad in BAD {
            assert!(check_tag(format!("{head}tagger {bad}\n\nNew\n").as_bytes()).is_err(), "{bad}");
        }
    }
}
