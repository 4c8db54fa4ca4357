//! Times on the command line, as git takes them.

use std::time::{SystemTime, UNIX_EPOCH};

use parse_datetime::parse_datetime;

use crate::Error;

/// The time that a text means, in seconds since 1970: `2026-12-01`, `yesterday`, `2 weeks ago`. As with git,
/// `2.weeks` is a time in the past, too.
///
/// # Errors
/// [`Error::Usage`] if it means none.
pub fn parse_moment(text: &str) -> Result<i64, Error> {
    let words = match text.contains(|c: char| c.is_ascii_alphabetic()) {
        true => text.replace('.', " "),
        false => text.to_owned(),
    };
    let parse = |text: &str| parse_datetime(text).ok().map(|moment| moment.unix_epoch_second());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let is_past = |moment: &i64| u64::try_from(*moment).is_ok_and(|moment| moment <= now);
    let past = parse(&words).filter(is_past).or_else(|| parse(&format!("{words} ago")));
    past.or_else(|| parse(&words)).ok_or_else(|| {
        Error::Usage(format!("{text} is no time: write 2026-12-31, yesterday or '2 weeks ago'"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_that_git_takes() {
        let now = parse_moment("now").unwrap();
        for (text, days) in [("2 weeks ago", 14), ("2.weeks", 14), ("3 days", 3), ("yesterday", 1)]
        {
            let ago = now - parse_moment(text).unwrap();
            assert!((ago - days * 86400).abs() <= 7200, "{text} is {ago} s ago");
        }
        assert_eq!(parse_moment("2026-12-01 UTC").unwrap(), 1_796_083_200);
        assert!(parse_moment("2999-01-01").unwrap() > now);
        assert!(parse_moment("nonsense").is_err());
    }
}
