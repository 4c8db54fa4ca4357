//! Finds passwords: in options, data source strings, URLs, and assignments in Lua, JSON, XML and shell syntax.

use std::ops::Range;

use super::context::{Construct, TextContext};
use super::{contains, leading};

/// The endings of the names whose values are masked, without underscores and hyphens.
const ENDINGS: [&str; 15] = [
    "password",
    "passwd",
    "passphrase",
    "pwd",
    "bindpw",
    "secret",
    "community",
    "token",
    "tokenid",
    "apikey",
    "secretkey",
    "accesskey",
    "basicauth",
    "authpass",
    "dbpass",
];
/// Values that are not passwords: switches, as in `shared_node_password = off`, and the mail server's variables for the
/// password that a client has sent.
const KEYWORDS: [&str; 10] =
    ["true", "false", "on", "off", "yes", "no", "nil", "null", "$pass", "%{password}"];

/// The byte ranges of the passwords, in ascending order.
pub(super) fn ranges(text: &[u8]) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut context = TextContext::default();
    let mut at = 0;
    let mut is_in_webhook = false;
    // Rescanning a value that must stay visible would take quadratic time.
    let mut scanned = 0;
    while at < text.len() {
        let start = at;
        while at < text.len() && is_name_byte(text[at]) {
            at += 1;
        }
        if at == start {
            if is_in_webhook && text[at] == b'}' {
                context.advance(text, at);
                is_in_webhook = context.construct != Construct::Statement;
            }
            at += 1;
            continue;
        }

        let name = &text[start..at];
        is_in_webhook |= name.eq_ignore_ascii_case(b"webhook");
        let is_url = is_in_webhook && name.eq_ignore_ascii_case(b"url");
        let has_scheme = text[at..].starts_with(b"://");
        if start < scanned || !(has_scheme || is_url || is_password_name(name)) {
            continue;
        }

        context.advance(text, at);
        let found = if has_scheme {
            url_password(text, at + "://".len(), context)
        } else {
            assigned_value(text, start..at, context)
        };
        let Some(mut first) = found else { continue };
        if is_url && !has_scheme {
            // The path of a webhook's URL is often its only credential.
            first.range = url_path(text, first.range);
        }
        let is_list = !has_scheme && !is_url && text[at..first.range.start].contains(&b'(');

        // Looking ahead through a list must not move the context of this loop, which continues after the name.
        let mut list_context = context;
        let mut next = Some(first);
        while let Some(candidate) = next {
            scanned = candidate.range.end;
            next = if is_list { next_item(text, scanned, &mut list_context) } else { None };
            if candidate.should_mask(text) {
                ranges.push(candidate.range);
            }
        }
    }
    ranges
}

/// The part of `scheme://host/path` after the third slash.
fn url_path(text: &[u8], url: Range<usize>) -> Range<usize> {
    let third_slash = url.clone().filter(|&at| text[at] == b'/').nth(2);
    third_slash.map_or(url.end, |slash| slash + 1)..url.end
}

/// The list item after the one whose closing quotation mark is at `end`.
fn next_item(text: &[u8], end: usize, context: &mut TextContext) -> Option<Candidate> {
    let rest = text[end..].strip_prefix(b"\"")?;
    let opening = end + 1 + leading(rest, |byte| b" \t\r\n,".contains(&byte));
    if text.get(opening) != Some(&b'"') {
        return None;
    }
    context.advance(text, opening);
    quoted_value(text, opening, *context)
}

/// The text that follows the name of a password.
struct Candidate {
    range: Range<usize>,
    /// False if the text may be code that only looks like a value.
    is_single_value: bool,
}

impl Candidate {
    /// Anything that could be code stays visible, or a mask could hide it from a reviewer.
    fn should_mask(&self, text: &[u8]) -> bool {
        let value = &text[self.range.clone()];
        let is_keyword = KEYWORDS.iter().any(|word| value.eq_ignore_ascii_case(word.as_bytes()));
        self.is_single_value && !value.is_empty() && !is_keyword && !runs_command(value)
    }
}

fn is_name_byte(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-')
}

