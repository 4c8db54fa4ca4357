//! `docs/diagnostics.md` has a chapter for each code, and shows what is really said of its examples. After
//! a change, `UPDATE=1 cargo test --test diagnostics` writes the new texts into the page.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use ecconfigd_momentum::config::Code;
use ecconfigd_settings::ValidationSettings;
use ecconfigd_validation::{FileAnalysis, Files, Format, Site, analyze, human, validate_all};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/diagnostics.md");

/// The files of an example by their paths.
#[derive(Default)]
struct Example(BTreeMap<String, String>);

impl Files for Example {
    fn paths(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        Ok(Arc::new(analyze(format, self.0[path].as_bytes())))
    }
}

impl Example {
    fn report(&self) -> String {
        let site = Site::read(self).unwrap();
        let report = validate_all(&site, &ValidationSettings::default());
        human(&report, &|path| Some(self.0[path].clone().into_bytes()))
    }
}

/// The page with the texts that belong to its examples.
fn page_with_reports(page: &str) -> String {
    let (mut written, mut example) = (String::new(), Example::default());
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        written += &format!("{line}\n");
        let block = |lines: &mut std::str::Lines<'_>| -> String {
            lines.take_while(|line| *line != "```").map(|line| format!("{line}\n")).collect()
        };
        if let Some(path) = line.strip_prefix("```conf") {
            let content = block(&mut lines);
            written += &format!("{content}```\n");
            let path = if path.is_empty() { "ecelerity.conf" } else { path.trim() };
            example.0.insert(path.to_owned(), content);
        } else if line == "```text" {
            block(&mut lines);
            written += &format!("{}\n```\n", example.report().trim_end());
            example = Example::default();
        }
    }
    written
}

#[test]
fn the_page_shows_what_is_said_of_its_examples() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let expected = page_with_reports(&page);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(PAGE, &expected).unwrap();
    } else {
        assert!(
            page == expected,
            "docs/diagnostics.md is old: UPDATE=1 cargo test --test diagnostics"
        );
    }
}

#[test]
fn every_code_has_a_chapter_whose_example_shows_it() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let chapters = page.split("\n### ").skip(1);
    let chapters: BTreeMap<&str, &str> =
        chapters.filter_map(|text| text.split_once('\n')).collect();
    let codes: BTreeSet<&str> = Code::ALL.iter().map(|code| code.name()).collect();
    assert_eq!(chapters.keys().copied().collect::<BTreeSet<_>>(), codes);
    // What cannot stand in a page of Markdown, needs a key, or depends on what was there before.
    let without =
        ["not-utf8", "too-deep", "too-large", "needs-restart", "expired-certificate", "wrong-key"];
    for (code, text) in chapters.iter().filter(|(code, _)| !without.contains(code)) {
        assert!(text.contains(&format!("[{code}]")), "the example of {code} does not show it");
    }
}
