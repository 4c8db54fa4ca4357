//! Terminal colors for reports.

use std::io::{self, Write};

use codespan_reporting::diagnostic::{LabelStyle, Severity};
use codespan_reporting::term::WriteStyle;

const BOLD: &[u8] = b"\x1b[1m";
const BLUE: &[u8] = b"\x1b[34m";
const RESET: &[u8] = b"\x1b[m";

/// Writes colors as ANSI escape sequences.
pub(super) struct Ansi<'t>(pub(super) &'t mut Vec<u8>);

fn color(severity: Severity) -> &'static [u8] {
    match severity {
        Severity::Bug | Severity::Error => b"\x1b[1;31m",
        Severity::Warning => b"\x1b[1;33m",
        Severity::Note | Severity::Help => b"\x1b[1;32m",
    }
}

impl Write for Ansi<'_> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.write(text)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl WriteStyle for Ansi<'_> {
    fn set_header(&mut self, severity: Severity) -> io::Result<()> {
        self.write_all(color(severity))
    }

    fn set_header_message(&mut self) -> io::Result<()> {
        self.write_all(BOLD)
    }

    fn set_line_number(&mut self) -> io::Result<()> {
        self.write_all(BLUE)
    }

    fn set_note_bullet(&mut self) -> io::Result<()> {
        self.write_all(BLUE)
    }

    fn set_source_border(&mut self) -> io::Result<()> {
        self.write_all(BLUE)
    }

    fn set_label(&mut self, severity: Severity, style: LabelStyle) -> io::Result<()> {
        self.write_all(match style {
            LabelStyle::Primary => color(severity),
            LabelStyle::Secondary => BLUE,
        })
    }

    fn reset(&mut self) -> io::Result<()> {
        self.write_all(RESET)
    }
}
