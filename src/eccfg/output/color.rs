//! Terminal colors, matching git's.

use std::io::IsTerminal;
use std::os::fd::AsFd;

use ecconfigd_base::message::use_color;
use ecconfigd_validation::TextStyle;
use terminal_size::terminal_size_of;

/// The role of a piece of text, which determines its color.
#[derive(Clone, Copy, Debug)]
pub enum Highlight {
    /// The heading of a revision.
    Revision,
    FileHeader,
    HunkHeader,
    Removed,
    Added,
}

/// Whether output is colored.
#[derive(Clone, Copy, Debug)]
pub struct Colors {
    pub(super) is_enabled: bool,
}

impl Colors {
    /// For text that is not printed to this terminal.
    pub const NONE: Self = Self { is_enabled: false };

    pub fn on(stream: &impl IsTerminal) -> Self {
        Self { is_enabled: use_color(stream) }
    }

    /// The color and width settings for diagnostics on this stream.
    pub fn text_style(stream: &(impl IsTerminal + AsFd)) -> TextStyle {
        let width = terminal_size_of(stream).map(|(width, _)| usize::from(width.0));
        let TextStyle { width: default, .. } = TextStyle::default();
        TextStyle { use_color: Self::on(stream).is_enabled, width: width.unwrap_or(default) }
    }

    /// Appends `text` to `painted`. Each line is colored separately, because pagers reset the color at a line break.
    pub fn paint(self, highlight: Highlight, text: &[u8], painted: &mut Vec<u8>) {
        if !self.is_enabled {
            return painted.extend_from_slice(text);
        }
        let color: &[u8] = match highlight {
            Highlight::Revision => b"\x1b[33m",
            Highlight::FileHeader => b"\x1b[1m",
            Highlight::HunkHeader => b"\x1b[36m",
            Highlight::Removed => b"\x1b[31m",
            Highlight::Added => b"\x1b[32m",
        };
        for line in text.split_inclusive(|&byte| byte == b'\n') {
            let (line, end) = line.split_at(line.len() - usize::from(line.ends_with(b"\n")));
            painted.extend([color, line, b"\x1b[m", end].concat());
        }
    }
}
