//! Finds the literal names of bindings, data sources and files in Lua and Sieve scripts.
//!
//! The scan is lexical, so it also works for a script with syntax errors. Names that are computed are not found.

use ecconfigd_momentum::config::Span;
use ecconfigd_momentum::include_path::WORKING_COPY;

/// Maximum number of names that are kept per script.
const MAX_MENTIONS: usize = 2_000;
/// Maximum length of a name, in bytes.
const MAX_NAME: usize = 256;

/// The names that a script refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScriptNames {
    pub mentions: Vec<Mention>,
    /// Whether the script changes where `require` looks for modules.
    pub changes_module_path: bool,
    /// Whether the script can select a binding or group that `mentions` does not have.
    pub computes_bindings: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mention {
    pub kind: Mentioned,
    pub name: Box<str>,
    pub span: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mentioned {
    Binding,
    BindingGroup,
    Datasource,
    Pool,
    Module,
    /// A module whose absence the script handles.
    OptionalModule,
    /// A file that the script runs.
    Script,
    /// Any other path in the working copy.
    Path,
}

impl Mentioned {
    pub(crate) fn is_binding_or_group(self) -> bool {
        matches!(self, Self::Binding | Self::BindingGroup)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Token<'t> {
    Word(&'t str),
    Text(&'t str, Span),
    Mark(u8),
}

impl Token<'_> {
    fn is_word_with_prefix(&self, prefix: &str) -> bool {
        matches!(self, Self::Word(word) if word.starts_with(prefix))
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Language {
    Lua,
    Sieve,
}

impl ScriptNames {
    pub(crate) fn of_lua(text: &str) -> Self {
        use Token::{Mark, Word};
        let tokens = tokens(text, Language::Lua);
        let changes_module_path = tokens.windows(3).any(|field| {
            matches!(field, [Word("package"), Mark(b'.'), Word("path" | "preload" | "loaders")])
        });
        let computes_bindings = tokens.windows(5).any(is_computed_binding);
        Self { mentions: mentions(&tokens, lua_argument), changes_module_path, computes_bindings }
    }

    pub(crate) fn of_sieve(text: &str) -> Self {
        let tokens = tokens(text, Language::Sieve);
        let mut mentions = mentions(&tokens, sieve_argument);
        // A script that tests whether a binding exists copes without it.
        if tokens.iter().any(|token| token.is_word_with_prefix("ec_valid_binding")) {
            mentions.retain(|mention| !mention.kind.is_binding_or_group());
        }
        let selections = tokens.iter().filter(|token| token.is_word_with_prefix("ec_set_binding"));
        let literals = mentions.iter().filter(|mention| mention.kind.is_binding_or_group());
        let computes_bindings = selections.count() > literals.count();
        Self { mentions, changes_module_path: false, computes_bindings }
    }

    /// The heap memory in use, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.mentions.iter().map(|mention| size_of_val(mention) + mention.name.len()).sum()
    }
}

/// Whether five Lua tokens start a call that selects a binding or group with anything but one literal string.
fn is_computed_binding(call: &[Token<'_>]) -> bool {
    use Token::{Mark, Text, Word};
    let [Mark(b':'), Word("binding" | "binding_group"), Mark(b'('), arguments @ ..] = call else {
        return false;
    };
    !matches!(arguments, [Mark(b')'), _] | [Text(..), Mark(b')')])
}

/// Determines what a string names from the tokens before and after it.
type Classify = fn(&[Token<'_>], &[Token<'_>]) -> Option<Mentioned>;

fn mentions(tokens: &[Token<'_>], classify: Classify) -> Vec<Mention> {
    let mention = |at: usize| {
        let Token::Text(name, span) = tokens[at] else { return None };
        if name.is_empty() || name.len() > MAX_NAME || name.contains(['\\', '$', '\n']) {
            return None;
        }
        let kind = classify(&tokens[..at], &tokens[at + 1..])
            .or_else(|| name.starts_with(WORKING_COPY).then_some(Mentioned::Path))?;
        Some(Mention { kind, name: name.into(), span })
    };
    (0..tokens.len()).filter_map(mention).take(MAX_MENTIONS).collect()
}

fn lua_argument(before: &[Token<'_>], after: &[Token<'_>]) -> Option<Mentioned> {
    use Token::{Mark, Word};
    // A string that is only part of an argument, as in `"a" .. b`, names nothing by itself.
    let is_whole = matches!(after, [Mark(b')' | b','), ..]);
    let callee = match before {
        [.., Word("pcall"), Mark(b'('), Word("require"), Mark(b',')] => {
            return is_whole.then_some(Mentioned::OptionalModule);
        }
        [callee @ .., Mark(b'(')] => {
            if !is_whole {
                return None;
            }
            callee
        }
        // Lua allows a call without parentheses, as in `require "a"`.
        callee => callee,
    };
    match callee {
        [.., Mark(b':'), Word("binding")] => Some(Mentioned::Binding),
        [.., Mark(b':'), Word("binding_group")] => Some(Mentioned::BindingGroup),
        [.., Word("msys"), Mark(b'.'), Word("runInPool")] => Some(Mentioned::Pool),
        [.., Word("msys"), Mark(b'.'), Word("db"), Mark(b'.'), Word(function)] => {
            ["query", "execute", "fetch_row"].contains(function).then_some(Mentioned::Datasource)
        }
        [.., Mark(b'.' | b':'), _] => None,
        [.., Word("require")] => Some(Mentioned::Module),
        [.., Word("dofile" | "loadfile")] => Some(Mentioned::Script),
        _ => None,
    }
}

fn sieve_argument(before: &[Token<'_>], after: &[Token<'_>]) -> Option<Mentioned> {
    let [.., Token::Word(command)] = before else { return None };
    match *command {
        _ if matches!(after, [Token::Mark(b'.'), ..]) => None,
        "ec_set_binding" => Some(Mentioned::Binding),
        "ec_set_binding_group" => Some(Mentioned::BindingGroup),
        "ds_execute" | "ds_fetch" | "ds_fetch_flat" | "ds_fetch_hash" => {
            Some(Mentioned::Datasource)
        }
        "ec_include" => Some(Mentioned::Script),
        _ => None,
    }
}

/// The tokens of a Lua or Sieve script, without its comments.
fn tokens(text: &str, language: Language) -> Vec<Token<'_>> {
    let is_lua = language == Language::Lua;
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    let mut tokens = Vec::new();
    let mut start = 0;
    while let Some(&first) = text.as_bytes().get(start) {
        let rest = &text[start..];
        let through = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let (length, content) = match first {
            _ if first.is_ascii_whitespace() => (1, None),
            b'-' if is_lua && rest.starts_with("--") => match long_string(&rest["--".len()..]) {
                Some((length, _)) => ("--".len() + length, None),
                None => (through("\n"), None),
            },
            b'#' if !is_lua => (through("\n"), None),
            b'/' if !is_lua && rest.starts_with("/*") => (through("*/"), None),
            b't' if !is_lua && rest.starts_with("text:") => (through("\n."), None),
            b'"' => quoted(rest),
            b'\'' if is_lua => quoted(rest),
            _ if is_word(&first) => {
                let length = rest.bytes().take_while(is_word).count();
                tokens.push(Token::Word(&rest[..length]));
                (length, None)
            }
            _ => {
                if is_lua && let Some(string) = long_string(rest) {
                    string
                } else {
                    tokens.push(Token::Mark(first));
                    (1, None)
                }
            }
        };
        if let Some(content) = content {
            tokens.push(Token::Text(content, Span { start, end: start + length }));
        }
        start += length;
    }
    tokens
}

/// The length of the quoted string at the start of `text`, and its content if it is closed.
fn quoted(text: &str) -> (usize, Option<&str>) {
    let bytes = text.as_bytes();
    let mut at = 1;
    while let Some(&byte) = bytes.get(at) {
        if byte == bytes[0] {
            return (at + 1, Some(&text[1..at]));
        }
        at += if byte == b'\\' { 2 } else { 1 };
    }
    (text.len(), None)
}

/// Like [`quoted`] for `[[...]]` or `[=[...]=]`, if `text` starts with one.
pub(super) fn long_string(text: &str) -> Option<(usize, Option<&str>)> {
    let level = text.strip_prefix('[')?.bytes().take_while(|&byte| byte == b'=').count();
    let body = text[1 + level..].strip_prefix('[')?;
    Some(match body.find(&format!("]{}]", "=".repeat(level))) {
        Some(end) => (end + 2 * (level + 2), Some(&body[..end])),
        None => (text.len(), None),
    })
}
