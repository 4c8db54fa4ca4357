//! Colours on a terminal: those that git has for the same things.

use std::env;
use std::io::IsTerminal;
use std::os::fd::AsFd;

use ecconfigd_validation::Look;
use terminal_size::terminal_size_of;

/// What a piece of text is.
#[derive(Clone, Copy, Debug)]
pub enum Ink {
    /// The line that begins a revision.
    Revision,
    /// What is said about a file before its lines.
    FileHeader,
    /// The place of the lines that follow.
    Place,
    /// A line that is there no more.
    Removed,
    /// A new line.
    Added,
}

/// Whether texts are coloured.
#[derive(Clone, Copy, Debug)]
pub struct Colours {
    is_on: bool,
}

impl Colours {
    /// For texts that are not shown here.
    pub const NONE: Self = Self { is_on: false };

    /// Colours are for terminals, unless `NO_COLOR` is set (<https://no-color.org>).
    pub fn on(stream: &impl IsTerminal) -> Self {
        let is_set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = env::var_os("TERM").is_some_and(|terminal| terminal == "dumb");
        Self { is_on: stream.is_terminal() && !is_set("NO_COLOR") && !is_dumb }
    }

    /// How diagnostics look on this stream.
    pub fn look(stream: &(impl IsTerminal + AsFd)) -> Look {
        let width = terminal_size_of(stream).map(|(width, _)| usize::from(width.0));
        let Look { width: default, .. } = Look::default();
        Look { is_coloured: Self::on(stream).is_on, width: width.unwrap_or(default) }
    }

    /// Adds a text to others, each line in its colour: pagers forget a colour at the end of the line.
    pub fn paint(self, ink: Ink, text: &[u8], painted: &mut Vec<u8>) {
        if !self.is_on {
            return painted.extend_from_slice(text);
        }
        let colour: &[u8] = match ink {
            Ink::Revision => b"\x1b[33m",
            Ink::FileHeader => b"\x1b[1m",
            Ink::Place => b"\x1b[36m",
            Ink::Removed => b"\x1b[31m",
            Ink::Added => b"\x1b[32m",
        };
        for line in text.split_inclusive(|&byte| byte == b'\n') {
            let (line, end) = line.split_at(line.len() - usize::from(line.ends_with(b"\n")));
            painted.extend([colour, line, b"\x1b[m", end].concat());
        }
    }
}
