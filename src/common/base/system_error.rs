//! Adds hints to the operating system's error messages.

use crate::message::{Message, ToMessage};

/// Substrings of the system's messages (strerror(3), untranslated), each with its hint.
const HINTS: [(&str, &str); 7] = [
    ("No space left on device", "free some disk space and try again"),
    ("Disk quota exceeded", "free some disk space or raise the quota, and try again"),
    (
        "Read-only file system",
        "remount the file system read-write; if it was writable before, check `dmesg` for disk errors",
    ),
    ("Permission denied", "run eccfg as root or ecuser, and check that ecuser can access the file"),
    (
        "Operation not permitted",
        "run eccfg as root or ecuser, and check the file's attributes with `lsattr`",
    ),
    ("Input/output error", "check `dmesg` for disk errors"),
    ("Too many open files", "raise the open file limit (`ulimit -n`) and try again"),
];

/// The message of an error from the system or libgit2, with a hint if the error is a common one.
pub fn explain(error: impl ToMessage) -> Message {
    let original = error.to_message();
    let text = original.one_line();
    // Compares text: libgit2 keeps errno only as its strerror(3) text.
    let explained = match HINTS.iter().find(|(part, _)| text.contains(part)) {
        // The rest of libgit2's message names its own temporary files.
        Some(&(cause, hint)) => Message::new(cause).hint(hint),
        None => original,
    };
    explained.into_system_error()
}

/// Removes each "(os error N)", which Rust appends to the system's messages.
pub fn without_numbers(message: &str) -> String {
    // Compares text: the error has already been formatted into a longer message.
    let mut parts = message.split(" (os error ");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once(')') {
            Some((number, rest)) if number.parse::<i32>().is_ok() => text.push_str(rest),
            _ => text.extend([" (os error ", part]),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::io;

    use nix::errno::Errno;

    use super::*;

    #[test]
    fn common_errors_keep_their_text_and_get_a_hint() {
        for (errno, words) in [
            (Errno::ENOSPC, "No space left on device\nhint: free some disk space"),
            (Errno::EDQUOT, "Disk quota exceeded\nhint: free some disk space"),
            (Errno::EROFS, "Read-only file system\nhint: remount"),
            (Errno::EACCES, "Permission denied\nhint: run eccfg as root or ecuser"),
            (Errno::EPERM, "lsattr"),
            (Errno::EIO, "dmesg"),
            (Errno::EMFILE, "ulimit -n"),
        ] {
            let text = explain(io::Error::from(errno)).to_cause().text();
            assert!(text.contains(words) && !text.contains("os error"), "{text}");
        }
        assert_eq!(explain(io::Error::from(Errno::ENOTDIR)).to_cause().text(), "Not a directory");
    }

    #[test]
    fn only_error_numbers_are_removed() {
        let text = "a (os error 2); b (os error 13); c (os error unknown)";
        assert_eq!(without_numbers(text), "a; b; c (os error unknown)");
    }
}
