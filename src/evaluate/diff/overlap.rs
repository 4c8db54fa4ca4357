//! Proves, in common cases, that no name matches two regular expressions.

/// What a pattern requires at the start and, in reverse, at the end of a name. `None` is any one character.
#[derive(Default)]
pub(super) struct FixedEnds([Vec<Option<char>>; 2]);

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
        let fixed = |anchor: Piece, pieces: &mut dyn Iterator<Item = &Piece>| {
            let is_anchored = pieces.next() == Some(&anchor);
            let characters = pieces.map_while(|piece| match piece {
                Piece::Character(character) if is_anchored => Some(*character),
                _ => None,
            });
            characters.collect()
        };
        Self([fixed(Piece::Start, &mut pieces.iter()), fixed(Piece::End, &mut pieces.iter().rev())])
    }

    /// `false` means that it is not known.
    pub(super) fn excludes(&self, other: &Self) -> bool {
        let mut pairs = self.0.iter().zip(&other.0).flat_map(|(one, other)| one.iter().zip(other));
        pairs.any(
            |pair| matches!(pair, (Some(one), Some(other)) if !one.eq_ignore_ascii_case(other)),
        )
    }
}

/// The top-level sequence of a pattern, or `None` if it has alternatives or less common syntax.
fn pieces(pattern: &str) -> Option<Vec<Piece>> {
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
                if matches!(class, "" | "^") || class.contains('[') || class.ends_with('\\') {
                    return None;
                }
                rest = after.chars();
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
            _ if depth > 0 => continue,
            '|' | '{' => return None,
            '*' | '+' | '?' => {
                pieces.pop();
                Piece::Variable
            }
            '^' => Piece::Start,
            '$' => Piece::End,
            '.' => Piece::Character(None),
            _ => Piece::Character(Some(character)),
        };
        pieces.extend((depth == 0).then_some(piece));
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
