//! The markers of git and Subversion around places that two people have changed.

use super::{Lexer, line_length};
use crate::config::diagnostic::Code;
use crate::config::token::Kind;

impl Lexer<'_> {
    /// Whether this line is `<<<<<<< mine` or one like it.
    pub(super) fn is_conflict_marker(&self, first: char) -> bool {
        const LENGTH: usize = 7;
        let is_at_start = self.at == 0 || self.text.as_bytes()[self.at - 1] == b'\n';
        if !is_at_start {
            return false;
        }
        let line = &self.rest()[..line_length(self.rest())];
        let label = line.trim_start_matches(first);
        let has_label = label.starts_with(' ') && first != '=' || label.trim_ascii().is_empty();
        line.len() - label.len() == LENGTH && has_label
    }

    pub(super) fn conflict_marker(&mut self, first: char) {
        let length = line_length(self.rest());
        if !self.is_in_conflict {
            let message = "git's or Subversion's marker of a conflict is still in the file";
            let help = "keep one of the two versions below it, and delete the lines of markers";
            self.report(length, Code::ConflictMarker, message, help);
        }
        self.is_in_conflict = first != '>';
        self.push(Kind::Blank, length);
    }
}
