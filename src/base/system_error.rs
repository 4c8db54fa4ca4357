//! Replaces error messages of the operating system with advice.

/// Parts of the system's messages (strerror(3), untranslated), and what is printed instead. Errors
/// of libgit2 hold these texts but no error number.
const ADVICE: [(&str, &str); 7] = [
    ("No space left on device", "the disk is full: make room and try again"),
    ("Disk quota exceeded", "the disk quota is used up: make room and try again"),
    (
        "Read-only file system",
        "the file system is read-only: mount it writable and try again; if it was writable before, \
         the disk may be failing, which dmesg tells",
    ),
    (
        "Permission denied",
        "permission denied: run eccfg as root or as ecuser, who must be allowed to use it",
    ),
    (
        "Operation not permitted",
        "the system does not permit it, perhaps for a file attribute that lsattr shows: run eccfg as \
         root or as ecuser",
    ),
    ("Input/output error", "the disk cannot read or write it: dmesg tells why"),
    ("Too many open files", "too many files are open: raise the limit (ulimit -n) and try again"),
];

/// The advice for a message of the system or of libgit2, or the message itself if there is none.
pub fn with_advice(message: &str) -> String {
    // Compares text: libgit2 keeps errno only as its strerror(3) text.
    let known = ADVICE.iter().find(|(part, _)| message.contains(part));
    known.map_or_else(|| without_number(message).to_owned(), |(_, advice)| (*advice).to_owned())
}

/// Removes the "(os error N)" that Rust appends.
fn without_number(message: &str) -> &str {
    message.rsplit_once(" (os error ").map_or(message, |(text, _)| text)
}

#[cfg(test)]
mod tests {
    use std::io;

    use nix::errno::Errno;

    use super::*;

    #[test]
    fn what_the_system_says_gets_a_next_step() {
        for (errno, words) in [
            (Errno::ENOSPC, "disk is full: make room"),
            (Errno::EDQUOT, "quota is used up: make room"),
            (Errno::EROFS, "mount it writable"),
            (Errno::EACCES, "as root or as ecuser"),
            (Errno::EPERM, "lsattr"),
            (Errno::EIO, "dmesg"),
            (Errno::EMFILE, "ulimit -n"),
        ] {
            let text = with_advice(&io::Error::from(errno).to_string());
            assert!(text.contains(words) && !text.contains("os error"), "{text}");
        }
        assert_eq!(with_advice(&io::Error::from(Errno::ENOTDIR).to_string()), "Not a directory");
    }
}
