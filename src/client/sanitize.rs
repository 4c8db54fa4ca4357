//! Makes texts from servers safe to print on a terminal.

use ecconfigd_base::print::printable_char;

use crate::limits::MAX_MESSAGE_CHARS;

/// The text on one line, without control characters, which could move the cursor, and without
/// characters that reverse the direction of the text. Longer texts than `MAX_MESSAGE_CHARS` are
/// cut.
pub fn sanitize(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let words: Vec<&str> = text.split(is_space).filter(|word| !word.is_empty()).collect();
    let line = words.join(" ");
    let mut sanitized: String =
        line.chars().filter(|&c| !is_invisible_control(c)).take(MAX_MESSAGE_CHARS).collect();
    if sanitized.len() < line.len() && line.chars().count() > MAX_MESSAGE_CHARS {
        sanitized.push('…');
    }
    sanitized
}

/// A line of a longer text, with its blanks: they put a caret below its place.
pub(crate) fn sanitize_line(line: &str) -> String {
    let visible = line.chars().filter(|&c| !is_invisible_control(c));
    visible.map(printable_char).take(MAX_MESSAGE_CHARS).collect()
}

fn is_space(c: char) -> bool {
    c.is_whitespace() || c.is_control()
}

/// Whether this is an invisible character that changes how others are shown, such as Unicode's
/// bidirectional controls.
fn is_invisible_control(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_a_terminal_would_obey_is_left() {
        assert_eq!(sanitize(b"fetch\x1b[2J first\r\n\x07now\n"), "fetch [2J first now");
        assert_eq!(sanitize("a\u{202e}b\u{9b}c".as_bytes()), "ab c");
        assert_eq!(sanitize(&[b'a', 0xff]), "a\u{fffd}");
        assert_eq!(sanitize_line("  |  ^\x1b[1m\u{202e}"), "  |  ^\u{fffd}[1m");
        assert_eq!(sanitize(&[b'x'; 9999]).chars().count(), MAX_MESSAGE_CHARS + 1);
    }
}
