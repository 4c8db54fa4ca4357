//! The kinds of warnings to the reviewers of a change.

use strum::{EnumString, IntoStaticStr};

/// The kind of a note about a diff, or about the proposal that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum PatchNoteCode {
    /// A `.gitattributes` file has changed.
    Attributes,
    /// A binary file is not shown.
    Binary,
    /// Another waiting change conflicts with this one.
    Blocks,
    /// Control or invisible characters are escaped.
    Control,
    /// Invalid UTF-8 is escaped.
    Encoding,
    /// Keys or passwords are masked.
    Masked,
    /// A file's mode has changed, or a new file is executable.
    Mode,
    /// Further notes are omitted.
    More,
    /// A file's name has control or invisible characters.
    Name,
    /// NUL bytes are escaped.
    Nul,
    /// The change or the approval has rollout options.
    Options,
    /// The change has a time.
    Scheduled,
    /// A secret is not shown.
    Secret,
    /// A secret's plaintext has changed.
    SecretChanged,
    /// Only the encryption of some secrets has changed.
    SecretReencrypted,
    /// A file is a symbolic link.
    Symlink,
    /// A file is too large to show.
    TooLarge,
    /// The diff ends early.
    Truncated,
    /// A program submitted the change, so it needs an extra approval.
    UnknownAuthor,
}

impl PatchNoteCode {
    /// The code as the API spells it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a change with this note can be approved in the console, which offers no other view of the files.
    pub fn allows_console_approval(self) -> bool {
        match self {
            // The reviewer would approve content without having seen it.
            Self::Binary | Self::Masked | Self::More | Self::TooLarge | Self::Truncated => false,
            Self::Blocks | Self::UnknownAuthor => false,
            // No diff shows a secret, so another tool would not help.
            Self::Secret | Self::SecretChanged | Self::SecretReencrypted => true,
            Self::Attributes
            | Self::Control
            | Self::Encoding
            | Self::Mode
            | Self::Name
            | Self::Nul
            | Self::Options
            | Self::Scheduled
            | Self::Symlink => true,
        }
    }
}
