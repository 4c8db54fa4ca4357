//! Inline text, badges and paragraphs.

use std::fmt::{self, Display};
use std::ops::Add;

use askama::Template;
use ecconfigd_base::print::printable_char;

use super::{ButtonStyle, append};

/// What a status means to the reader, most urgent first. Each tone has a color and a shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    /// Something has failed.
    Bad,
    /// Somebody should look at it.
    Warning,
    /// In progress.
    Active,
    /// Not started yet.
    Pending,
    /// Neither good nor bad, or unknown.
    Neutral,
    Good,
}

impl Tone {
    /// The tone of a diagnostic with the severity `error`, `warning` or `note`.
    pub(crate) fn of_severity(severity: &str) -> Self {
        match severity {
            "error" => Self::Bad,
            "warning" => Self::Warning,
            _ => Self::Neutral,
        }
    }
}

/// Writes the CSS class.
impl Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bad => "bad",
            Self::Warning => "warning",
            Self::Active => "active",
            Self::Pending => "pending",
            Self::Neutral => "neutral",
            Self::Good => "good",
        })
    }
}

/// Inline content that is already escaped. Use `+` to append text or another phrase.
#[derive(Template, Clone, Default)]
#[template(ext = "html", source = "{{ html|safe }}")]
pub(crate) struct Phrase {
    html: String,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if let Some(href) = href %}<a href="{{ href }}"{% if !class.is_empty() %} class="{{ class }}"{% endif %}>{{ text }}</a>
{%- else if class.is_empty() %}{{ text }}
{%- else %}<span class="{{ class }}">{{ text }}</span>{% endif %}"#
)]
struct InlineElement<'a> {
    text: String,
    class: &'a str,
    href: Option<&'a str>,
}

impl From<&str> for Phrase {
    fn from(text: &str) -> Self {
        Self::marked("", text)
    }
}

impl From<String> for Phrase {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<&String> for Phrase {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl<T: Into<Self>> Add<T> for Phrase {
    type Output = Self;

    fn add(mut self, next: T) -> Self {
        self.html.push_str(&next.into().html);
        self
    }
}

impl Phrase {
    /// Any block as a phrase, such as a form in a table cell.
    pub(crate) fn of(block: impl Template) -> Self {
        let mut html = String::new();
        append(&mut html, &block);
        Self { html }
    }

    fn element(text: impl Display, class: &str, href: Option<&str>) -> Self {
        Self::of(InlineElement { text: shown(&text.to_string()), class, href })
    }

    pub(crate) fn link(text: impl Display, href: String) -> Self {
        Self::element(text, "", Some(&href))
    }

    /// A link that looks like a button. It leads to a preview or a form, and changes nothing itself.
    pub(crate) fn button(style: ButtonStyle, label: impl Display, href: String) -> Self {
        Self::element(label, &format!("button {style}"), Some(&href))
    }

    pub(crate) fn badge(tone: Tone, text: impl Display) -> Self {
        Self::element(text, &format!("badge {tone}"), None)
    }

    pub(crate) fn muted(text: impl Display) -> Self {
        Self::element(text, "muted", None)
    }

    pub(crate) fn strong(text: impl Display) -> Self {
        Self::element(text, "strong", None)
    }

    /// A command, an option or a value, in a fixed-width font.
    pub(crate) fn typed(text: impl Display) -> Self {
        Self::element(text, "typed", None)
    }

    pub(crate) fn marked(class: &'static str, text: &str) -> Self {
        Self::element(text, class, None)
    }

    /// Joins the phrases that are not empty.
    pub(crate) fn join(separator: &str, phrases: impl IntoIterator<Item = Self>) -> Self {
        let phrases = phrases.into_iter().filter(|phrase| !phrase.is_empty());
        phrases.reduce(|all, next| all + separator + next).unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.html.is_empty()
    }
}

/// Replaces control characters, including bidirectional ones that could disguise the text.
pub(super) fn shown(text: &str) -> String {
    text.chars().map(|c| if matches!(c, '\t' | '\n') { c } else { printable_char(c) }).collect()
}

#[derive(Template)]
#[template(ext = "html", source = "<pre>{{ text|safe }}</pre>")]
pub(crate) struct Preformatted {
    pub(crate) text: Phrase,
}

/// A paragraph, which is omitted if it is empty.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if !text.is_empty() %}<p{% if !class.is_empty() %} class="{{ class }}"{% endif %}>{{ text|safe }}</p>{% endif %}"#
)]
pub(crate) struct Paragraph {
    class: &'static str,
    text: Phrase,
}

impl Paragraph {
    pub(crate) fn of(text: impl Into<Phrase>) -> Self {
        Self { class: "", text: text.into() }
    }

    pub(crate) fn muted(text: impl Into<Phrase>) -> Self {
        Self { class: "muted", text: text.into() }
    }

    /// A row of links.
    pub(crate) fn links(phrases: impl IntoIterator<Item = Phrase>) -> Self {
        Self { class: "links", text: Phrase::join(" ", phrases) }
    }
}
