//! Proves, in common cases, that no name matches two regular expressions.

/// The characters that a pattern requires at the ends of a name. `None` is any one character.
pub(super) struct FixedEnds {
    prefix: Vec<Option<char>>,
    reversed_suffix: Vec<Option<char>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Piece {
    Start,
    End,
    Character(Option<char>),
    /// Anything whose length is not known to be one.
    Variable,
}

impl FixedEnds {
    pub(super) fn of(pattern: &str) -> Self {
        // As when the pattern is matched, `\\.` means the same as `\.`.
        let pieces = pieces(&pattern.replace(r"\\", r"\")).unwrap_or_default();
        Self {
            prefix: fixed_after(Piece::Start, pieces.iter().copied()),
            reversed_suffix: fixed_after(Piece::End, pieces.iter().copied().rev()),
        }
    }

    /// Whether no name can match both patterns. `false` means that it is not known.
    pub(super) fn excludes(&self, other: &Self) -> bool {
        conflict(&self.prefix, &other.prefix)
            || conflict(&self.reversed_suffix, &other.reversed_suffix)
    }
}

/// The characters at fixed distances from the anchor, if the pieces start with it.
fn fixed_after(anchor: Piece, mut pieces: impl Iterator<Item = Piece>) -> Vec<Option<char>> {
    let mut characters = Vec::new();
    if pieces.next() == Some(anchor) {
        while let Some(Piece::Character(character)) = pieces.next() {
            characters.push(character);
        }
    }
    characters
}

/// Whether they require different characters at any position.
fn conflict(left: &[Option<char>], right: &[Option<char>]) -> bool {
    left.iter().zip(right).any(|pair| match pair {
        (Some(left), Some(right)) => !left.eq_ignore_ascii_case(right),
        _ => false,
    })
}

/// Splits a pattern into pieces: `^a.(b|c)` is the start, `a`, any character, and a variable piece for the whole group.
/// Returns `None` if it has `|` outside of groups, or less common syntax.
fn pieces(pattern: &str) -> Option<Vec<Piece>> {
    // Other uses of `(?`, such as the flag `(?x)`, can change what the characters mean.
    if !pattern.is_ascii() || pattern.replace("(?:", "(").replace("(?i)", "").contains("(?") {
        return None;
    }
    let mut pieces = Vec::new();
    let mut depth = 0_usize;
    let mut rest = pattern.strip_prefix("(?i)").unwrap_or(pattern).chars();
    while let Some(character) = rest.next() {
        let piece = match character {
            '\\' => match rest.next()? {
                'd' | 'w' => Piece::Character(None),
                escaped if escaped.is_ascii_punctuation() => Piece::Character(Some(escaped)),
                _ => return None,
            },
            '[' => {
                let (class, after) = rest.as_str().split_once(']')?;
                // In these cases the first `]` may not end the class, as in `[]a]`, `[[:digit:]]` and `[\]]`.
                if matches!(class, "" | "^") || class.contains('[') || class.ends_with('\\') {
                    return None;
                }
                rest = after.chars();
                // `[.]` is that character. A larger class counts as any character.
                Piece::Character(class.chars().next().filter(|_| class.len() == 1))
            }
            '(' => {
                depth += 1;
                continue;
            }
            ')' => {
                depth = depth.checked_sub(1)?;
                Piece::Variable
            }
            // Inside a group, only the arms above matter, because they determine where it ends.
            _ if depth > 0 => continue,
            '|' | '{' => return None,
            '*' | '+' | '?' => {
                // The quantifier makes the length of the previous piece unknown.
                pieces.pop();
                Piece::Variable
            }
            '^' => Piece::Start,
            '$' => Piece::End,
            '.' => Piece::Character(None),
            _ => Piece::Character(Some(character)),
        };
        if depth == 0 {
            pieces.push(piece);
        }
    }
    Some(pieces)
}

#[cfg(test)]
mod tests {
    use super::FixedEnds;

    #[test]
    fn only_conflicting_ends_exclude_each_other() {
        let excludes = |one, other| FixedEnds::of(one).excludes(&FixedEnds::of(other));
        assert!(excludes(r"(^|[.])a[.]test$", r"(?:^|\.)b.test$"));
        assert!(!excludes(r"a\\.test$", r"a\.test$"));
        assert!(excludes(r"^mx\d+", "(?i)^mail"));
        for other in ["A$", "b", "^b", "b?$", "a|b$", r"b\$", "[ab]$", r"\x61$", "b{0}$", "(a|b)$"]
        {
            assert!(!excludes("a$", other), "{other}");
        }
    }
}
