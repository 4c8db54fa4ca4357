//! Renders a diff: side by side on wide screens, and unified on narrow ones.

use std::ops::Range;

use askama::Template;
use ecconfigd_git::diff::{Diff, DiffLine, FileDiff, Hunk};

use super::code::{MAX_LINE, SourceFile, SourceLine};
use super::{Card, Paragraph, Phrase, Preformatted, Tone};

/// A longer diff is shown as plain text, because the markup of a line is many times its size.
const MAX_HIGHLIGHTED_LINES: usize = 4_000;

/// A card for each file of a diff. Reviewers approve what they see here, so nothing is ever left out.
#[derive(Template)]
#[template(ext = "html", source = "{% for card in cards %}{{ card|safe }}{% endfor %}")]
pub(crate) struct DiffView {
    cards: Vec<Card>,
}

/// The rows of one file's diff, which are rendered on demand.
pub(crate) struct DiffRows<'a> {
    /// Starts with the subcluster's name, and selects the syntax.
    path: String,
    file: &'a FileDiff,
    rows: Vec<Row>,
}

/// The indexes of a hunk, and of an old and a new line in it. A row with neither line represents omitted lines.
#[derive(Clone, Copy)]
struct Row {
    hunk: usize,
    old: Option<usize>,
    new: Option<usize>,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="code">
{% for row in rows %}{% if row.old.is_none() && row.new.is_none() %}<div class="gap">…</div>{% else -%}
<div class="pair">
{%- if let Some(line) = row.old %}{% if row.is_changed %}<del class="line">{{ line|safe }}</del>
{%- else %}<div class="line twin" aria-hidden="true">{{ line|safe }}</div>{% endif %}{% endif %}
{%- if let Some(line) = row.new %}{% if row.is_changed %}<ins class="line">{{ line|safe }}</ins>
{%- else %}<div class="line">{{ line|safe }}</div>{% endif %}{% endif %}</div>{% endif %}
{% endfor %}</div>"#
)]
struct DiffTable {
    rows: Vec<RenderedRow>,
}

struct RenderedRow {
    is_changed: bool,
    old: Option<SourceLine>,
    new: Option<SourceLine>,
}

impl DiffView {
    pub(crate) fn new(subcluster: &str, diff: &Diff) -> Self {
        let text = diff.text();
        if text.lines().count() > MAX_HIGHLIGHTED_LINES
            || text.lines().any(|line| line.len() > MAX_LINE)
        {
            let card = Card::new("Text diff").with(Preformatted { text: text.into() });
            return Self { cards: vec![card] };
        }
        let card =
            |file: &FileDiff| DiffRows::new(subcluster, file).card(&file.path, 0..usize::MAX);
        Self { cards: diff.files.iter().map(card).collect() }
    }
}

impl<'a> DiffRows<'a> {
    pub(crate) fn new(subcluster: &str, file: &'a FileDiff) -> Self {
        let mut rows = Vec::new();
        for (hunk, Hunk { lines, .. }) in file.hunks.iter().enumerate() {
            if hunk > 0 {
                rows.push(Row { hunk, old: None, new: None });
            }
            // The first removed line that has not been paired with an added line yet.
            let mut unpaired = rows.len();
            for (index, line) in lines.iter().enumerate() {
                let old = line.old_number.map(|_| index);
                let new = line.new_number.map(|_| index);
                if old.is_none() && unpaired < rows.len() {
                    rows[unpaired].new = new;
                    unpaired += 1;
                    continue;
                }
                rows.push(Row { hunk, old, new });
                if new.is_some() {
                    unpaired = rows.len();
                }
            }
        }
        Self { path: format!("{subcluster}/{}", file.path), file, rows }
    }

    pub(crate) fn count(&self) -> usize {
        self.rows.len()
    }