fn is_password_name(name: &[u8]) -> bool {
    // Rejects most words cheaply. These are the last letters of all `ENDINGS`.
    let last = name[name.len() - 1].to_ascii_lowercase();
    if !matches!(last, b'd' | b'e' | b'w' | b't' | b'y' | b'n' | b'h' | b's') {
        return false;
    }
    let letters = || name.iter().rev().filter(|byte| !matches!(byte, b'_' | b'-'));
    let has_ending = |ending: &&str| {
        let mut letters = letters();
        ending
            .bytes()
            .rev()
            .all(|byte| letters.next().is_some_and(|letter| letter.eq_ignore_ascii_case(&byte)))
    };
    let last_word = name.rsplit(|byte| matches!(byte, b'_' | b'-')).next().unwrap_or_default();
    last_word.eq_ignore_ascii_case(b"pass") || ENDINGS.iter().any(has_ending)
}

/// The value after `name =`, `"name":`, `["name"] =` or `<name>`.
fn assigned_value(text: &[u8], name: Range<usize>, mut context: TextContext) -> Option<Candidate> {
    let skip = |at: usize, bytes: &[u8]| at + leading(&text[at..], |byte| bytes.contains(&byte));
    if text[..name.start].ends_with(b"<") && text[name.end..].starts_with(b">") {
        let start = name.end + 1;
        let end = start + leading(&text[start..], |byte| !b"<\r\n".contains(&byte));
        return Some(Candidate { range: start..end, is_single_value: is_inert(&text[start..end]) });
    }

    let after_name = skip(name.end, b"\"']");
    let operator = skip(after_name, b" \t");
    let is_spaced = operator > after_name;
    let is_colon = match text.get(operator)? {
        b'=' => false,
        b':' => true,
        _ => return None,
    };
    let mut start = operator + if text[operator..].starts_with(b"==") { 2 } else { 1 };
    context.advance(text, start);
    // In a data source string, a space ends an empty value.
    if is_spaced || !context.is_in_string() {
        start = skip(start, b" \t");
    }

    let quote = match context.construct {
        Construct::Statement => skip(start, b" \t\r\n("),
        _ => start,
    };
    if matches!(text.get(quote), Some(b'"' | b'\'')) {
        context.advance(text, quote);
        return quoted_value(text, quote, context);
    }
    if text[start..].starts_with(b"[[") {
        // A long string of Lua.
        let end = start + 2 + leading(&text[start + 2..], |byte| !b"]\r\n".contains(&byte));
        let range = start + 2..end;
        return Some(Candidate { is_single_value: is_inert(&text[range.clone()]), range });
    }

    // These are prose and SQL.
    if is_colon || (context.is_in_string() && is_spaced) {
        return None;
    }
    if context.is_in_string() {
        Some(parameter_value(text, start, context.open_in_line))
    } else {
        Some(bare_value(text, name.start, start, is_spaced))
    }
}

/// The rest of the string that starts at `opening`, up to the end of the line.
fn quoted_value(text: &[u8], opening: usize, context: TextContext) -> Option<Candidate> {
    let quote = text[opening];
    let start = opening + 1;
    let open_in_file = match context.construct {
        Construct::Quoted(open) => Some(open),
        _ => None,
    };
    let open = [open_in_file, context.open_in_line];
    // As in `"password=" .. variable`, the quotation mark ends a string.
    if open == [Some(quote); 2] {
        return None;
    }
    let end = start + leading(&text[start..], |byte| ![quote, b'\r', b'\n'].contains(&byte));
    let value = &text[start..end];
    let ends_string = open.iter().flatten().any(|open| *open == quote || value.contains(open));
    let ends_comment = (context.construct == Construct::BlockComment && contains(value, b"*/"))
        || [&b"]]"[..], b"=]", b"-->"].iter().any(|end| contains(value, end));
    // Otherwise the second quotation mark looks like the start of a string, and the text like the name of an option.
    let is_single_value =
        (is_inert(value) && is_closed(text, end)) || (!ends_string && !ends_comment);
    let end = end_after_escapes(text, end, quote).unwrap_or(end);
    Some(Candidate { range: start..end, is_single_value })
}

