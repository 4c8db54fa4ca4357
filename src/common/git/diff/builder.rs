//! Computes and masks a diff. Whatever it omits, escapes or masks gets a note.
//!
//! Each file is compared in memory, so no `.gitattributes` file affects the result.

use std::collections::BTreeSet;

use ecconfigd_base::secret_path;
use ecconfigd_momentum::masking::{MASK, mask_change};
use git2::{Blob, DiffOptions, Error, Odb, Oid, Patch, Repository};

use super::{
    Diff, DiffLine, FileDiff, Hunk, PatchEntry, PatchNote, PatchNoteCode, escape, is_invisible,
};
use crate::lines::{MAX_TEXT, is_comparable, lines_of};
use crate::object_header::ObjectHeader;
use crate::tree_files::{FILE, FileVersion, LINK, TreeFiles};

/// Maximum size of a diff as text, and of a file that is shown to a reviewer, in bytes.
pub(super) const MAX_PATCH: usize = 1 << 20;
/// Maximum total size of the files that are compared, in bytes.
const MAX_READ: usize = 32 << 20;
/// Maximum number of [`Diff::notes`] about individual files.
pub(super) const MAX_NOTES: usize = 200;

/// How an age file starts, in binary and in ASCII armor.
const AGE_HEADERS: [&[u8]; 2] = [b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----"];

/// Who gets a diff, which decides what it hides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    /// Decides on a change, so its author must not be able to hide a file by its name or with a NUL byte.
    Reviewer {
        /// Whether passwords and private keys are masked.
        is_masked: bool,
    },
    /// Gets nothing that may be confidential: no passwords and private keys, no file that is named like a secret, and
    /// no file with a NUL byte.
    Reader,
}

/// What a new version of a secret changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretChange {
    /// The versions decrypt to different content.
    Plaintext,
    /// The versions decrypt to the same content.
    OnlyEncryption,
}

/// Builds a [`Diff`] file by file.
pub struct DiffBuilder {
    audience: Audience,
    diff: Diff,
    /// The size of `diff` as text.
    size: usize,
    /// The total size of the files compared so far.
    read: usize,
    omitted_files: usize,
    omitted_notes: usize,
    /// The number of secrets whose plaintext stays the same.
    reencrypted: usize,
}

impl Diff {
    /// The diff of these entries for a [reader](Audience::Reader), with `prefix` in front of each path.
    pub fn of_entries(
        repository: &Repository,
        prefix: &str,
        entries: &[PatchEntry],
    ) -> Result<Self, Error> {
        let mut builder = DiffBuilder::new(Audience::Reader);
        for entry in entries {
            builder.add(repository, prefix, entry, None)?;
        }
        Ok(builder.finish())
    }

    /// The diff between two sets of files, for a [reader](Audience::Reader).
    pub fn of_files(
        repository: &Repository,
        prefix: &str,
        before: &TreeFiles,
        after: &TreeFiles,
    ) -> Result<Self, Error> {
        let version = |file: &FileVersion| (file.id.into(), file.mode);
        let mut entries = Vec::new();
        for path in BTreeSet::from_iter(before.keys().chain(after.keys())) {
            let old = before.get(path).map(version);
            let new = after.get(path).map(version);
            if old != new {
                entries.push(PatchEntry { path: path.clone(), old, new });
            }
        }
        Self::of_entries(repository, prefix, &entries)
    }

    /// The diff between two versions of a file that are in no repository, for a [reader](Audience::Reader).
    pub fn of_texts(path: &str, old: &str, new: &str) -> Result<Self, Error> {
        let mut builder = DiffBuilder::new(Audience::Reader);
        let mut file = FileDiff { path: escape_path(path.as_bytes()), ..FileDiff::default() };
        builder.add_content(&mut file, [old.as_bytes(), new.as_bytes()])?;
        builder.diff.files.push(file);
        Ok(builder.finish())
    }
}

impl FileDiff {
    /// Adds a line that libgit2 has printed, with `content` in place of its own.
    fn push(&mut self, line: &git2::DiffLine<'_>, content: &[u8]) {
        match (line.origin(), self.hunks.last_mut()) {
            ('H', _) => self.hunks.push(Hunk { header: content.to_vec(), lines: Vec::new() }),
            ('+' | '-' | ' ', Some(hunk)) => hunk.lines.push(DiffLine {
                old_number: line.old_lineno(),
                new_number: line.new_lineno(),
                content: content.to_vec(),
            }),
            _ => {}
        }
    }
}

