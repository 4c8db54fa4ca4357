//! Checks the mail server's regular expressions, and matches those of `Domain` and `Host` stanzas.
//!
//! The mail server uses PCRE. A backtracking engine can take exponential time, so patterns are translated for one that
//! takes linear time. The few constructs that need backtracking are reported as unsupported.

use std::fmt;

use regex_automata::Input;
use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson::{self, pikevm::PikeVM};
use regex_automata::util::syntax;

use PatternError::{Invalid, Unsupported};

/// Maximum length of a pattern in bytes.
const MAX_LENGTH: usize = 8 * 1024;
/// Maximum size of a compiled pattern in bytes.
pub(super) const MAX_SIZE: usize = 512 * 1024;
/// The largest count that PCRE accepts in `{n,m}`.
const MAX_COUNT: u32 = 65_535;
/// Maximum product of all counts in a pattern that repeats a group, which bounds the time to compile it.
const MAX_EXPANSION: u32 = 100_000;
const UNCLOSED_GROUP: PatternError = Invalid("unclosed `(`", "add the `)`, or use `\\(`");
const UNCLOSED_CLASS: PatternError = Invalid("unclosed `[`", "add the `]`, or use `\\[`");
const UNOPENED_GROUP: PatternError = Invalid("unmatched `)`", "remove it, or use `\\)`");
const LAST_BACKSLASH: PatternError =
    Invalid("it ends with `\\`", "remove the backslash, or double it");
const NO_OPERAND: PatternError =
    Invalid("a quantifier has nothing to repeat", "use `.*` to match any text");
const COUNT_ORDER: PatternError =
    Invalid("the numbers in `{}` are out of order", "put the smaller one first");
const RANGE_ORDER: PatternError = Invalid(
    "a range in `[]` is out of order",
    "swap the ends of the range, or move a literal `-` to the end",
);

/// A compiled regular expression. It is not anchored and ignores case, as domain names do.
#[derive(Debug)]
pub struct DomainPattern {
    engine: PikeVM,
}

/// Why a regular expression cannot be evaluated. `Display` formats the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternError {
    /// PCRE rejects it. The second text says how to fix it.
    Invalid(&'static str, &'static str),
    /// PCRE may accept it.
    Unsupported(&'static str),
}

impl fmt::Display for PatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Invalid(reason, _) | Unsupported(reason)) = self;
        f.write_str(reason)
    }
}

impl std::error::Error for PatternError {}

impl DomainPattern {
    /// Checks the text between the slashes without compiling it.
    ///
    /// # Errors
    ///
    /// As for [`Self::new`], except that some unsupported patterns pass.
    pub fn check(text: &str) -> Result<(), PatternError> {
        translate(text).map(drop)
    }

    /// Compiles the text between the slashes.
    ///
    /// # Errors
    ///
    /// If the pattern is invalid, needs backtracking or is too large.
    pub fn new(text: &str) -> Result<Self, PatternError> {
        let syntax = syntax::Config::new().unicode(false).utf8(false).case_insensitive(true);
        let nfa = thompson::Config::new()
            .utf8(false)
            .which_captures(thompson::WhichCaptures::Implicit)
            .nfa_size_limit(Some(MAX_SIZE));
        let built = PikeVM::builder().syntax(syntax).thompson(nfa).build(&translate(text)?);
        built.map(|engine| Self { engine }).map_err(|error| match error.size_limit() {
            Some(_) => Unsupported("too large"),
            None => Unsupported("unsupported syntax"),
        })
    }

    /// Whether the pattern matches any part of the name.
    pub fn is_match(&self, name: &str) -> bool {
        self.engine.is_match(&mut self.engine.create_cache(), name)
    }

    /// Like [`Self::is_match`], for many names. What it learns from one name makes the next ones much cheaper.
    pub(crate) fn matcher(&self) -> impl FnMut(&str) -> bool {
        let automaton = DFA::builder().build_from_nfa(self.engine.get_nfa().clone());
        let mut with_cache = automaton.ok().map(|automaton| (automaton.create_cache(), automaton));
        move |name| {
            if let Some((cache, automaton)) = &mut with_cache
                && let Ok(found) = automaton.try_search_fwd(cache, &Input::new(name).earliest(true))
            {
                return found.is_some();
            }
            // The faster automaton could not be built or gave up.
            self.is_match(name)
        }
    }

