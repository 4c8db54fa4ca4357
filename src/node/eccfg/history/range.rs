//! Parses revision ranges from the command line.

use ecconfigd_base::time::TimePeriod;

use crate::cli::time::past_period;

/// A single revision or a range, not yet resolved.
#[derive(Debug, PartialEq, Eq)]
pub struct RangeArgument<'t> {
    pub from: &'t str,
    /// `None` for a single revision.
    pub to: Option<&'t str>,
    /// Whether the range excludes `from`, as git's `3..5` does.
    pub excludes_from: bool,
}

impl<'t> RangeArgument<'t> {
    /// An omitted start means the first revision, and an omitted end the latest.
    pub fn parse(text: &'t str) -> Self {
        let single = Self { from: text, to: None, excludes_from: false };
        let excludes_from = text.contains("..");
        let separator = if excludes_from { ".." } else { ":" };
        // A date may contain colons: `2026-12-31 10:00:HEAD`. The longest one wins.
        let mut positions = text.rmatch_indices(separator).map(|(position, _)| position);
        let after_date = positions.find(|position| date_of(&text[..*position]).is_some());
        let Some(position) = after_date.or(text.find(separator)) else { return single };
        if date_of(text).is_some() {
            return single;
        }

        let (from, to) = text.split_at(position);
        let to = &to[separator.len()..];
        // git's `3...5` is read as `3..5`.
        let to = to.trim_start_matches('.');
        let from = if from.is_empty() { "1" } else { from };
        let to = if to.is_empty() { "HEAD" } else { to };
        Self { from, to: Some(to), excludes_from }
    }

    /// Whether the range means the same in every repository.
    pub fn is_by_time(&self) -> bool {
        date_of(self.from).is_some()
            && self.to.is_none_or(|to| to == "HEAD" || date_of(to).is_some())
    }
}

/// Whether a revision, or either end of a range, is given as a time.
pub fn has_time(text: &str) -> bool {
    let range = RangeArgument::parse(text);
    [range.from].into_iter().chain(range.to).any(|end| date_of(split_steps(end).0).is_some())
}

/// Whether the text has the form of a revision or range. The caller must check that no file has this name.
pub fn is_revision(text: &str) -> bool {
    let range = RangeArgument::parse(text);
    text.contains(|character: char| character.is_ascii_alphanumeric())
        && is_single_revision(range.from)
        && range.to.is_none_or(is_single_revision)
}

fn is_single_revision(text: &str) -> bool {
    let (name, _) = split_steps(text);
    let digits = name.strip_prefix('r').unwrap_or(name);
    ["HEAD", "BASE", "PREV"].contains(&name)
        || digits.parse::<usize>().is_ok()
        || is_commit_id(name)
        || date_of(name).is_some()
}

fn is_commit_id(text: &str) -> bool {
    (super::MIN_ID_DIGITS..=40).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The time that a revision argument names, with or without Subversion's braces.
pub fn date_of(text: &str) -> Option<TimePeriod> {
    if let Some(date) = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        return past_period(date).ok();
    }
    // `10:15` and `7d..` are ranges, and `012345d` is a commit.
    let is_range =
        text.contains("..") || text.bytes().all(|byte| byte.is_ascii_digit() || byte == b':');
    if is_range || is_commit_id(text) {
        return None;
    }
    past_period(text).ok()
}

/// Splits `HEAD~2` or `HEAD^^` into the name and the number of steps back.
pub fn split_steps(text: &str) -> (&str, usize) {
    let name = text.trim_end_matches('^');
    if name.len() < text.len() {
        return (name, text.len() - name.len());
    }
    match text.split_once('~') {
        Some((name, "")) => (name, 1),
        Some((name, steps)) => steps.parse().map_or((text, 0), |steps| (name, steps)),
        None => (text, 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_subversion_and_git_ranges() {
        for (text, from, to, excludes_from) in [
            ("3", "3", None, false),
            ("3:5", "3", Some("5"), false),
            ("10:15", "10", Some("15"), false),
            ("tuesday 10:15", "tuesday 10:15", None, false),
            ("2026-12-30 10:15:today 9:00", "2026-12-30 10:15", Some("today 9:00"), false),
            ("yesterday..", "yesterday", Some("HEAD"), true),
            ("7d..", "7d", Some("HEAD"), true),
            ("3:", "3", Some("HEAD"), false),
            ("3..5", "3", Some("5"), true),
            ("3...5", "3", Some("5"), true),
            ("3..", "3", Some("HEAD"), true),
            ("{2026-12-31 10:00}:5", "{2026-12-31 10:00}", Some("5"), false),
            ("{2026-12-31 10:00}", "{2026-12-31 10:00}", None, false),
        ] {
            assert_eq!(RangeArgument::parse(text), RangeArgument { from, to, excludes_from });
        }
    }

    #[test]
    fn file_names_are_not_revisions() {
        for text in ["3", "r12", "3:5", "HEAD~2", "PREV", "0123abcd", "3..HEAD^"] {
            assert!(is_revision(text), "{text}");
        }
        for text in ["default", "a.conf", "r", "..", "../x", "3:x", "mta1", "default/3"] {
            assert!(!is_revision(text), "{text}");
        }
    }
}
