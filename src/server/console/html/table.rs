//! Tables and lists of facts.

use askama::Template;

use super::{EmptyState, Phrase};

/// A table. On a narrow screen, each row is shown as a list whose labels come from `data-label`.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if rows.is_empty() %}{% if let Some(empty) = empty %}{{ empty|safe }}{% endif %}{% else -%}
<table><thead><tr>{% for label in head %}<th scope="col">{{ label }}</th>{% endfor %}</tr></thead><tbody>
{% for row in rows %}<tr>{% for cell in row %}<td data-label="{{ head[loop.index0] }}">{{ cell|safe }}</td>{% endfor %}</tr>
{% endfor %}</tbody></table>{% endif %}"#
)]
pub(crate) struct HtmlTable {
    head: Vec<String>,
    rows: Vec<Vec<Phrase>>,
    empty: Option<EmptyState>,
}

impl HtmlTable {
    /// Columns whose cells are all empty are omitted, such as the actions for a reader.
    pub(crate) fn new<const N: usize>(
        head: [&str; N],
        rows: impl IntoIterator<Item = [Phrase; N]>,
    ) -> Self {
        fn used<T>(cells: impl IntoIterator<Item = T>, is_used: &[bool]) -> Vec<T> {
            cells
                .into_iter()
                .zip(is_used)
                .filter(|(_, is_kept)| **is_kept)
                .map(|(cell, _)| cell)
                .collect()
        }
        let rows = Vec::from_iter(rows);
        let is_used: [bool; N] =
            std::array::from_fn(|column| rows.iter().any(|row| !row[column].is_empty()));
        Self {
            head: used(head.map(str::to_owned), &is_used),
            rows: rows.into_iter().map(|row| used(row, &is_used)).collect(),
            empty: None,
        }
    }

    /// Sets what is shown if there are no rows.
    pub(crate) fn or_empty(self, heading: &str, next: impl Into<Phrase>) -> Self {
        Self { empty: Some(EmptyState::new(heading, next)), ..self }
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
        Self { facts: facts.into_iter().filter(|(_, value)| !value.is_empty()).collect() }
    }
}
