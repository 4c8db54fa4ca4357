//! Compares names with the patterns of `.gitignore`, as git's wildmatch.c does.

use std::collections::HashSet;

/// Whether all of `text` is what the pattern describes. If `by_path` is set, text is a path, and only
/// `**` between slashes stands for more than one name in it.
pub fn wildmatch(pattern: &[u8], text: &[u8], by_path: bool) -> bool {
    Wildmatch { pattern, text, by_path, tried: HashSet::new() }.matches(0, 0)
}

struct Wildmatch<'a> {
    pattern: &'a [u8],
    text: &'a [u8],
    by_path: bool,
    /// What follows a star and does not match from there: without this, a few stars could take years.
    tried: HashSet<(usize, usize)>,
}

impl Wildmatch<'_> {
    /// Compares the rest of the pattern from `p` on with the rest of the text from `t` on.
    fn matches(&mut self, mut p: usize, mut t: usize) -> bool {
        while let Some(&symbol) = self.pattern.get(p) {
            if symbol == b'*' {
                return self.tried.insert((p, t)) && self.star(p, t);
            }
            let Some(&byte) = self.text.get(t) else { return false };
            let next = match symbol {
                b'?' => (!self.by_path || byte != b'/').then_some(p + 1),
                b'[' => self.class(p + 1, byte),
                b'\\' => (self.pattern.get(p + 1) == Some(&byte)).then_some(p + 2),
                _ => (symbol == byte).then_some(p + 1),
            };
            let Some(next) = next else { return false };
            (p, t) = (next, t + 1);
        }
        t == self.text.len()
    }

    /// Compares from the star at `p` on, or from several in a row.
    fn star(&mut self, p: usize, t: usize) -> bool {
        let stars = self.pattern[p..].iter().take_while(|&&symbol| symbol == b'*').count();
        let rest = &self.pattern[p + stars..];
        let is_between_slashes = (p == 0 || self.pattern[p - 1] == b'/')
            && matches!(rest, [] | [b'/', ..] | [b'\\', b'/', ..]);
        let spans_names = !self.by_path || stars > 1 && is_between_slashes;
        let may_be_nothing = self.by_path && spans_names && rest.first() == Some(&b'/');
        if may_be_nothing && self.matches(p + stars + 1, t) {
            return true;
        }
        for end in t..=self.text.len() {
            if self.matches(p + stars, end) {
                return true;
            }
            if !spans_names && self.text.get(end) == Some(&b'/') {
                return false;
            }
        }
        false
    }

    /// The index behind the class whose first symbol is at `p`, if `byte` is in it.
    fn class(&self, mut p: usize, byte: u8) -> Option<usize> {
        let at = |index: usize| self.pattern.get(index).copied();
        let is_negated = matches!(at(p)?, b'!' | b'^');
        p += usize::from(is_negated);
        let (mut is_in, mut previous) = (false, None);
        loop {
            previous = match (at(p)?, self.class_name(p)) {
                (b'-', _) if previous.is_some() && at(p + 1)? != b']' => {
                    p += 1 + usize::from(at(p + 1)? == b'\\');
                    is_in |= (previous?..=at(p)?).contains(&byte);
                    None
                }
                (_, Some(name)) => {
                    is_in |= is_of_class(name, byte)?;
                    p += b"[:".len() + name.len() + b":".len();
                    None
                }
                (symbol, None) => {
                    p += usize::from(symbol == b'\\');
                    is_in |= at(p)? == byte;
                    at(p)
                }
            };
            p += 1;
            if at(p)? == b']' {
                break;
            }
        }
        let is_excepted = self.by_path && byte == b'/';
        (is_in != is_negated && !is_excepted).then_some(p + 1)
    }

    /// The name in `[:NAME:]`, if that is at `p`.
    fn class_name(&self, p: usize) -> Option<&[u8]> {
        let rest = self.pattern[p..].strip_prefix(b"[:")?;
        rest[..rest.iter().position(|&symbol| symbol == b']')?].strip_suffix(b":")
    }
}

/// Whether a byte is in a class such as `[:digit:]`; `None` if there is no such class.
fn is_of_class(name: &[u8], byte: u8) -> Option<bool> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stars_take_no_years() {
        let (pattern, text) = ("*a".repeat(40) + "b", "a".repeat(200));
        assert!(!wildmatch(pattern.as_bytes(), text.as_bytes(), true));
    }
}
