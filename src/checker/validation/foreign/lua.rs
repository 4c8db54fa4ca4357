//! Checks the syntax of scripts in the mail server's Lua, which is Lua 5.1 with additional operators.

use std::panic::catch_unwind;

use ecconfigd_momentum::config::{Code, Diagnostic};
use full_moon::tokenizer::{Lexer, LexerResult, Symbol, Token, TokenType, TokenizerError};
use full_moon::{Error, LuaVersion, parse_fallible};

use super::invalid;
use super::script::long_string;
use crate::analyze::not_checked;

/// Maximum number of tokens in a script that is parsed, including whitespace. Each takes up to a kilobyte.
const MAX_TOKENS: usize = 100_000;

/// Maximum nesting depth of expressions and blocks, which is Lua's own limit.
const MAX_DEPTH: usize = 200;

/// Up to this depth, the parser can run on any thread's stack. It uses 20 kB per level.
const SHALLOW: usize = 40;

/// A stack size that is sufficient for [`MAX_DEPTH`].
const STACK: usize = 16 << 20;

/// The first syntax error in a Lua script.
pub(crate) fn lua(text: &str) -> Option<Diagnostic> {
    let standard = standard_lua(text);
    // A panic in the parser must not block changes to the script.
    if catch_unwind(|| has_too_many_tokens(&standard)).ok()? {
        return Some(not_checked(&format!("it has more than {MAX_TOKENS} tokens")));
    }
    let error = catch_unwind(|| first_error(&standard)).ok()??;
    let message = match &error {
        Error::AstError(error) => error.error_message().to_owned(),
        Error::TokenizerError(error) => error.error().to_string(),
    };
    let (start, _) = error.range();
    let start = start.bytes();
    // The parser saw the replacement, but the message must quote what is in the file.
    let message = match text.get(start..).and_then(replacement) {
        Some(("`", standard)) => message.replace(standard, "`"),
        Some((own, standard)) => {
            message.replace(&format!("`{}`", standard.trim()), &format!("`{own}`"))
        }
        None => message,
    };
    let message = format!("invalid Lua: {message}");
    Some(invalid(text, start, Code::InvalidLua, message))
}

/// Tokens and their replacements, which have the same length and the same place in the grammar. Longer tokens come
/// first.
const REPLACEMENTS: [(&str, &str); 11] = [
    ("~=", "~="),
    ("!=", "~="),
    ("^^", "* "),
    ("<<", "* "),
    (">>", "* "),
    ("!", "#"),
    ("~", "#"),
    ("|", "*"),
    ("&", "*"),
    ("\\", "*"),
    // A backtick is invalid, and the parser panics on it.
    ("`", "@"),
];

fn replacement(rest: &str) -> Option<(&'static str, &'static str)> {
    REPLACEMENTS.into_iter().find(|(own, _)| rest.starts_with(own))
}

/// Replaces the mail server's additional operators outside strings and comments. All positions stay the same.
fn standard_lua(text: &str) -> String {
    // Lua skips a first line that starts with `#`.
    let skipped = if text.starts_with('#') { text.find('\n').unwrap_or(text.len()) } else { 0 };
    let mut standard = " ".repeat(skipped);
    let mut rest = &text[skipped..];
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '"' | '\'' => string_length(rest, first),
            '[' => long_string_length(rest).unwrap_or(1),
            '-' if rest.starts_with("--") => match long_string_length(&rest[2..]) {
                Some(length) => 2 + length,
                None => rest.find('\n').unwrap_or(rest.len()),
            },
            _ => {
                if let Some((own, other)) = replacement(rest) {
                    standard.push_str(other);
                    rest = &rest[own.len()..];
                    continue;
                }
                first.len_utf8()
            }
        };
        // The parser may disagree about where a malformed string ends, so it must not see any backtick.
        standard.extend(rest[..length].chars().map(|c| if c == '`' { '@' } else { c }));
        rest = &rest[length..];
    }
    // A backslash continues a string on the next line, but the parser does not know that for CRLF.
    standard.replace("\\\r\n", " \\\n")
}

/// The length of the quoted string at the start of `text`.
fn string_length(text: &str, quote: char) -> usize {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == '\\' {
            chars.next();
        } else if c == quote {
            return at + 1;
        }
    }
    text.len()
}

/// The length of the `[[...]]` or `[=[...]=]` at the start of `text`, if there is one.
fn long_string_length(text: &str) -> Option<usize> {
    long_string(text).map(|(length, _)| length)
}

fn has_too_many_tokens(text: &str) -> bool {
    if text.len() < MAX_TOKENS {
        return false;
    }
    let mut lexer = Lexer::new_lazy(text, LuaVersion::lua51());
    std::iter::from_fn(|| lexer.process_next()).nth(MAX_TOKENS).is_some()
}

/// The parser is recursive, so the depth is measured first: a stack overflow would abort the process.
fn first_error(text: &str) -> Option<Error> {
    match depth(text) {
        Err(error) => Some(Error::TokenizerError(error)),
        Ok(0..=SHALLOW) => parse(text),
        Ok(depth) if depth <= MAX_DEPTH => std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(STACK);
            thread.spawn_scoped(scope, || parse(text)).ok()?.join().ok()?
        }),
        Ok(_) => None,
    }
}

fn parse(text: &str) -> Option<Error> {
    parse_fallible(text, LuaVersion::lua51()).errors().first().cloned()
}

/// The script's maximum nesting depth. Each operator in an expression counts as a level.
fn depth(text: &str) -> Result<usize, TokenizerError> {
    let mut lexer = Lexer::new_lazy(text, LuaVersion::lua51());
    // Track the number of operators in each open expression or block, and the total across all of them.
    let mut open = vec![0];
    let mut operators = 0;
    let mut deepest = 0;
    while let Some(result) = lexer.process_next() {
        let token = match result {
            LexerResult::Ok(token) => token,
            LexerResult::Recovered(_, errors) | LexerResult::Fatal(errors) => {
                match errors.into_iter().next() {
                    Some(error) => return Err(error),
                    None => break,
                }
            }
        };
        if matches!(token.token_type(), TokenType::Eof) {
            break;
        }
        match step(&token) {
            Step::Open => open.push(0),
            Step::Operator => {
                operators += 1;
                if let Some(last) = open.last_mut() {
                    *last += 1;
                }
            }
            Step::Close => operators -= open.pop().unwrap_or(0),
            Step::Next => operators -= open.last_mut().map_or(0, std::mem::take),
            Step::None => {}
        }
        if open.is_empty() {
            open.push(0);
        }
        deepest = deepest.max(open.len() + operators);
    }
    Ok(deepest)
}

/// A token's effect on the nesting depth.
enum Step {
    Open,
    Close,
    Operator,
    /// Another expression or statement begins.
    Next,
    None,
}

fn step(token: &Token) -> Step {
    use Symbol::*;
    let TokenType::Symbol { symbol } = token.token_type() else { return Step::None };
    match symbol {
        LeftParen | LeftBrace | LeftBracket | Function | If | Do | Repeat => Step::Open,
        RightParen | RightBrace | RightBracket | End | Until => Step::Close,
        And | Or | Not | Hash | Minus | Plus | Star | Slash | Percent | Caret | TwoDots
        | TwoEqual | TildeEqual | LessThan | LessThanEqual | GreaterThan | GreaterThanEqual => {
            Step::Operator
        }
        Comma | Semicolon | Equal | Local | Return | Then | Else | ElseIf | For | While | In => {
            Step::Next
        }
        _ => Step::None,
    }
}
