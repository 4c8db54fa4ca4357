//! Rejects retired phrases in the sources and the documentation.

use std::fs;
use std::path::{Path, PathBuf};

/// Each retired phrase, and what to write instead.
const RETIRED: [(&str, &str); 24] = [
    ("all the same", "anyway"),
    ("coming over", "migration"),
    ("follow only", "read replica"),
    ("for good", "permanently"),
    ("foregone", "precheck"),
    ("is as it was", "is unchanged"),
    ("judge", "validate, authorize or check"),
    ("judged", "validated, authorized or checked"),
    ("judgement", "validation"),
    ("judges", "validates, authorizes or checks"),
    ("mend", "repair"),
    ("mended", "repaired"),
    ("mistake", "error"),
    ("mistakes", "errors"),
    ("not its turn", "pending"),
    ("pair of eyes", "approval"),
    ("patience", "timeout, deadline or backoff"),
    ("put out", "remove"),
    ("runs other options", "drift"),
    ("stands alone", "is standalone"),
    ("tell errors", "print errors"),
    ("vote only", "witness"),
    ("wait for news", "long poll"),
    ("waits for news", "long poll"),
];

const CHECKED: [&str; 12] = [
    "CONTRIBUTING.md",
    "README.md",
    "SECURITY.md",
    "benches",
    "compat",
    "docs",
    "examples",
    "fuzz/README.md",
    "packaging",
    "src",
    "systemd",
    "tests",
];

#[test]
fn no_text_or_name_uses_a_retired_phrase() {
    let mut findings = Vec::new();
    for file in CHECKED.iter().flat_map(|path| files(Path::new(path))) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        if file != Path::new(file!()) {
            let text = format!("{}\n{text}", file.display());
            findings.extend(retired_phrases(&text).map(|(phrase, instead)| {
                format!("{}: replace \"{phrase}\" with \"{instead}\"", file.display())
            }));
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn phrases_are_found_in_prose_and_in_names() {
    for text in ["it stands\n/// alone", "PATIENCE", "fn put_out()", "TreeJudge", "run --vote-only"]
    {
        assert_eq!(retired_phrases(text).count(), 1, "{text}");
    }
    for text in ["amend", "input output", "unjudged=1"] {
        assert_eq!(retired_phrases(text).count(), 0, "{text}");
    }
}

fn retired_phrases(text: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let words = words(text);
    RETIRED.into_iter().filter(move |(phrase, _)| words.contains(&format!(" {phrase} ")))
}

/// The words of prose and of identifiers in lower case, with one space before and after each.
fn words(text: &str) -> String {
    let mut words = String::from(" ");
    let mut previous = ' ';
    for c in text.chars().chain([' ']) {
        let is_boundary = !c.is_alphabetic() || (c.is_uppercase() && previous.is_lowercase());
        if is_boundary && !words.ends_with(' ') {
            words.push(' ');
        }
        if c.is_alphabetic() {
            words.push(c.to_ascii_lowercase());
        }
        previous = c;
    }
    words
}

fn files(path: &Path) -> Vec<PathBuf> {
    if !path.is_dir() {
        assert!(path.exists(), "{}", path.display());
        return vec![path.to_owned()];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files(&entry.unwrap().path())).collect()
}
