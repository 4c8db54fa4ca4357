//! Checks that `docs/diagnostics.md` has a section for each code and shows the real output for its examples. To
//! regenerate that output, run `UPDATE=1 cargo test --test diagnostics`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use ecconfigd_momentum::config::Code;
use ecconfigd_settings::ValidationSettings;
use ecconfigd_validation::{FileAnalysis, Files, Format, Site, analyze, human, validate_all};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/diagnostics.md");

/// The files of an example, by path.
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

/// The page with the current output for each example.
fn page_with_reports(page: &str) -> String {
    let mut written = String::new();
    let mut example = Example::default();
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
fn example_output_is_up_to_date() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let expected = page_with_reports(&page);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(PAGE, &expected).unwrap();
    } else {
        assert!(
            page == expected,
            "docs/diagnostics.md is out of date; run `UPDATE=1 cargo test --test diagnostics`"
        );
    }
}

#[test]
fn every_code_has_a_section_with_an_example() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let sections = page.split("\n### ").skip(1);
    let sections: BTreeMap<&str, &str> =
        sections.filter_map(|text| text.split_once('\n')).collect();
    let codes: BTreeSet<&str> = Code::ALL.iter().map(|code| code.name()).collect();
    assert_eq!(sections.keys().copied().collect::<BTreeSet<_>>(), codes);
    // These cannot be written in Markdown, need a private key or a password, or depend on an earlier revision.
    let without = [
        "password",
        "not-utf8",
        "too-deep",
        "too-large",
        "needs-restart",
        "delayed-effect",
        "missing-main-file",
        "no-listener",
        "removed-feature",
        "removed-peer",
        "expired-certificate",
        "private-key",
    ];
    for (code, text) in sections.iter().filter(|(code, _)| !without.contains(code)) {
        assert!(text.contains(&format!("[{code}]")), "the example of {code} does not show it");
    }
}
