//! A text area with line numbers.

use std::collections::BTreeMap;

use askama::Template;

use super::Tone;

/// Empty rows below the text, so that lines can be added without JavaScript.
const SPARE_ROWS: usize = 10;
/// Lines after this one have no number until `editor.js` adds it.
const MAX_ROWS: usize = 10_000;

/// The field `content`. It is as tall as its gutter, so that both scroll together without JavaScript.
///
/// Browsers drop a newline right after `<textarea>`, so the template adds one to preserve a file's leading newline.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<label for="content">Content</label><div class="editor"><div class="gutter" aria-hidden="true">
{%- for number in 1..=rows %}<div{% if let Some(tone) = self.mark(number) %} class="marked {{ tone }}"{% endif %}>{{ number }}</div>{% endfor -%}
</div><textarea id="content" name="content" rows="{{ rows }}" wrap="off" spellcheck="false" autocapitalize="none">
{{ text }}</textarea></div><script src="/console/editor.js" defer></script>"#
)]
pub(crate) struct TextEditor<'a> {
    text: &'a str,
    rows: usize,
    marks: &'a BTreeMap<usize, Tone>,
}

impl<'a> TextEditor<'a> {
    /// `marks` has the numbers of the lines with diagnostics.
    pub(crate) fn new(text: &'a str, marks: &'a BTreeMap<usize, Tone>) -> Self {
        Self { text, rows: (text.lines().count() + SPARE_ROWS).min(MAX_ROWS), marks }
    }

    fn mark(&self, line: impl std::borrow::Borrow<usize>) -> Option<Tone> {
        self.marks.get(line.borrow()).copied()
    }
}
