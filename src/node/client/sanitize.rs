//! Makes text from a server safe to print on a terminal.

use ecconfigd_base::message::shorten;
use ecconfigd_base::print::printable_char;

use crate::limits::MAX_MESSAGE_CHARS;

/// Collapses text to one line and removes control characters, which could move the cursor or reverse the text
/// direction. Text longer than `MAX_MESSAGE_CHARS` is shortened.
pub fn sanitize(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let words: Vec<&str> = text.split(is_space).filter(|word| !word.is_empty()).collect();
    let line: String = words.join(" ").chars().filter(|&c| !is_invisible_control(c)).collect();
    shorten(&line, MAX_MESSAGE_CHARS)
}

/// Sanitizes one line of a longer text. Spaces are preserved because they align the carets in diagnostics.
pub(crate) fn sanitize_line(line: &str) -> String {
    let visible = line.chars().filter(|&c| !is_invisible_control(c));
    shorten(&visible.map(printable_char).collect::<String>(), MAX_MESSAGE_CHARS)
}

fn is_space(c: char) -> bool {
    c.is_whitespace() || c.is_control()
}

/// Whether this invisible character affects how others are displayed, like Unicode's bidirectional controls.
fn is_invisible_control(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_control_characters_and_limits_length() {
        assert_eq!(sanitize(b"fetch\x1b[2J first\r\n\x07now\n"), "fetch [2J first now");
        assert_eq!(sanitize("a\u{202e}b\u{9b}c".as_bytes()), "ab c");
        assert_eq!(sanitize(&[b'a', 0xff]), "a\u{fffd}");
        assert_eq!(sanitize_line("  |  ^\x1b[1m\u{202e}"), "  |  ^\u{fffd}[1m");
        assert_eq!(sanitize(&[b'x'; 9999]).chars().count(), MAX_MESSAGE_CHARS);
    }
}
