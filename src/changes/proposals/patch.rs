//! Shows a proposal's changes to a reviewer. Whatever the diff omits, escapes or masks gets a warning.
//!
//! Each file is compared in memory, so no `.gitattributes` file affects the result.

use ecconfigd_api::PatchWarning;
use ecconfigd_base::print::printable_char;
use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::masking::mask_bytes;
use ecconfigd_policy::proposal::PatchEntry;
use ecconfigd_repository::Error;
use git2::{DiffOptions, Patch, Repository};

use crate::secrets::SecretChange;

/// Maximum size of a patch, and of a file that is shown in it, in bytes.
const MAX_PATCH: usize = 1 << 20;
/// Maximum total size of the files that are compared, in bytes.
const MAX_READ: usize = 32 << 20;
/// Maximum number of warnings about individual files.
const MAX_WARNINGS: usize = 200;

const REGULAR: u32 = 0o100644;
const LINK: u32 = 0o120000;
/// How an age file starts, in binary and in ASCII armor.
const AGE_HEADERS: [&[u8]; 2] = [b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----"];

/// A diff for a reviewer.
#[derive(Debug, Default)]
pub struct ShownPatch {
    /// A unified diff, which contains no control characters other than tabs and line feeds.
    pub text: String,
    /// Whether `text` shows all changed content as it is.
    pub is_whole: bool,
    /// What the reviewer must be told.
    pub warnings: Vec<PatchWarning>,
}

pub(crate) struct PatchWriter {
    is_masked: bool,
    patch: ShownPatch,
    /// The total size of the files compared so far.
    read: usize,
    /// Whether a file has been cut off.
    is_full: bool,
    /// The number of files that did not fit.
    omitted_files: usize,
    omitted_warnings: usize,
    /// The number of secrets whose plaintext stays the same.
    reencrypted: usize,
}

impl PatchWriter {
    pub(crate) fn new(is_masked: bool) -> Self {
        let patch = ShownPatch { is_whole: true, ..ShownPatch::default() };
        Self {
            is_masked,
            patch,
            read: 0,
            is_full: false,
            omitted_files: 0,
            omitted_warnings: 0,
            reencrypted: 0,
        }
    }

    /// Adds a file, with `prefix` in front of its path. `secret` is the result of comparing its plaintexts, if it is a
    /// secret and they were compared.
    pub(crate) fn add(
        &mut self,
        repository: &Repository,
        prefix: &str,
        entry: &PatchEntry,
        secret: Option<SecretChange>,
    ) -> Result<(), Error> {
        if secret == Some(SecretChange::OnlyEncryption) {
            // These are only counted, because a real change must stand out among thousands of them.
            self.reencrypted += 1;
            self.patch.is_whole = false;
            if entry.old.map(|(_, mode)| mode) == entry.new.map(|(_, mode)| mode) {
                return Ok(());
            }
        }
        let path = &format!("{prefix}{}", escape(&entry.path).replace('\t', "<U+0009>"));
        if self.is_full || self.patch.text.len() > MAX_PATCH || self.read > MAX_READ {
            self.omitted_files += 1;
            self.warn_hidden("truncated", path, "is not shown, because the diff is too long");
            return Ok(());
        }
        self.add_header(path, entry);
        if path.as_bytes()[prefix.len()..] != *entry.path {
            self.warn("name", path, "has control or invisible characters in its name");
        }
        let ids = [entry.old, entry.new].map(|version| version.map(|(blob, _)| blob));
        if ids[0] == ids[1] || secret == Some(SecretChange::OnlyEncryption) {
            return Ok(());
        }
        if secret == Some(SecretChange::Plaintext) {
            let text = "is an encrypted secret whose plaintext has changed; it is not shown";
            self.add_placeholder("secret-changed", path, text);
            return Ok(());
        }
        let odb = repository.odb()?;
        let size =
            |id: Option<Id>| id.map_or(Ok(0), |id| odb.read_header(id.into()).map(|it| it.0));
        let (before, after) = (size(ids[0])?, size(ids[1])?);
        let sizes = format!("{before} bytes before, {after} after");
        if before.max(after) > MAX_PATCH {
            self.add_placeholder("too-large", path, &format!("is too large to show ({sizes})"));
            return Ok(());
        }
        self.read += before + after;
        let read = |id: Option<Id>| id.map(|id| repository.find_blob(id.into())).transpose();
        let blobs = [read(ids[0])?, read(ids[1])?];
        let mut files = [0, 1].map(|side| blobs[side].as_ref().map_or(&[][..], |it| it.content()));
        // The name alone must not hide a file, and one opaque version must not hide the other.
        let is_secret = |file: &[u8]| {
            secret_path::decrypted(&entry.path).is_some()
                && AGE_HEADERS.iter().any(|header| file.starts_with(header))
        };
        if files.into_iter().any(is_secret) {
            let text = if files.into_iter().all(is_secret) {
                "is an encrypted secret whose plaintext may have changed; it is not shown"
            } else {
                "is an encrypted secret; its content is not shown"
            };
            self.add_placeholder("secret", path, text);
            files = files.map(|file| if is_secret(file) { &[] } else { file });
        }
        if files.into_iter().any(is_binary) {
            let text = format!("is a binary file; its content is not shown ({sizes})");
            self.add_placeholder("binary", path, &text);
            files = files.map(|file| if is_binary(file) { &[] } else { file });
        }
        self.add_lines(path, entry, files)
    }

    pub(crate) fn finish(mut self) -> ShownPatch {
        let reencrypted = self.reencrypted;
        let mut add = |code: &str, count: usize, message: String| {
            let warning = PatchWarning { code: code.into(), path: None, message };
            self.patch.warnings.extend((count > 0).then_some(warning));
        };
        let (files, warnings) = (self.omitted_files, self.omitted_warnings);
        let text =
            format!("secrets that are only re-encrypted, with the same plaintext: {reencrypted}");
        add("secret-reencrypted", reencrypted, text);
        add("truncated", files, format!("the diff is incomplete (files not shown: {files})"));
        add("more", warnings, format!("this list is incomplete (warnings not shown: {warnings})"));
        self.patch
    }

    fn add_header(&mut self, path: &str, entry: &PatchEntry) {
        let [old, new] = [entry.old, entry.new].map(|version| version.map(|(_, mode)| mode));
        let modes = match (old, new) {
            (None, Some(new)) => format!("new file mode {new:o}\n"),
            (Some(old), None) => format!("deleted file mode {old:o}\n"),
            (Some(old), Some(new)) if old != new => format!("old mode {old:o}\nnew mode {new:o}\n"),
            _ => String::new(),
        };
        self.patch.text += &format!("diff --git a/{path} b/{path}\n{modes}");
        match (old, new) {
            (_, Some(LINK)) => {
                self.warn("symlink", path, "is a symbolic link; the diff shows only its target");
            }
            (Some(old), Some(new)) if old != new => {
                self.warn("mode", path, &format!("changes its mode from {old:o} to {new:o}"));
            }
            (None, Some(new)) if new != REGULAR => self.warn("mode", path, "is executable"),
            _ => {}
        }
        if path.rsplit('/').next() == Some(".gitattributes") {
            self.warn(
                "attributes",
                path,
                "can hide changes from `git diff`, but not from this diff",
            );
        }
    }

    fn add_lines(
        &mut self,
        path: &str,
        entry: &PatchEntry,
        files: [&[u8]; 2],
    ) -> Result<(), Error> {
        // The whole files count, because a NUL byte, for example, can change the meaning of everything after it.
        if files.iter().any(|file| file.contains(&0)) {
            self.warn_hidden("nul", path, "contains NUL bytes, shown as <U+0000>");
        }
        if files.iter().any(|file| str::from_utf8(file).is_err()) {
            self.warn_hidden("encoding", path, "contains invalid UTF-8, shown as <0xNN>");
        }
        let mut characters = files.iter().flat_map(|file| file.utf8_chunks());
        if characters.any(|it| it.valid().contains(|c| !"\0\n".contains(c) && is_invisible(c))) {
            let text = "contains control, bidirectional or invisible characters, shown as <U+NNNN>";
            self.warn_hidden("control", path, text);
        }
        let mut lines = hunks(files)?;
        if self.is_masked {
            let [old, new] = files.map(mask_bytes);
            let masked = hunks([&old, &new])?;
            if std::mem::replace(&mut lines, masked) != lines {
                self.warn_hidden("masked", path, "has masked values, which may have changed");
            }
        }
        let room = MAX_PATCH.saturating_sub(self.patch.text.len());
        if lines.len() > room {
            self.is_full = true;
            let end = lines.as_bytes()[..room].iter().rposition(|&byte| byte == b'\n');
            lines.truncate(end.map_or(0, |end| end + 1));
            self.warn_hidden(
                "truncated",
                path,
                "is shown only in part, because the diff is too long",
            );
        }
        if !lines.is_empty() {
            let name = |side, version: Option<_>| {
                version.map_or("/dev/null".to_owned(), |_| format!("{side}/{path}"))
            };
            let (old, new) = (name("a", entry.old), name("b", entry.new));
            self.patch.text += &format!("--- {old}\n+++ {new}\n{lines}");
        }
        Ok(())
    }

    /// Warns about content that is left out, and marks its place in the diff.
    fn add_placeholder(&mut self, code: &str, path: &str, predicate: &str) {
        self.patch.text += &format!("File {path} {predicate}\n");
        self.warn_hidden(code, path, predicate);
    }

    fn warn_hidden(&mut self, code: &str, path: &str, predicate: &str) {
        self.patch.is_whole = false;
        self.warn(code, path, predicate);
    }

    fn warn(&mut self, code: &str, path: &str, predicate: &str) {
        if self.patch.warnings.len() >= MAX_WARNINGS {
            self.omitted_warnings += 1;
            return;
        }
        let (code, message) = (code.to_owned(), format!("{path} {predicate}"));
        self.patch.warnings.push(PatchWarning { code, path: Some(path.to_owned()), message });
    }
}

/// The escaped hunks of a unified diff.
fn hunks([old, new]: [&[u8]; 2]) -> Result<String, Error> {
    let patch =
        Patch::from_buffers(old, None, new, None, Some(DiffOptions::new().force_text(true)))?;
    let mut text = String::new();
    for index in 0..patch.num_hunks() {
        let (hunk, count) = patch.hunk(index)?;
        let old = format!("{},{}", hunk.old_start(), hunk.old_lines());
        text += &format!("@@ -{old} +{},{} @@\n", hunk.new_start(), hunk.new_lines());
        for number in 0..count {
            let line = patch.line_in_hunk(index, number)?;
            let content = line.content().strip_suffix(b"\n").unwrap_or(line.content());
            text += &match line.origin() {
                sign @ ('+' | '-' | ' ') => format!("{sign}{}\n", escape(content)),
                _ => "\\ No newline at end of file\n".to_owned(),
            };
        }
    }
    Ok(text)
}

/// Spells out everything in a line that a terminal or browser would interpret or not display.
fn escape(line: &[u8]) -> String {
    let mut text = String::new();
    for chunk in line.utf8_chunks() {
        for c in chunk.valid().chars() {
            match is_invisible(c) {
                true => text += &format!("<U+{:04X}>", u32::from(c)),
                false => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("<0x{byte:02X}>")));
    }
    text
}

/// Whether this is a control character other than a tab, a space other than U+0020, or one of Unicode's
/// `Default_Ignorable_Code_Point`s.
fn is_invisible(c: char) -> bool {
    let is_ignorable = matches!(
        c,
        '\u{ad}' | '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
        | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}'
        | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}'
        | '\u{e0000}'..='\u{e0fff}'
    );
    !matches!(c, ' ' | '\t') && (is_ignorable || c.is_whitespace() || printable_char(c) != c)
}

