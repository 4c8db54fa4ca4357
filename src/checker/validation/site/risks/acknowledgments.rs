//! The comments that acknowledge a risk, such as `# eccfg: allow open-relay`.

use ecconfigd_momentum::config::{Code, Kind, Token};

/// The acknowledged risks of one file, sorted by the 1-based line that they apply to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acknowledgments(Box<[(u32, Code)]>);

impl Acknowledgments {
    /// A comment applies to its own line if it follows a statement, and otherwise to the next statement's line.
    pub(crate) fn new(tokens: &[Token], text: &str) -> Self {
        let mut found = Vec::new();
        let mut waiting = Vec::new();
        let mut last_line = None;
        for token in tokens {
            let line = token.line + 1;
            if token.kind != Kind::Blank {
                found.extend(waiting.drain(..).map(|code| (line, code)));
                last_line = Some(line);
            } else if last_line == Some(line) {
                found.extend(acknowledged_codes(token.text(text)).map(|code| (line, code)));
            } else {
                waiting.extend(acknowledged_codes(token.text(text)));
            }
        }
        found.sort_unstable();
        Self(found.into())
    }

    /// The heap memory in use, in bytes.
    pub(crate) fn size(&self) -> usize {
        size_of_val(&*self.0)
    }

    pub(super) fn covers(&self, line: u32, code: Code) -> bool {
        self.0.binary_search(&(line, code)).is_ok()
    }

    pub(super) fn count(&self, code: Code) -> usize {
        self.0.iter().filter(|(_, other)| *other == code).count()
    }
}

/// The codes that a comment lists. Any text after them is the reason.
pub(crate) fn acknowledged_codes(comment: &str) -> impl Iterator<Item = Code> {
    let directive = comment.trim_start_matches(['#', '/', '*', ' ', '\t']).strip_prefix("eccfg:");
    let list =
        directive.and_then(|rest| rest.trim_start().strip_prefix("allow")).unwrap_or_default();
    let words = list.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    words.filter(|word| !word.is_empty()).map_while(Code::risk_named)
}
