//! A diff of two versions of a file: side by side on wide screens, and unified on narrow ones.

use std::ops::Range;

use askama::Template;
use ecconfigd_momentum::masking::mask_change;
use ecconfigd_repository::Error;
use git2::{DiffOptions, Patch};

use super::code::{SourceFile, SourceLine};

/// The rows of a diff, which are rendered on demand.
pub(crate) struct DiffRows<'a> {
    files: [SourceFile<'a>; 2],
    rows: Vec<RowIndexes>,
}

/// The indexes of an old and a new line. A row with neither represents omitted lines.
#[derive(Clone, Copy, Default)]
struct RowIndexes {
    is_changed: bool,
    lines: [Option<usize>; 2],
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="code">
{% for (is_changed, old, new) in rows %}{% if old.is_none() && new.is_none() %}<div class="gap">…</div>{% else -%}
<div class="pair">
{%- if let Some(line) = old %}{% if *is_changed %}<del class="line">{{ line|safe }}</del>
{%- else %}<div class="line twin" aria-hidden="true">{{ line|safe }}</div>{% endif %}{% endif %}
{%- if let Some(line) = new %}{% if *is_changed %}<ins class="line">{{ line|safe }}</ins>
{%- else %}<div class="line">{{ line|safe }}</div>{% endif %}{% endif %}</div>{% endif %}
{% endfor %}</div>"#
)]
pub(super) struct DiffTable {
    pub(super) rows: Vec<(bool, Option<SourceLine>, Option<SourceLine>)>,
}

impl<'a> DiffRows<'a> {
    /// Compares the original texts, and shows them masked.
    ///
    /// # Errors
    /// If libgit2 runs out of memory.
    pub(crate) fn new(path: &str, old: &'a str, new: &'a str) -> Result<Self, Error> {
        let patch = Patch::from_buffers(
            old.as_bytes(),
            None,
            new.as_bytes(),
            None,
            Some(DiffOptions::new().force_text(true)),
        )?;
        let mut rows = Vec::new();
        for hunk in 0..patch.num_hunks() {
            rows.extend((hunk > 0).then(RowIndexes::default));
            // The first removed line that has not been paired with an added line yet.
            let mut unpaired = rows.len();
            for number in 0..patch.num_lines_in_hunk(hunk)? {
                let line = patch.line_in_hunk(hunk, number)?;
                let lines = [line.old_lineno(), line.new_lineno()].map(|it| Some(it? as usize - 1));
                match line.origin() {
                    '-' => rows.push(RowIndexes { is_changed: true, lines }),
                    '+' if unpaired < rows.len() => {
                        rows[unpaired].lines[1] = lines[1];
                        unpaired += 1;
                    }
                    sign @ ('+' | ' ') => {
                        rows.push(RowIndexes { is_changed: sign == '+', lines });
                        unpaired = rows.len();
                    }
                    _ => {}
                }
            }
        }
        let [before, after] = mask_change(old, new);
        let files = [(old, before), (new, after)];
        Ok(Self {
            files: files.map(|(text, masked)| SourceFile::with_masked(path, text, masked)),
            rows,
        })
    }

    pub(crate) fn count(&self) -> usize {
        self.rows.len()
    }

    /// Renders a range of rows.
    pub(crate) fn block(&self, range: Range<usize>) -> impl Template + use<> {
        let [old, new] = &self.files;
        let row = |&RowIndexes { is_changed, lines: [before, after] }: &RowIndexes| {
            let both = before
                .zip(after)
                .map(|(before, after)| differing(old.text_of(before), new.text_of(after)));
            let [removed, added] = both.unwrap_or_default();
            (
                is_changed,
                before.map(|it| old.line(it, removed)),
                after.map(|it| new.line(it, added)),
            )
        };
        DiffTable { rows: self.rows.iter().take(range.end).skip(range.start).map(row).collect() }
    }
}

/// The byte ranges of two lines that remain after removing their common leading and trailing words.
pub(super) fn differing(old: &str, new: &str) -> [Range<usize>; 2] {
    fn words(line: &str) -> impl DoubleEndedIterator<Item = &str> {
        line.split_inclusive(|c: char| !c.is_alphanumeric())
    }
    let same = |(old, new): (&str, &str)| (old == new).then_some(old.len());
    let start: usize = words(old).zip(words(new)).map_while(same).sum();
    let end: usize =
        words(&old[start..]).rev().zip(words(&new[start..]).rev()).map_while(same).sum();
    [start..old.len() - end, start..new.len() - end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_password_is_visible_but_masked_even_in_diagnostics() {
        let rows = DiffRows::new("default/a.conf", "secret = \"hidden1\"", "secret = \"hidden2");
        let html = rows.unwrap().block(0..9).to_string();
        assert!(html.contains("changed") && html.contains("unterminated string"), "{html}");
        assert!(!html.contains("hidden1") && !html.contains("hidden2"), "{html}");
    }

    proptest::proptest! {
        #[test]
        fn diff_renders_for_arbitrary_input(old in "[aä“\"#{=<\u{feff} \r\n]{0,40}", new in "[aä“\"#{=<\u{feff} \r\n]{0,40}") {
            let rows = DiffRows::new("default/a.conf", &old, &new).unwrap();
            assert_eq!(rows.count() == 0, old == new);
            assert!(!rows.block(0..usize::MAX).to_string().contains("<a"));
        }
    }
}
