//! Text, tables and lists.

use std::fmt::Display;

use askama::Template;
use ecconfigd_base::print::printable_char;

/// Inline text, optionally a link or preceded by a bar chart. The bar's widths are attributes, because the content
/// security policy forbids inline styles.
#[derive(Template, Clone, Default)]
#[template(
    ext = "html",
    source = r#"
{%- if !bar.is_empty() %}<svg class="bar" aria-hidden="true" viewBox="0 0 100 1" preserveAspectRatio="none">
{%- for (kind, width) in bar %}<rect class="{{ kind }}" width="{{ width }}" height="1"/>{% endfor %}</svg>{% endif -%}
{%- if let Some(href) = href %}<a href="{{ href }}">{{ text }}</a>
{%- else if class.is_empty() %}{{ text }}
{%- else %}<span class="{{ class }}">{{ text }}</span>{% endif %}"#
)]
pub(crate) struct Phrase {
    text: String,
    href: Option<String>,
    class: &'static str,
    /// The class of each segment and the percentage at which it ends, widest first.
    bar: Vec<(&'static str, usize)>,
}

impl From<&str> for Phrase {
    fn from(text: &str) -> Self {
        Self { text: shown(text), ..Self::default() }
    }
}

impl From<String> for Phrase {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl Phrase {
    pub(crate) fn link(text: impl Display, href: String) -> Self {
        Self { href: Some(href), ..text.to_string().into() }
    }

    pub(crate) fn marked(class: &'static str, text: &str) -> Self {
        Self { class, ..text.into() }
    }

    /// Adds a bar with a segment per class and count. Segments have a minimum width, so that tiny shares stay visible.
    pub(crate) fn with_bar(self, parts: &[(&'static str, usize)]) -> Self {
        let all = parts.iter().map(|(_, count)| count).sum::<usize>().max(1);
        let ends = parts.iter().scan(0, |end, (class, count)| {
            *end += (100 * count).div_ceil(all).max(2);
            Some((*class, *end))
        });
        let mut bar: Vec<_> = ends.collect();
        bar.reverse();
        Self { bar, ..self }
    }
}

/// Replaces control characters, including bidirectional ones that could disguise the text.
pub(super) fn shown(text: &str) -> String {
    text.chars().map(|c| if matches!(c, '\t' | '\n') { c } else { printable_char(c) }).collect()
}

#[derive(Template)]
#[template(ext = "html", source = "<h2>{{ phrase|safe }}</h2>")]
pub(crate) struct Heading {
    pub(crate) phrase: Phrase,
}

#[derive(Template)]
#[template(ext = "html", source = "<pre>{{ text|safe }}</pre>")]
pub(crate) struct Preformatted {
    pub(crate) text: Phrase,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if !phrases.is_empty() %}<p class="{{ class }}"{% if class.contains("alert") %} role="alert"{% endif %}>
{%- for phrase in phrases %}{{ phrase|safe }} {% endfor %}</p>{% endif %}"#
)]
pub(crate) struct Paragraph {
    class: &'static str,
    phrases: Vec<Phrase>,
}

impl Paragraph {
    pub(crate) fn of(text: &str) -> Self {
        Self::marked("", text)
    }

    pub(crate) fn marked(class: &'static str, text: &str) -> Self {
        Self { class, phrases: vec![text.into()] }
    }

    pub(crate) fn links(phrases: impl IntoIterator<Item = Phrase>) -> Self {
        Self { class: "links", phrases: phrases.into_iter().collect() }
    }
}

/// A table. On a narrow screen, each row is shown as a list whose labels come from `data-label`.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if rows.is_empty() %}<p>None.</p>{% else -%}
<table><thead><tr>{% for label in head %}<th scope="col">{{ label }}</th>{% endfor %}</tr></thead><tbody>
{% for row in rows %}<tr>{% for cell in row %}<td data-label="{{ head[loop.index0] }}">{{ cell|safe }}</td>{% endfor %}</tr>
{% endfor %}</tbody></table>{% endif %}"#
)]
pub(crate) struct HtmlTable {
    head: Vec<&'static str>,
    rows: Vec<Vec<Phrase>>,
}

impl HtmlTable {
    pub(crate) fn new<const N: usize>(
        head: [&'static str; N],
        rows: impl IntoIterator<Item = [Phrase; N]>,
    ) -> Self {
        Self { head: head.into(), rows: rows.into_iter().map(Vec::from).collect() }
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = "<dl>{% for (label, value) in facts %}<dt>{{ label }}</dt><dd>{{ value|safe }}</dd>{% endfor %}</dl>"
)]
pub(crate) struct FactList {
    facts: Vec<(&'static str, Phrase)>,
}

impl FactList {
    /// Omits empty values.
    pub(crate) fn new(facts: impl IntoIterator<Item = (&'static str, Phrase)>) -> Self {
        Self { facts: facts.into_iter().filter(|(_, value)| !value.text.is_empty()).collect() }
    }
}
