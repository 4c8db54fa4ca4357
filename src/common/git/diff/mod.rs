//! The line diff behind every view: files, hunks, lines, and notes on what is hidden. `builder` computes and masks it.

#[cfg(feature = "libgit2")]
mod builder;
mod note_code;
#[cfg(all(test, feature = "libgit2"))]
mod tests;

use ecconfigd_base::print::printable_char;

#[cfg(feature = "libgit2")]
pub use self::builder::{Audience, DiffBuilder, SecretChange};
pub use self::note_code::PatchNoteCode;
use crate::protocol::Id;

/// The change to one file. The order is that of the paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PatchEntry {
    /// The path in the repository.
    pub path: Vec<u8>,
    /// The blob and mode before the change; `None` if the file is added.
    pub old: Option<(Id, u32)>,
    /// The blob and mode after the change; `None` if the file is deleted.
    pub new: Option<(Id, u32)>,
}

/// The differences between two sets of files.
#[derive(Debug, Default)]
pub struct Diff {
    /// The files that fit within the limits.
    pub files: Vec<FileDiff>,
    /// Everything that a reader could misjudge, up to a limit.
    pub notes: Vec<PatchNote>,
    /// Whether any changed content is omitted, masked or escaped.
    pub hides_content: bool,
    /// Whether the diff ends early, because it is too long.
    pub is_truncated: bool,
}

/// Something that a diff does not show as it is, or that is easy to overlook in it.
#[derive(Debug)]
pub struct PatchNote {
    /// The kind of note, for programs. docs/json.md lists the codes.
    pub code: PatchNoteCode,
    /// `None` if the note is about several files.
    pub path: Option<String>,
    /// The complete note, for people.
    pub message: String,
}

/// The differences in one file.
#[derive(Debug, Default)]
pub struct FileDiff {
    /// Escaped, with the directory that its repository has in a working copy.
    pub path: String,
    /// Whether only the new side has the file.
    pub is_added: bool,
    /// Whether only the old side has the file.
    pub is_deleted: bool,
    /// The lines of a unified diff before the first hunk.
    pub header: Vec<u8>,
    /// The messages of all notes about this file.
    pub notes: Vec<String>,
    /// Empty if no line has changed, or the content is hidden.
    pub hunks: Vec<Hunk>,
}

/// Changed lines with their context.
#[derive(Debug)]
pub struct Hunk {
    /// The line that starts with `@@`.
    pub header: Vec<u8>,
    /// Removed lines precede the added ones that replace them.
    pub lines: Vec<DiffLine>,
}

/// A line of one version of a file, or of both.
#[derive(Debug)]
pub struct DiffLine {
    /// `None` if the line is added.
    pub old_number: Option<u32>,
    /// `None` if the line is removed.
    pub new_number: Option<u32>,
    /// Masked but not escaped, with its line feed if it has one.
    pub content: Vec<u8>,
}

/// What a piece of a unified diff is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatchPart {
    /// See [`FileDiff::header`].
    FileHeader,
    /// See [`Hunk::header`].
    HunkHeader,
    /// A line that starts with `-`.
    Removed,
    /// A line that starts with `+`.
    Added,
    /// An unchanged line, or a remark.
    Context,
}

impl Diff {
    /// Passes the pieces of the unified diff to `write`, without escapes.
    pub fn print(&self, mut write: impl FnMut(PatchPart, &[u8])) {
        for file in &self.files {
            write(PatchPart::FileHeader, &file.header);
            for hunk in &file.hunks {
                write(PatchPart::HunkHeader, &hunk.header);
                for line in &hunk.lines {
                    let (part, sign) = match (line.old_number, line.new_number) {
                        (None, _) => (PatchPart::Added, b"+"),
                        (_, None) => (PatchPart::Removed, b"-"),
                        _ => (PatchPart::Context, b" "),
                    };
                    write(part, &[sign, &line.content[..]].concat());
                    if !line.has_line_feed() {
                        write(PatchPart::Context, b"\n\\ No newline at end of file\n");
                    }
                }
            }
        }
        if self.is_truncated {
            write(
                PatchPart::Context,
                b"The rest of this diff is not shown, because it is too long\n",
            );
        }
    }

    /// The unified diff without escapes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.print(|_, piece| bytes.extend_from_slice(piece));
        bytes
    }

    /// The unified diff, which contains no control characters other than tabs and line feeds.
    pub fn text(&self) -> String {
        escape(&self.to_bytes())
    }
}

impl DiffLine {
    /// False only for the last line of a file.
    pub fn has_line_feed(&self) -> bool {
        self.content.ends_with(b"\n")
    }

    /// The escaped content, without its line feed.
    pub fn text(&self) -> String {
        escape(self.content.strip_suffix(b"\n").unwrap_or(&self.content))
    }
}

/// Spells out everything that a terminal or browser would interpret or not display.
fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            if is_invisible(c) {
                text += &format!("<U+{:04X}>", u32::from(c));
            } else {
                text.push(c);
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("<0x{byte:02X}>")));
    }
    text
}

/// Whether this is a control character other than a tab or a line feed, a space other than U+0020, or one of Unicode's
/// `Default_Ignorable_Code_Point`s.
fn is_invisible(c: char) -> bool {
    let is_ignorable = matches!(
        c,
        '\u{ad}' | '\u{34f}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}'
        | '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}'
        | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}'
        | '\u{e0000}'..='\u{e0fff}'
    );
    !matches!(c, ' ' | '\t' | '\n') && (is_ignorable || c.is_whitespace() || printable_char(c) != c)
}