/// Whether a file would be unreadable even with escapes. Unlike git, this tolerates some NUL bytes, because a single one
/// must not be enough to hide a text file.
fn is_binary(file: &[u8]) -> bool {
    let is_control = |byte: &&u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    let invalid: usize = file.utf8_chunks().map(|chunk| chunk.invalid().len()).sum();
    invalid + file.iter().filter(is_control).count() > 64.max(file.len() / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows changes from a regular file with the content `old`.
    fn show(old: &[u8], files: &[(&str, &[u8], u32)], is_masked: bool) -> ShownPatch {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let blob = |content| Id::from(repository.blob(content).unwrap());
        let mut writer = PatchWriter::new(is_masked);
        for &(path, new, mode) in files {
            let (old, new) = (Some((blob(old), REGULAR)), Some((blob(new), mode)));
            writer.add(&repository, "", &PatchEntry { path: path.into(), old, new }, None).unwrap();
        }
        writer.finish()
    }

    fn codes(patch: &ShownPatch) -> String {
        patch.warnings.iter().map(|warning| &*warning.code).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn ordinary_change_is_a_unified_diff_without_warnings() {
        let patch = show(b"a\nb\n", &[("f", "a\n\tü".as_bytes(), REGULAR)], false);
        let expected = "diff --git a/f b/f\n--- a/f\n+++ b/f\n@@ -1,2 +1,2 @@\n a\n-b\n+\tü\n\\ No newline at end of file\n";
        assert_eq!((&*patch.text, patch.is_whole, &*codes(&patch)), (expected, true, ""));
    }

    #[test]
    fn everything_that_is_not_shown_as_it_is_gets_a_warning() {
        let large = vec![b'a'; MAX_PATCH + 1];
        let cases: [(&str, &[u8], u32, &str, &str); 13] = [
            ("f", b"#\0\nopen\n", REGULAR, "nul", "+#<U+0000>\n+open\n"),
            ("f", b"a\xff\n", REGULAR, "encoding", "+a<0xFF>\n"),
            ("f", b"a\r\x1b[2K\r\n", REGULAR, "control", "+a<U+000D><U+001B>[2K<U+000D>\n"),
            ("f", "a\u{202e}\u{200b}\n".as_bytes(), REGULAR, "control", "+a<U+202E><U+200B>\n"),
            ("f", &[0; 100], REGULAR, "binary", "File f is a binary file"),
            ("f", &large, REGULAR, "too-large", "File f is too large"),
            ("f", b"old\n", 0o100755, "mode", "old mode 100644\nnew mode 100755\n"),
            ("f", b"other", LINK, "symlink", "+other\n"),
            ("d/.gitattributes", b"* -diff\n", REGULAR, "attributes", "+* -diff\n"),
            ("f\n+a", b"a\n", REGULAR, "name", "+++ b/f<U+000A>+a\n"),
            ("f.age", b"age-encryption.org/v1\n", REGULAR, "secret", "is an encrypted secret"),
            ("f.age", b"open\n", REGULAR, "", "+open\n"),
            ("f", b"age-encryption.org/v1\n", REGULAR, "", "+age-"),
        ];
        for (path, new, mode, code, shown) in cases {
            let patch = show(b"old\n", &[(path, new, mode)], false);
            assert!(codes(&patch) == code && patch.text.contains(shown), "{patch:?}");
            assert_eq!(
                patch.is_whole,
                ["", "mode", "symlink", "attributes", "name"].contains(&code)
            );
        }
    }

    #[test]
    fn changed_secret_stands_out_among_reencrypted_ones() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let version = |content, mode| Some((Id::from(repository.blob(content).unwrap()), mode));
        let mut writer = PatchWriter::new(false);
        let mut add = |path: &str, mode, change| {
            let old = version(b"old", REGULAR);
            let entry = PatchEntry { path: path.into(), old, new: version(b"new", mode) };
            writer.add(&repository, "", &entry, Some(change)).unwrap();
        };
        for _ in 0..MAX_WARNINGS {
            add("a.age", REGULAR, SecretChange::OnlyEncryption);
        }
        add("b.age", 0o100755, SecretChange::OnlyEncryption);
        add("c.age", REGULAR, SecretChange::Plaintext);
        let patch = writer.finish();
        assert_eq!(codes(&patch), "mode secret-changed secret-reencrypted");
        assert!(patch.warnings[2].message.ends_with(": 201"), "{patch:?}");
    }

    #[test]
    fn binary_version_does_not_hide_the_text_that_replaces_it() {
        let patch = show(&[0; 100], &[("f", b"open\n", REGULAR)], false);
        assert!(codes(&patch) == "binary" && patch.text.ends_with("+open\n"), "{patch:?}");
    }

    #[test]
    fn files_beyond_the_size_limit_are_named() {
        let long = format!("{}\n", "a".repeat(63)).repeat(MAX_PATCH / 64);
        let patch = show(b"", &[("a", long.as_bytes(), REGULAR), ("b", b"open\n", REGULAR)], false);
        let paths: Vec<_> = patch.warnings.iter().map(|warning| warning.path.as_deref()).collect();
        assert_eq!((paths, patch.is_whole), (vec![Some("a"), Some("b"), None], false));
    }

    #[test]
    fn change_to_a_masked_value_gets_a_warning() {
        let patch = show(b"password = one\n", &[("f", b"password = two\n", REGULAR)], true);
        assert_eq!((&*codes(&patch), &*patch.text), ("masked", "diff --git a/f b/f\n"));
    }
}
