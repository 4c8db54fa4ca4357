//! A unified diff that the server has already masked and escaped, shown like any other diff. Reviewers approve what
//! they see here, so nothing is ever left out.

use askama::Template;

use super::code::{MAX_LINE, SourceFile};
use super::diff::{DiffTable, differing};
use super::{Card, Paragraph, Phrase, Preformatted, Tone};

/// A longer patch is shown as plain text, because the markup of a line is many times its size.
const MAX_HIGHLIGHTED_LINES: usize = 4_000;

/// A card for each file of a patch.
#[derive(Template)]
#[template(ext = "html", source = "{% for card in cards %}{{ card|safe }}{% endfor %}")]
pub(crate) struct PatchView {
    cards: Vec<Card>,
}

impl PatchView {
    pub(crate) fn new(subcluster: &str, patch: &str) -> Self {
        let lines = Vec::from_iter(patch.lines().take(MAX_HIGHLIGHTED_LINES + 1));
        if lines.len() > MAX_HIGHLIGHTED_LINES || lines.iter().any(|line| line.len() > MAX_LINE) {
            let card = Card::new("Text diff").with(Preformatted { text: patch.into() });
            return Self { cards: vec![card] };
        }
        // Each line of content starts with a sign, so a file cannot imitate a header.
        let files = lines.chunk_by(|_, next| !next.starts_with("diff --git "));
        Self { cards: files.map(|lines| file_card(subcluster, lines)).collect() }
    }
}

fn file_card(subcluster: &str, lines: &[&str]) -> Card {
    let mut parts = lines.chunk_by(|_, next| !next.starts_with("@@ "));
    let header = parts.next().unwrap_or_default();
    // Both names are the same, and may contain spaces.
    let names = header.first().and_then(|line| line.strip_prefix("diff --git a/"));
    let path = names.and_then(|it| it.get(..it.len().saturating_sub(" b/".len()) / 2));
    let path = path.unwrap_or_default();
    let mut card = Card::new(path);
    for line in header.iter().skip(1) {
        card = match line.split(' ').take(2).collect::<Vec<_>>()[..] {
            ["---" | "+++", _] => card,
            ["new", "file"] => card.action(Phrase::muted("New file")),
            ["deleted", "file"] => card.action(Phrase::badge(Tone::Warning, "Deleted")),
            _ => card.with(Paragraph::muted(*line)),
        };
    }
    let path = format!("{subcluster}/{path}");
    let (mut rows, mut notes) = (Vec::new(), Vec::new());
    for hunk in parts {
        rows.extend((!rows.is_empty()).then_some((false, None, None)));
        rows.extend(hunk_table(&path, hunk).rows);
        let unterminated = hunk.windows(2).filter(|pair| pair[1].starts_with('\\'));
        notes.extend(unterminated.filter_map(|pair| match pair[0].chars().next() {
            Some('-') => Some("The old version has no newline at its end."),
            Some('+') => Some("The new version has no newline at its end."),
            _ => None,
        }));
    }
    if !rows.is_empty() {
        card = card.with(DiffTable { rows });
    }
    card.with(Paragraph::muted(notes.join(" ")))
}

/// `hunk` starts with its `@@` line.
fn hunk_table(path: &str, hunk: &[&str]) -> DiffTable {
    let starts = [1, 2].map(|word| {
        let start = hunk[0].split(' ').nth(word).and_then(|it| it.get(1..)?.split(',').next());
        start.and_then(|number| number.parse().ok()).unwrap_or(1)
    });
    let (mut texts, mut counts) = ([String::new(), String::new()], [0, 0]);
    let mut rows: Vec<(bool, [Option<usize>; 2])> = Vec::new();
    // The first removed line that has not been paired with an added line yet.
    let mut unpaired = 0;
    let lines = hunk[1..].iter().filter_map(|line| line.split_at_checked(1));
    for (sign, text) in lines.filter(|(sign, _)| *sign != "\\") {
        let indexes = [(0, "+"), (1, "-")].map(|(side, other)| {
            (sign != other).then(|| {
                texts[side].extend([text, "\n"]);
                counts[side] += 1;
                counts[side] - 1
            })
        });
        match sign {
            "-" => rows.push((true, indexes)),
            "+" if unpaired < rows.len() => {
                rows[unpaired].1[1] = indexes[1];
                unpaired += 1;
            }
            _ => {
                rows.push((sign == "+", indexes));
                unpaired = rows.len();
            }
        }
    }
    let files = [0, 1].map(|side| SourceFile::excerpt(path, &texts[side]));
    let row = |(is_changed, indexes): (bool, [Option<usize>; 2])| {
        let both = indexes[0].zip(indexes[1]);
        let marked = both.map(|(old, new)| differing(files[0].text_of(old), files[1].text_of(new)));
        let marked = marked.unwrap_or_default();
        let [old, new] = [0, 1].map(|side| {
            let line = |index| files[side].line(index, marked[side].clone());
            indexes[side].map(|index| line(index).numbered(starts[side] + index))
        });
        (is_changed, old, new)
    };
    DiffTable { rows: rows.into_iter().map(row).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str =
        "diff --git a/a b/c b/a b/c\n--- a/a b/c\n+++ b/a b/c\n@@ -70,1 +80,2 @@\n";

    #[test]
    fn content_that_looks_like_a_header_is_shown_with_its_line_number() {
        let patch = format!("{HEADER}--- old\n+++ new\n+diff --git a/x b/x\n");
        let html = PatchView::new("west", &patch).to_string();
        for text in [">a b/c<", "old", "new", "diff --git a/x b/x", ">70<", ">81<"] {
            assert!(html.contains(text), "{text} is missing from {html}");
        }
        assert_eq!(html.matches("<section").count(), 1);
    }

    #[test]
    fn long_lines_and_long_patches_are_shown_to_their_end() {
        for filler in ["x".repeat(MAX_LINE), "\n+".repeat(MAX_HIGHLIGHTED_LINES)] {
            let html = PatchView::new("west", &format!("{HEADER}+{filler}last\n")).to_string();
            assert!(html.contains("last"));
        }
    }
}