    /// Renders a range of rows, with the notes about the file.
    pub(crate) fn card(&self, heading: impl Into<Phrase>, range: Range<usize>) -> Card {
        let mut card = Card::new(heading);
        if self.file.is_added {
            card = card.action(Phrase::muted("New file"));
        } else if self.file.is_deleted {
            card = card.action(Phrase::badge(Tone::Warning, "Deleted"));
        }
        for note in &self.file.notes {
            card = card.with(Paragraph::muted(note));
        }
        let shown = self.rows.get(range.start..range.end.min(self.count())).unwrap_or_default();
        if !shown.is_empty() {
            card = card.with(self.table(shown));
        }
        let last_lines = self.file.hunks.last().map_or(&[][..], |hunk| &hunk.lines);
        for line in last_lines.iter().filter(|line| !line.has_line_feed()) {
            card = card.with(Paragraph::muted(match (line.old_number, line.new_number) {
                (_, None) => "The old version has no newline at its end.",
                (None, _) => "The new version has no newline at its end.",
                _ => "",
            }));
        }
        card
    }

    fn table(&self, shown: &[Row]) -> DiffTable {
        let mut rows = Vec::new();
        for in_hunk in shown.chunk_by(|row, next| row.hunk == next.hunk) {
            let lines = &self.file.hunks[in_hunk[0].hunk].lines;
            let old = self.version(lines, |line| line.old_number);
            let new = self.version(lines, |line| line.new_number);
            for row in in_hunk {
                let [removed, added] = match (row.old, row.new) {
                    (Some(before), Some(after)) => {
                        differing(old.text_of(before), new.text_of(after))
                    }
                    _ => Default::default(),
                };
                let before =
                    row.old.map(|index| old.line(index, removed).numbered(lines[index].old_number));
                let after =
                    row.new.map(|index| new.line(index, added).numbered(lines[index].new_number));
                rows.push(RenderedRow { is_changed: row.old != row.new, old: before, new: after });
            }
        }
        DiffTable { rows }
    }

    /// One version of a hunk. The lines of the other are empty, so that they cannot affect the syntax highlighting.
    fn version(
        &self,
        lines: &[DiffLine],
        number: fn(&DiffLine) -> Option<u32>,
    ) -> SourceFile<'static> {
        let text = |line: &DiffLine| number(line).map(|_| line.text()).unwrap_or_default() + "\n";
        SourceFile::excerpt(&self.path, lines.iter().map(text).collect())
    }
}

/// The byte ranges of two lines that remain after removing their common leading and trailing words.
fn differing(old: &str, new: &str) -> [Range<usize>; 2] {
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

    fn html(old: &str, new: &str) -> String {
        DiffView::new("west", &Diff::of_texts("a b/c.conf", old, new).unwrap()).to_string()
    }

    #[test]
    fn changed_password_is_visible_but_masked_even_in_diagnostics() {
        let invalid = "secret = \"hidden2";
        let mut html = html("secret = \"hidden1\"", invalid);
        html += &SourceFile::new("default/a.conf", invalid).line(0, 0..0).to_string();
        assert!(html.contains("changed**") && html.contains("unterminated string"), "{html}");
        assert!(!html.contains("hidden1") && !html.contains("hidden2"), "{html}");
    }

    #[test]
    fn content_that_looks_like_a_header_is_shown_with_its_line_number() {
        let same = "\n".repeat(69);
        let html =
            html(&format!("{same}-- before\n"), &format!("{same}++ after\ndiff --git a/x\n"));
        for text in [">a b/c.conf<", "before", "after", "--git", ">70<", ">71<"] {
            assert!(html.contains(text), "{text} is missing from {html}");
        }
        assert_eq!(html.matches("<section").count(), 1);
    }

    #[test]
    fn long_lines_and_long_patches_are_shown_to_their_end() {
        for filler in ["x".repeat(MAX_LINE), "\n".repeat(MAX_HIGHLIGHTED_LINES)] {
            assert!(html("", &format!("{filler}last\n")).contains("last"));
        }
    }

    proptest::proptest! {
        #[test]
        fn diff_renders_for_arbitrary_input(old in "[aä“\"#{=<\u{feff} \r\n]{0,40}", new in "[aä“\"#{=<\u{feff} \r\n]{0,40}") {
            let html = html(&old, &new);
            assert_eq!(html.contains("<del") || html.contains("<ins"), old != new);
            assert!(!html.contains("<a"));
        }
    }
}
