//! Glob patterns in the settings: fnmatch(3) without flags, so `*` and `?` match slashes too. Every pattern also
//! matches with `?`, `[` and `\` taken literally, so that a rule for a file with such a name needs no escapes.
//!
//! Matching takes time proportional to the length of the pattern times the length of the text.

/// Whether the pattern matches the entire text.
pub fn matches(pattern: &str, text: &str) -> bool {
    scan(pattern, text, literal, End::Text) || scan(pattern, text, element, End::Text)
}

/// Whether the pattern matches a relative path, or a directory that contains it.
pub fn covers(pattern: &str, path: &str) -> bool {
    covers_star_only(pattern, path) || scan(normalize(pattern), path, element, End::Component)
}

/// Like [`covers`], but only `*` is special.
pub fn covers_star_only(pattern: &str, path: &str) -> bool {
    scan(normalize(pattern), path, literal, End::Component)
}

/// Strips leading `./` and `/` and trailing `/`, which have no meaning in a path pattern.
pub fn normalize(pattern: &str) -> &str {
    pattern.trim_start_matches("./").trim_matches('/')
}

/// Like [`matches()`], but only `*` is special, as in the mail server's includes.
pub fn matches_stars(pattern: &str, text: &str) -> bool {
    scan(pattern, text, literal, End::Text)
}

/// Matches one byte against the start of a pattern, and returns the rest of the pattern.
type Step = fn(&[u8], u8) -> Option<&[u8]>;

/// What a match must reach the end of.
#[derive(Clone, Copy, PartialEq)]
enum End {
    Text,
    /// Any component of a path.
    Component,
}

fn scan(pattern: &str, text: &str, step: Step, end: End) -> bool {
    let mut pattern = pattern.as_bytes();
    let mut text = text.as_bytes();
    // Only the last star needs backtracking, because it can absorb anything that an earlier star could.
    let mut retry = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            pattern = rest;
            retry = Some((pattern, text));
        } else if pattern.is_empty()
            && (text.is_empty() || (end == End::Component && text.starts_with(b"/")))
        {
            return true;
        } else if let Some(rest) = text.first().and_then(|&byte| step(pattern, byte)) {
            pattern = rest;
            text = &text[1..];
        } else if let Some((after_star, [_, rest @ ..])) = retry {
            // The star absorbs one more byte.
            pattern = after_star;
            text = rest;
            retry = Some((pattern, text));
        } else {
            return false;
        }
    }
}

fn literal(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    pattern.strip_prefix(&[byte])
}

fn element(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    match pattern {
        [b'?', rest @ ..] => Some(rest),
        [b'[', b'!' | b'^', rest @ ..] => {
            set(rest, byte).and_then(|(has, rest)| (!has).then_some(rest))
        }
        [b'[', rest @ ..] => set(rest, byte).and_then(|(has, rest)| has.then_some(rest)),
        _ => unescape(pattern).and_then(|(wanted, rest)| (wanted == byte).then_some(rest)),
    }
}

fn unescape(pattern: &[u8]) -> Option<(u8, &[u8])> {
    let (&first, rest) = pattern.strip_prefix(b"\\").unwrap_or(pattern).split_first()?;
    Some((first, rest))
}

/// Returns whether the set after a `[` contains the byte, and the pattern after the `]`. `None` if it is malformed.
fn set(mut pattern: &[u8], byte: u8) -> Option<(bool, &[u8])> {
    let mut has = false;
    loop {
        if let Some((name, rest)) = class_name(pattern) {
            has |= class_has(name, byte)?;
            pattern = rest;
        } else {
            let (from, rest) = unescape(pattern)?;
            let (to, rest) = match rest {
                [b'-', end @ ..] if !end.starts_with(b"]") => unescape(end)?,
                _ => (from, rest),
            };
            has |= byte == from || (from..=to).contains(&byte);
            pattern = rest;
        }
        if let [b']', rest @ ..] = pattern {
            return Some((has, rest));
        }
    }
}

/// Splits `[:NAME:]` off a set.
fn class_name(pattern: &[u8]) -> Option<(&[u8], &[u8])> {
    let inner = pattern.strip_prefix(b"[:")?;
    let length = inner.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
    let (name, rest) = inner.split_at(length);
    Some((name, rest.strip_prefix(b":]")?))
}

fn class_has(name: &[u8], byte: u8) -> Option<bool> {
    Some(match name {
        b"alnum" => byte.is_ascii_alphanumeric(),
        b"alpha" => byte.is_ascii_alphabetic(),
        b"blank" => matches!(byte, b' ' | b'\t'),
        b"cntrl" => byte.is_ascii_control(),
        b"digit" => byte.is_ascii_digit(),
        b"graph" => byte.is_ascii_graphic(),
        b"lower" => byte.is_ascii_lowercase(),
        b"print" => byte.is_ascii_graphic() || byte == b' ',
        b"punct" => byte.is_ascii_punctuation(),
        b"space" => byte.is_ascii_whitespace(),
        b"upper" => byte.is_ascii_uppercase(),
        b"xdigit" => byte.is_ascii_hexdigit(),
        _ => return None,
    })
}
