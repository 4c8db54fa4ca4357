//! Times. The server writes them in UTC, and `time.js` rewrites them in the browser's time zone.

use askama::Template;
use ecconfigd_base::time::{format_utc, utc};

use super::Phrase;

/// A time with its format, which may contain `%F`, `%T`, `%R`, `%a` and `%Z`.
pub(super) struct FormattedTime {
    pub(super) seconds: i64,
    pub(super) format: String,
}

impl FormattedTime {
    pub(super) fn in_utc(&self) -> String {
        format_utc(&self.format.replace("%Z", "UTC"), self.seconds)
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time data-time="{{ time.seconds }}" data-format="{{ time.format }}">{{ time.in_utc() }}</time>"#
)]
struct AbsoluteTime {
    time: FormattedTime,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<time data-time="{{ seconds }}" title="{{ exact }}">{{ text }}</time>"#
)]
struct RelativeTime<'a> {
    seconds: i64,
    exact: String,
    text: &'a str,
}

impl Phrase {
    /// A date and time with its zone.
    pub(crate) fn time(seconds: i64) -> Self {
        Self::of(AbsoluteTime { time: FormattedTime { seconds, format: "%F %T %Z".into() } })
    }

    /// A text such as `4 min ago`, which shows the time under the pointer.
    pub(crate) fn relative_time(text: &str, seconds: i64) -> Self {
        Self::of(RelativeTime { seconds, exact: utc(seconds), text })
    }
}
