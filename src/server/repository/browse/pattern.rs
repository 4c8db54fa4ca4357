//! What a search looks for.

use regex_automata::meta::Regex;
use regex_automata::nfa::thompson::WhichCaptures;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, Look};

/// Maximum length of a pattern, in bytes.
const MAX_LENGTH: usize = 1000;
/// Maximum size of a compiled pattern, in bytes. It bounds the work for each byte of a line.
const MAX_SIZE: usize = 128 << 10;
/// Maximum nesting of a pattern, which is compiled recursively.
const MAX_DEPTH: u32 = 32;

/// How to interpret a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PatternOptions {
    /// The pattern is plain text, not a regular expression.
    pub is_fixed: bool,
    /// A match must not be next to a letter, a digit or an underscore.
    pub is_word: bool,
}

/// Why a pattern cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant")]
pub enum SearchPatternError {
    #[error("the search pattern is empty")]
    Empty,
    #[error("the search pattern is too long or too complex")]
    TooLarge,
    #[error("invalid regular expression: {0}")]
    Syntax(String),
}

/// A compiled pattern. It ignores case, as the mail server does for options and domains.
#[derive(Debug)]
pub struct SearchPattern(Regex);

impl SearchPattern {
    /// Compiles an untrusted pattern.
    ///
    /// # Errors
    /// If it is empty, invalid or too large.
    pub fn new(text: &str, options: PatternOptions) -> Result<Self, SearchPatternError> {
        if text.is_empty() {
            return Err(SearchPatternError::Empty);
        }
        if text.len() > MAX_LENGTH {
            return Err(SearchPatternError::TooLarge);
        }
        let source = if options.is_fixed { regex_syntax::escape(text) } else { text.to_owned() };
        let mut parsed = parse(&source)?;
        if options.is_word {
            let start = Hir::look(Look::WordStartHalfAscii);
            let end = Hir::look(Look::WordEndHalfAscii);
            parsed = Hir::concat(vec![start, parsed, end]);
        }
        let config =
            Regex::config().nfa_size_limit(Some(MAX_SIZE)).which_captures(WhichCaptures::Implicit);
        let compiled = Regex::builder().configure(config).build_from_hir(&parsed);
        compiled.map(Self).map_err(|_| SearchPatternError::TooLarge)
    }

    /// The byte offset of the first match.
    pub(super) fn find(&self, line: &str) -> Option<usize> {
        self.0.find(line).map(|found| found.start())
    }
}

fn parse(source: &str) -> Result<Hir, SearchPatternError> {
    let mut parser = ParserBuilder::new()
        .case_insensitive(true)
        // With Unicode, a few classes such as `\w` would exceed the size limit.
        .unicode(!source.is_ascii())
        .utf8(false)
        .nest_limit(MAX_DEPTH)
        .build();
    parser.parse(source).map_err(|error| {
        SearchPatternError::Syntax(match error {
            regex_syntax::Error::Parse(error) => error.kind().to_string(),
            regex_syntax::Error::Translate(error) => error.kind().to_string(),
            _ => "unsupported syntax".to_owned(),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const REGEX: PatternOptions = PatternOptions { is_fixed: false, is_word: false };
    const FIXED: PatternOptions = PatternOptions { is_fixed: true, is_word: false };
    const WORD: PatternOptions = PatternOptions { is_fixed: false, is_word: true };

    #[test]
    fn search_pattern_matches_like_grep_ignoring_case() {
        for (pattern, options, line, expected) in [
            ("max_retries", REGEX, "  Max_Retries = 8", Some(2)),
            (r"^\w+ = (7|8)$", REGEX, "Max_Retries = 8", Some(0)),
            ("MÜNCHEN", FIXED, "münchen.example", Some(0)),
            ("a.c", FIXED, "abc a.c", Some(4)),
            ("192.0.2.1|none", WORD, "192.0.2.10", None),
            ("192.0.2.1", WORD, "192.0.2.10 192.0.2.1", Some(11)),
        ] {
            let compiled = SearchPattern::new(pattern, options).unwrap();
            assert_eq!(compiled.find(line), expected, "{pattern}");
        }
    }

    #[test]
    fn hostile_search_pattern_is_rejected() {
        let nested = format!("{}a{}", "(".repeat(200), ")".repeat(200));
        for pattern in ["", "(", "(a{1000}){1000}", &nested, &"a".repeat(MAX_LENGTH + 1)] {
            assert!(SearchPattern::new(pattern, REGEX).is_err(), "{pattern}");
        }
        assert!(SearchPattern::new(&"a".repeat(MAX_LENGTH), FIXED).is_ok());
    }
}