/// Whether what follows the quotation mark at `end` may follow a value.
fn is_closed(text: &[u8], end: usize) -> bool {
    text.get(end + 1).is_none_or(|byte| b" \t\r\n,;)}".contains(byte))
}

/// Where a string ends in Lua and JSON, if the quotation mark at `end` is escaped. The mail server's own syntax has no
/// escapes, so the rest of the string must be harmless there.
fn end_after_escapes(text: &[u8], mut end: usize, quote: u8) -> Option<usize> {
    while text.get(end) == Some(&quote) {
        let backslashes = text[..end].iter().rev().take_while(|&&byte| byte == b'\\').count();
        if backslashes % 2 == 0 {
            return is_closed(text, end).then_some(end);
        }
        let rest = &text[end + 1..];
        let rest = &rest[..leading(rest, is_inert_byte)];
        if !is_inert(rest) || contains(&rest.to_ascii_lowercase(), b"include") {
            return None;
        }
        end += 1 + rest.len();
    }
    None
}

/// The value of a parameter inside a string, such as `"odbc:UID=mail;PWD=value"`. `quote` ends that string.
fn parameter_value(text: &[u8], start: usize, quote: Option<u8>) -> Candidate {
    let mut end = start;
    let mut is_in_braces = text[start..].starts_with(b"{");
    while let Some(&byte) = text.get(end) {
        let starts_parameter = || {
            let rest = &text[end + 1..];
            rest.get(leading(rest, is_name_byte)) == Some(&b'=')
        };
        match byte {
            b'\r' | b'\n' => break,
            _ if Some(byte) == quote => break,
            b'}' => is_in_braces = false,
            b';' | b' ' | b'\t' if !is_in_braces => break,
            b'&' | b',' if !is_in_braces && starts_parameter() => break,
            _ => {}
        }
        end += 1;
    }
    Candidate { range: start..end, is_single_value: !contains(&text[start..end], b"]]") }
}

/// A value without quotation marks.
fn bare_value(text: &[u8], name: usize, start: usize, is_spaced: bool) -> Candidate {
    // Without spaces, this may be a line of a shell script.
    let operators: &[u8] = if is_spaced { b"#," } else { b"#,&|<>" };
    let is_part = |byte| byte == b'=' || (is_inert_byte(byte) && !operators.contains(&byte));
    let mut end = start;
    while text.get(end).is_some_and(|&byte| is_part(byte))
        && !matches!(text[end..], [b'/', b'*', ..] | [b'*', b'/', ..])
    {
        end += 1;
    }
    let is_lua_expression = text.get(end) == Some(&b'(') || text[..name].ends_with(b"local ");
    Candidate { range: start..end, is_single_value: !is_lua_expression }
}

/// The password in `user:password@host`.
fn url_password(text: &[u8], start: usize, context: TextContext) -> Option<Candidate> {
    let authority = &text[start..];
    let authority =
        &authority[..leading(authority, |byte| byte > b' ' && !b"/\"'".contains(&byte))];
    let end = authority.iter().rposition(|&byte| byte == b'@')?;
    let colon = authority[..end].iter().position(|&byte| byte == b':')?;
    let is_single_value = context.is_in_string() || is_inert(&authority[colon..end]);
    Some(Candidate { range: start + colon + 1..start + end, is_single_value })
}

/// Whether the text cannot be an assignment, a call or a stanza, even if it is outside of a string after all.
fn is_inert(value: &[u8]) -> bool {
    let padding = value.iter().rev().take_while(|&&byte| byte == b'=').count();
    value[..value.len() - padding].iter().all(|&byte| is_inert_byte(byte))
        && !contains(value, b"/*")
        && !contains(value, b"*/")
}

fn is_inert_byte(byte: u8) -> bool {
    byte > b' ' && !b"=(){}[]\"';`".contains(&byte)
}

/// Whether a shell would substitute a command.
fn runs_command(value: &[u8]) -> bool {
    contains(value, b"$(") || value.iter().filter(|&&byte| byte == b'`').count() > 1
}