impl DiffBuilder {
    /// Starts an empty diff.
    pub fn new(audience: Audience) -> Self {
        Self {
            audience,
            diff: Diff::default(),
            size: 0,
            read: 0,
            omitted_files: 0,
            omitted_notes: 0,
            reencrypted: 0,
        }
    }

    /// Adds a file, with `prefix` in front of its path. `secret` is the result of comparing its plaintexts, if it is a
    /// secret and they were compared.
    pub fn add(
        &mut self,
        repository: &Repository,
        prefix: &str,
        entry: &PatchEntry,
        secret: Option<SecretChange>,
    ) -> Result<(), Error> {
        let old_mode = entry.old.map(|(_, mode)| mode);
        let new_mode = entry.new.map(|(_, mode)| mode);
        if secret == Some(SecretChange::OnlyEncryption) {
            // These are only counted, because a real change must stand out among thousands of them.
            self.reencrypted += 1;
            self.diff.hides_content = true;
            if old_mode == new_mode {
                return Ok(());
            }
        }
        let mut file = FileDiff {
            path: format!("{prefix}{}", escape_path(&entry.path)),
            is_added: entry.old.is_none(),
            is_deleted: entry.new.is_none(),
            ..FileDiff::default()
        };
        if self.diff.is_truncated || self.size > MAX_PATCH || self.read > MAX_READ {
            self.diff.is_truncated = true;
            self.omitted_files += 1;
            self.note_hidden(
                &mut file,
                PatchNoteCode::Truncated,
                "is not shown, because the diff is too long",
            );
            return Ok(());
        }

        self.add_modes(&mut file, old_mode, new_mode);
        if file.path.as_bytes()[prefix.len()..] != *entry.path {
            self.note(
                &mut file,
                PatchNoteCode::Name,
                "has control or invisible characters in its name",
            );
        }
        match secret {
            Some(SecretChange::OnlyEncryption) => {}
            Some(SecretChange::Plaintext) => {
                let text = "is an encrypted secret whose plaintext has changed; it is not shown";
                self.add_placeholder(&mut file, PatchNoteCode::SecretChanged, text);
            }
            None => self.add_blobs(&mut file, repository, entry)?,
        }
        self.diff.files.push(file);
        Ok(())
    }

    /// Adds the notes about several files.
    pub fn finish(mut self) -> Diff {
        let mut add = |code, count: usize, message: String| {
            if count > 0 {
                self.diff.notes.push(PatchNote { code, path: None, message });
            }
        };
        let count = self.reencrypted;
        let text = format!("secrets that are only re-encrypted, with the same plaintext: {count}");
        add(PatchNoteCode::SecretReencrypted, count, text);
        let count = self.omitted_files;
        add(
            PatchNoteCode::Truncated,
            count,
            format!("the diff is incomplete (files not shown: {count})"),
        );
        let count = self.omitted_notes;
        add(
            PatchNoteCode::More,
            count,
            format!("this list is incomplete (warnings not shown: {count})"),
        );
        self.diff
    }

    fn add_modes(&mut self, file: &mut FileDiff, old: Option<u32>, new: Option<u32>) {
        let modes = match (old, new) {
            (None, Some(new)) => format!("new file mode {new:o}\n"),
            (Some(old), None) => format!("deleted file mode {old:o}\n"),
            (Some(old), Some(new)) if old != new => format!("old mode {old:o}\nnew mode {new:o}\n"),
            _ => String::new(),
        };
        let header = format!("diff --git a/{0} b/{0}\n{modes}", file.path);
        self.add_header(file, &header);
        match (old, new) {
            (_, Some(LINK)) => {
                self.note(
                    file,
                    PatchNoteCode::Symlink,
                    "is a symbolic link; the diff shows only its target",
                );
            }
            (Some(old), Some(new)) if old != new => {
                self.note(
                    file,
                    PatchNoteCode::Mode,
                    &format!("changes its mode from {old:o} to {new:o}"),
                );
            }
            (None, Some(new)) if new != FILE => {
                self.note(file, PatchNoteCode::Mode, "is executable")
            }
            _ => {}
        }
        if file.path.rsplit('/').next() == Some(".gitattributes") {
            self.note(
                file,
                PatchNoteCode::Attributes,
                "can hide changes from `git diff`, but not from this diff",
            );
        }
    }