    /// The number of states, which bounds the steps for each byte of a name.
    pub(crate) fn states(&self) -> usize {
        self.engine.get_nfa().states().len()
    }

    pub(super) fn size(&self) -> usize {
        self.engine.get_nfa().memory_usage()
    }
}

/// Converts a PCRE pattern to the syntax of `regex-automata`.
fn translate(text: &str) -> Result<String, PatternError> {
    if text.len() > MAX_LENGTH {
        return Err(Unsupported("too large"));
    }
    // Sites write both `\.` and `\\.` for a dot. No name contains a backslash, so both mean the same.
    match Translator::run(&text.replace(r"\\", r"\")) {
        // The replacement can break a valid pattern, such as one that ends with two backslashes.
        Err(Invalid(..)) if text.contains(r"\\") => Translator::run(text),
        result => result,
    }
}

/// Rewrites PCRE in the syntax of `regex-automata`, which differs mainly in what is literal.
struct Translator<'t> {
    rest: &'t str,
    output: String,
    /// The first unsupported construct after which the rest could still be checked.
    unsupported: Option<&'static str>,
    /// The product that [`MAX_EXPANSION`] limits.
    expansion: u32,
}

impl<'t> Translator<'t> {
    /// Translates a whole pattern, and checks that its groups are balanced and its quantifiers have an operand.
    fn run(text: &'t str) -> Result<String, PatternError> {
        let mut this = Self { rest: text, output: String::new(), unsupported: None, expansion: 1 };
        let mut depth = 0_usize;
        let mut can_repeat = false;
        while let Some(c) = this.next() {
            match c {
                '(' => {
                    let is_open = this.group()?;
                    if is_open {
                        depth += 1;
                    }
                }
                ')' => {
                    depth = depth.checked_sub(1).ok_or(UNOPENED_GROUP)?;
                    this.output.push(c);
                }
                '[' => this.class()?,
                '\\' => this.escape()?,
                '*' | '+' | '?' => this.write_quantifier(&c.to_string(), can_repeat)?,
                '{' => match this.counts()? {
                    Some(counts) => this.write_quantifier(&counts, can_repeat)?,
                    None => this.write_literal(c),
                },
                '.' | '^' | '$' | '|' => this.output.push(c),
                _ => this.write_literal(c),
            }
            can_repeat = !matches!(c, '(' | '|' | '^');
        }
        if depth > 0 {
            return Err(UNCLOSED_GROUP);
        }
        match this.unsupported {
            Some(reason) => Err(Unsupported(reason)),
            None => Ok(this.output),
        }
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Records an unsupported construct and goes on, because the rest may still show that the pattern is invalid.
    fn mark_unsupported(&mut self, reason: &'static str) {
        self.unsupported.get_or_insert(reason);
    }

    fn write_literal(&mut self, c: char) {
        if c.is_ascii_alphanumeric() {
            self.output.push(c);
        } else if c.is_ascii() {
            // In hexadecimal, no character has a special meaning, inside or outside of a class.
            self.output += &format!(r"\x{:02x}", u32::from(c));
        } else {
            self.mark_unsupported("characters other than ASCII");
        }
    }

    /// Translates what follows `(`. Returns whether a group is now open, which is not so after flags such as `(?i)`.
    /// Groups do not capture, because it only matters whether there is a match.
    fn group(&mut self) -> Result<bool, PatternError> {
        let is_verb = |text: &str| text.starts_with(|c: char| c.is_alphabetic() || c == ':');
        if self.rest.strip_prefix('*').is_some_and(is_verb) {
            return Err(Unsupported("control verb"));
        }
        // The cases are `(` or `(?:`, a lookaround or atomic group, a named group, and flags such as `(?i)` or `(?i:`.
        if !self.skip("?") || self.skip(":") {
            self.output += "(?:";
        } else if ["=", "!", "<=", "<!", ">"].iter().any(|start| self.skip(start)) {
            self.mark_unsupported("lookaround or atomic group");
        } else if self.skip("P<") || self.skip("<") {
            let (_name, rest) =
                self.rest.split_once('>').ok_or(Unsupported("unsupported kind of group"))?;
            self.rest = rest;
            self.output += "(?:";
        } else {
            let rest = self.rest.trim_start_matches(['i', 'm', 's', '-']);
            let flags = &self.rest[..self.rest.len() - rest.len()];
            self.rest = rest;
            let end = self.next().ok_or(UNCLOSED_GROUP)?;
            if !matches!(end, ':' | ')') {
                return Err(Unsupported("unsupported kind of group"));
            }
            self.output += &format!("(?{flags}{end}");
            return Ok(end == ':');
        }
        Ok(true)
    }

    /// Reads the rest of `{n}`, `{n,}` or `{n,m}`. Any other brace is literal.
    fn counts(&mut self) -> Result<Option<String>, PatternError> {
        let after = self.rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
        let inner = &self.rest[..self.rest.len() - after.len()];
        let (min, max) = inner.split_once(',').unwrap_or((inner, ""));
        let Some(rest) = after.strip_prefix('}') else { return Ok(None) };
        if min.is_empty() || max.contains(',') {
            return Ok(None);
        }

        let count = |text: &str| {
            let count = text.parse().ok().filter(|&count: &u32| count <= MAX_COUNT);
            count.ok_or(Unsupported("too large"))
        };
        let largest = count(if max.is_empty() { min } else { max })?;
        if count(min)? > largest {
            return Err(COUNT_ORDER);
        }

        // The compiler copies what is repeated, so the counts of nested repetitions multiply.
        if self.output.ends_with([')', '}', '?', '*', '+']) {
            self.expansion = self.expansion.saturating_mul(largest.max(1));
        }
        if self.expansion > MAX_EXPANSION {
            self.mark_unsupported("too large");
        }
        self.rest = rest;
        Ok(Some(format!("{{{inner}}}")))
    }

    /// Writes a quantifier such as `*` or `{2,3}`, and consumes a `?` (lazy) or `+` (possessive) after it.
    fn write_quantifier(&mut self, operator: &str, can_repeat: bool) -> Result<(), PatternError> {
        if !can_repeat {
            return Err(NO_OPERAND);
        }
        self.output += operator;
        // Laziness does not affect whether there is a match.
        if !self.skip("?") && self.skip("+") {
            self.mark_unsupported("possessive repetition");
        }
        if self.rest.starts_with(['*', '+', '?']) {
            return Err(Unsupported("repeated quantifier"));
        }
        Ok(())
    }

    /// Translates what follows a backslash outside of `[...]`.
    fn escape(&mut self) -> Result<(), PatternError> {
        match self.next().ok_or(LAST_BACKSLASH)? {
            'Q' => {
                let (quoted, rest) = self.rest.split_once(r"\E").unwrap_or((self.rest, ""));
                quoted.chars().for_each(|c| self.write_literal(c));
                self.rest = rest;
            }
            'Z' => self.output += r"\z",
            c @ ('d' | 'D' | 'w' | 'W' | 's' | 'S' | 'b' | 'B' | 'A' | 'z') => {
                self.output.extend(['\\', c]);
            }
            // In `\c(`, the bracket is part of the escape, so checking the rest would report a false error.
            'c' => return Err(Unsupported("unsupported escape")),
            c if c.is_ascii_alphanumeric() => {
                self.mark_unsupported("unsupported escape");
            }
            c => self.write_literal(c),
        }
        Ok(())
    }

    /// Translates what follows `[`.
    fn class(&mut self) -> Result<(), PatternError> {
        let start = if self.skip("^") { "[^" } else { "[" };
        self.output += start;
        // A `]` at the start is literal.
        let mut is_first = true;
        while is_first || !self.skip("]") {
            is_first = false;
            let Some(low) = self.member()? else { continue };
            self.write_literal(low);
            // A `-` makes a range, unless it is the last character of the class.
            if !self.rest.starts_with("-]") && self.skip("-") {
                let after_low = self.output.len();
                match self.member()? {
                    Some(high) if high < low && low.is_ascii() => {
                        return Err(RANGE_ORDER);
                    }
                    Some(high) => {
                        self.output.push('-');
                        self.write_literal(high);
                    }
                    // Before a set such as `\d`, the `-` is literal.
                    None => self.output.insert_str(after_low, r"\x2d"),
                }
            }
        }
        self.output.push(']');
        Ok(())
    }

    /// Reads one character of a class, or translates a set such as `\d` or `[:alpha:]` and returns `None`.
    fn member(&mut self) -> Result<Option<char>, PatternError> {
        let c = self.next().ok_or(UNCLOSED_CLASS)?;
        if c == '['
            && let Some(name) = self.rest.strip_prefix(':')
        {
            let after = name.trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '^');
            if let Some(rest) = after.strip_prefix(":]") {
                self.output += &format!("[:{}:]", &name[..name.len() - after.len()]);
                self.rest = rest;
                return Ok(None);
            }
        }
        if c != '\\' {
            return Ok(Some(c));
        }
        match self.next().ok_or(UNCLOSED_CLASS)? {
            c @ ('d' | 'D' | 'w' | 'W' | 's' | 'S') => {
                self.output.extend(['\\', c]);
                Ok(None)
            }
            c if c.is_ascii_alphanumeric() => Err(Unsupported("unsupported escape")),
            c => Ok(Some(c)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_match_as_in_pcre() {
        for (pattern, matching, other) in [
            (r"(?:^|[.])a[.](?:test|co\.test)$", "eu.a.co.test", "beta.test"),
            ("mail", "hotMAIL.test", "mall.test"),
            (r"^a\\.test", "a.test", "abtest"),
            (r"^[\w-.]+$", "a-b.c", "a+b"),
            (r"^[+-\d]+$", "1-+", "a"),
            ("^[][a&&b]+$", "[&]", "c"),
            ("^[[:digit:]a-c-]+$", "1b-", "d"),
            (r"^mx\d{1,2}?\Z", "mx12", "mx123"),
            ("^a{,2}{x}$", "a{,2}{x}", "aa"),
            (r"(?i)^(?P<n>\Qa.b\E)\<", "a.b<", "axb<"),
        ] {
            let compiled = DomainPattern::new(pattern).expect(pattern);
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
            assert_eq!([matching, other].map(compiled.matcher()), [true, false], "{pattern}");
        }
    }

    #[test]
    fn only_what_pcre_rejects_is_invalid() {
        let invalid = ["(a", "a)", "[a", "[]", "*.test", "(|+)", "^*a", "[z-a]", "a{2,1}", "a\\"];
        for pattern in invalid.into_iter().chain(["(?!a"]) {
            assert!(matches!(DomainPattern::check(pattern), Err(Invalid(..))), "{pattern}");
        }
        for pattern in ["^(?!mx)", r"(a)\1", "a++", "(?x) # (", "(*UTF8)a", "(?#()", r"\c(", "ü"] {
            assert!(matches!(DomainPattern::check(pattern), Err(Unsupported(_))), "{pattern}");
        }
    }

    #[test]
    fn hostile_patterns_are_bounded() {
        assert!(!DomainPattern::new("^(a+)+$").unwrap().is_match(&("a".repeat(250) + "!")));
        let nested = "(".repeat(4000) + &")".repeat(4000);
        for pattern in ["((a{999}){999}){999}", "(((){9999}){9999}){9999}", "a{65535}", &nested] {
            assert!(matches!(DomainPattern::new(pattern), Err(Unsupported(_))), "{pattern}");
        }
    }

    proptest! {
        #[test]
        fn no_pattern_panics(pattern in r"[]\[()|*+?{}\\^$:,<>PQEdi12aü-]{0,16}") {
            let _ = DomainPattern::new(&pattern).map(|compiled| compiled.is_match("a1.test"));
        }
    }
}
