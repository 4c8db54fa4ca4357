//! Characters that look like others.

use super::Lexer;
use crate::config::diagnostic::Code;
use crate::config::token::{Kind, TYPOGRAPHIC};

impl Lexer<'_> {
    pub(super) fn typographic(&mut self) {
        let mut chars = self.rest().char_indices().skip(1);
        let closing = chars.find(|&(_, c)| matches!(c, '"' | '\n') || TYPOGRAPHIC.contains(&c));
        let Some((end, quote)) = closing.filter(|&(_, c)| c != '\n') else { return self.word() };
        let length = end + quote.len_utf8();
        self.report_typographic(length);
        self.push(Kind::Quoted, length);
    }

    pub(super) fn report_typographic(&mut self, length: usize) {
        let text: String = self.rest()[..length].replace(TYPOGRAPHIC, "");
        let message = "this quotation mark is one of typesetting, which means nothing here";
        self.report(length, Code::TypographicQuote, message, format!("write \"{text}\""));
    }

    pub(super) fn invisible(&mut self) {
        let rest = self.rest();
        let visible = rest.trim_start_matches(is_invisible);
        let length = rest.len() - visible.len();
        // Some have no width: a caret below them would not be seen.
        let beside = visible.chars().next().filter(|c| !c.is_ascii_whitespace());
        let shown = length + beside.map_or(0, char::len_utf8);
        if self.at == 0 && rest.starts_with('\u{feff}') {
            let message =
                "the file begins with a byte order mark, which becomes part of the first name";
            self.report(shown, Code::ByteOrderMark, message, "save it as UTF-8 without one");
        } else if self.invisible_in.replace(self.line) != Some(self.line) {
            let code = rest.chars().next().map_or(0, u32::from);
            let message =
                format!("an invisible character that is no blank stands here (U+{code:04X})");
            self.report(shown, Code::InvisibleCharacter, &message, "put an ordinary blank there");
        }
        self.push(Kind::Blank, length);
    }
}

/// Whether nobody sees this character in an editor, and the mail server takes it for a part of a word.
pub(super) fn is_invisible(c: char) -> bool {
    match c {
        '\0'..='\u{1f}' | '\u{7f}' => !c.is_ascii_whitespace(),
        _ if c.is_ascii() => false,
        '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2064}' | '\u{feff}' | '\u{ad}' => true,
        _ => c.is_whitespace() || c.is_control(),
    }
}