    fn add_blobs(
        &mut self,
        file: &mut FileDiff,
        repository: &Repository,
        entry: &PatchEntry,
    ) -> Result<(), Error> {
        let old_id = entry.old.map(|(blob, _)| Oid::from(blob));
        let new_id = entry.new.map(|(blob, _)| Oid::from(blob));
        if old_id == new_id {
            return Ok(());
        }

        // The sizes come from the headers, so that a file that is too large is never loaded.
        let odb = repository.odb()?;
        let old_size = blob_size(&odb, old_id)?;
        let new_size = blob_size(&odb, new_id)?;
        let limit = if self.audience == Audience::Reader { MAX_TEXT } else { MAX_PATCH };
        if old_size > limit || new_size > limit {
            self.add_too_large(file, [old_size, new_size]);
            return Ok(());
        }
        self.read += old_size + new_size;

        let old_blob = old_id.map(|id| repository.find_blob(id)).transpose()?;
        let new_blob = new_id.map(|id| repository.find_blob(id)).transpose()?;
        let old = old_blob.as_ref().map(Blob::content).unwrap_or_default();
        let new = new_blob.as_ref().map(Blob::content).unwrap_or_default();
        self.add_content(file, [old, new])
    }

    /// Hides each version by itself, because an opaque one must not hide the other.
    fn add_content(&mut self, file: &mut FileDiff, mut versions: [&[u8]; 2]) -> Result<(), Error> {
        let sizes = versions.map(<[u8]>::len);
        let is_reader = self.audience == Audience::Reader;
        if !versions.into_iter().all(is_comparable) {
            self.add_too_large(file, sizes);
            return Ok(());
        }

        let has_secret_name = secret_path::decrypted(file.path.as_bytes()).is_some();
        let is_secret = |version: &[u8]| {
            let is_encrypted = AGE_HEADERS.iter().any(|header| version.starts_with(header));
            has_secret_name && !version.is_empty() && (is_encrypted || is_reader)
        };
        if versions.into_iter().any(is_secret) {
            let text = if versions.into_iter().all(is_secret) {
                "is an encrypted secret whose plaintext may have changed; it is not shown"
            } else {
                "is an encrypted secret; its content is not shown"
            };
            self.add_placeholder(file, PatchNoteCode::Secret, text);
            versions = versions.map(|version| if is_secret(version) { &[] } else { version });
        }

        let is_binary =
            |version: &[u8]| is_unreadable(version) || is_reader && version.contains(&0);
        if versions.into_iter().any(is_binary) {
            let text = format!("is a binary file; its content is not shown ({})", describe(sizes));
            self.add_placeholder(file, PatchNoteCode::Binary, &text);
            versions = versions.map(|version| if is_binary(version) { &[] } else { version });
        }

        self.note_escapes(file, versions);
        self.add_hunks(file, versions)
    }

    fn note_escapes(&mut self, file: &mut FileDiff, versions: [&[u8]; 2]) {
        // The whole files count, because a NUL byte, for example, can change the meaning of everything after it.
        if versions.iter().any(|version| version.contains(&0)) {
            self.note_hidden(file, PatchNoteCode::Nul, "contains NUL bytes, shown as <U+0000>");
        }
        if versions.iter().any(|version| str::from_utf8(version).is_err()) {
            self.note_hidden(
                file,
                PatchNoteCode::Encoding,
                "contains invalid UTF-8, shown as <0xNN>",
            );
        }
        let mut chunks = versions.iter().flat_map(|version| version.utf8_chunks());
        if chunks.any(|chunk| chunk.valid().contains(|c| c != '\0' && is_invisible(c))) {
            let text = "contains control, bidirectional or invisible characters, shown as <U+NNNN>";
            self.note_hidden(file, PatchNoteCode::Control, text);
        }
    }

