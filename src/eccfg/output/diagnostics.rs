//! Prints diagnostics, both from local validation and from the server.

use std::io::stderr;

use ecconfigd_client as client;
use ecconfigd_momentum::config::Severity;
use ecconfigd_validation::{Report, human, human_styled};

use super::color::Colours;
use crate::session::Session;
use crate::validate::Comparison;

/// Prints the diagnostics for a change. With `--quiet`, prints only errors.
pub fn tell_mistakes(session: &Session, comparison: &Comparison<'_>, report: &Report) {
    let mut report = report.clone();
    if session.output.is_quiet {
        report.diagnostics.retain(|found| found.diagnostic.severity == Severity::Error);
    }
    let content = |path: &str| comparison.content(path);
    session.told.borrow_mut().push_str(&human(&report, &content));
    session.output.error_text(&human_styled(&report, &content, Colours::look(&stderr())));
}

/// Prints the server's messages about a push, except those already shown. Prints nothing for a push that will be
/// retried, and with `--quiet` only the reasons for a rejection.
pub fn tell_server_words<T>(session: &Session, said: &str, result: &Result<T, client::Error>) {
    let is_told = match result {
        Ok(_) => !session.output.is_quiet,
        Err(error) => !matches!(error, client::Error::Stale { .. }),
    };
    if is_told {
        session.output.error_text(&unknown(said, &session.told.borrow()));
    }
}

/// The paragraphs of `server_output` that are not in `shown`. Omits the revision and author, which eccfg prints itself.
fn unknown(said: &str, told: &str) -> String {
    let is_of_revision = |line: &&str| {
        ["Committed revision ", "Author: ", "Authors: "].iter().any(|it| line.starts_with(it))
    };
    let lines: Vec<&str> = said.lines().filter(|line| !is_of_revision(line)).collect();
    let lines = lines.join("\n");
    let paragraphs = lines.split("\n\n").map(str::trim_end);
    let new = paragraphs.filter(|paragraph| !paragraph.is_empty() && !told.contains(paragraph));
    new.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::unknown;

    #[test]
    fn diagnostics_are_not_repeated() {
        let one = "warning[comma]: one\n  --> a.conf:1:1\n";
        let two = "error[comma]: two\n  --> b.conf:1:1\n";
        let said = format!("{one}\n{two}\nCommitted revision 2.\nAuthor: Jane (via admin)\n");
        assert_eq!(unknown(&said, ""), format!("{one}\n{two}").trim_end());
        assert_eq!(unknown(&said, &format!("{one}\n1 warning in 1 file\n")), two.trim_end());
        assert_eq!(unknown(&said, &format!("{one}\n{two}\n")), "");
        assert_eq!(unknown("Committed revision 2.\n", ""), "");
    }
}