    /// Compares the real lines, so that a changed password is visible. They are then looked up in the masked files,
    /// because a hunk may hold only the middle of a key.
    fn add_hunks(&mut self, file: &mut FileDiff, [old, new]: [&[u8]; 2]) -> Result<(), Error> {
        let shown = match self.audience {
            Audience::Reviewer { is_masked: false } => [old.into(), new.into()],
            _ => mask_change(old, new),
        };
        let [old_lines, new_lines] = shown.each_ref().map(|text| Vec::from_iter(lines_of(text)));
        let mut has_masked_line = false;
        let mut options = DiffOptions::new();
        let mut patch = Patch::from_buffers(old, None, new, None, Some(options.force_text(true)))?;
        patch.print(&mut |_, hunk, line| {
            let Some(hunk) = hunk.filter(|_| !self.diff.is_truncated) else { return true };
            let header;
            let content = match (line.origin(), line.old_lineno(), line.new_lineno()) {
                ('H', ..) => {
                    // libgit2's header quotes an earlier line of the file, which may need masking.
                    let old = format!("{},{}", hunk.old_start(), hunk.old_lines());
                    header = format!("@@ -{old} +{},{} @@\n", hunk.new_start(), hunk.new_lines());
                    Some(header.as_bytes())
                }
                ('+' | ' ', _, Some(number)) => new_lines.get(number as usize - 1).copied(),
                ('-', Some(number), _) => old_lines.get(number as usize - 1).copied(),
                _ => return true,
            };
            let content = content.unwrap_or(MASK.as_bytes());
            has_masked_line |= line.origin() != 'H' && content != line.content();
            self.size += escape(content).len() + 1;
            self.diff.is_truncated = self.size > MAX_PATCH;
            if !self.diff.is_truncated {
                file.push(&line, content);
            }
            true
        })?;

        if has_masked_line {
            self.note_hidden(
                file,
                PatchNoteCode::Masked,
                "has masked values, which may have changed",
            );
        }
        if self.diff.is_truncated {
            let text = "is shown only in part, because the diff is too long";
            self.note_hidden(file, PatchNoteCode::Truncated, text);
        }
        if !file.hunks.is_empty() {
            let name = |side, is_missing| {
                if is_missing { "/dev/null".to_owned() } else { format!("{side}/{}", file.path) }
            };
            let names =
                format!("--- {}\n+++ {}\n", name("a", file.is_added), name("b", file.is_deleted));
            self.add_header(file, &names);
        }
        Ok(())
    }

    fn add_header(&mut self, file: &mut FileDiff, lines: &str) {
        self.size += lines.len();
        file.header.extend_from_slice(lines.as_bytes());
    }

    fn add_too_large(&mut self, file: &mut FileDiff, sizes: [usize; 2]) {
        let text = format!("is too large to show ({})", describe(sizes));
        self.add_placeholder(file, PatchNoteCode::TooLarge, &text);
    }

    /// Notes content that is left out, and marks its place in the text.
    fn add_placeholder(&mut self, file: &mut FileDiff, code: PatchNoteCode, predicate: &str) {
        let line = format!("File {} {predicate}\n", file.path);
        self.add_header(file, &line);
        self.note_hidden(file, code, predicate);
    }

    fn note_hidden(&mut self, file: &mut FileDiff, code: PatchNoteCode, predicate: &str) {
        self.diff.hides_content = true;
        self.note(file, code, predicate);
    }

    fn note(&mut self, file: &mut FileDiff, code: PatchNoteCode, predicate: &str) {
        let message = format!("{} {predicate}", file.path);
        file.notes.push(message.clone());
        if self.diff.notes.len() < MAX_NOTES {
            self.diff.notes.push(PatchNote { code, path: Some(file.path.clone()), message });
        } else {
            self.omitted_notes += 1;
        }
    }
}

fn blob_size(odb: &Odb<'_>, id: Option<Oid>) -> Result<usize, Error> {
    let Some(id) = id else { return Ok(0) };
    let (size, _) = odb.header(id)?;
    Ok(size)
}

fn escape_path(path: &[u8]) -> String {
    escape(path).replace('\t', "<U+0009>").replace('\n', "<U+000A>")
}

fn describe([before, after]: [usize; 2]) -> String {
    format!("{before} bytes before, {after} after")
}

/// Whether a file would be unreadable even with escapes. Unlike git, this tolerates some NUL bytes, because a single one
/// must not be enough to hide a text file.
fn is_unreadable(file: &[u8]) -> bool {
    let is_control = |byte: &&u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    let invalid: usize = file.utf8_chunks().map(|chunk| chunk.invalid().len()).sum();
    invalid + file.iter().filter(is_control).count() > 64.max(file.len() / 4)
}
