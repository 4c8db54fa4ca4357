//! Tells of mistakes in a change before it is sent, and of those that only the server has found.

use std::io::stderr;

use ecconfigd_client as client;
use ecconfigd_momentum::config::Severity;
use ecconfigd_validation::{Report, human, human_in};

use super::colours::Colours;
use crate::session::Session;
use crate::validate::Comparison;

/// Shows what is wrong with a change; with `--quiet`, errors only.
pub fn tell_mistakes(session: &Session, comparison: &Comparison<'_>, report: &Report) {
    let mut report = report.clone();
    if session.output.is_quiet {
        report.diagnostics.retain(|found| found.diagnostic.severity == Severity::Error);
    }
    let content = |path: &str| comparison.content(path);
    session.told.borrow_mut().push_str(&human(&report, &content));
    session.output.error_text(&human_in(&report, &content, Colours::look(&stderr())));
}

/// Shows the lines of the server about a push that the person does not know yet. Of a push that is repeated, nothing;
/// with `--quiet`, only why one was refused.
pub fn tell_server_words<T>(session: &Session, said: &str, result: &Result<T, client::Error>) {
    let is_told = match result {
        Ok(_) => !session.output.is_quiet,
        Err(error) => !matches!(error, client::Error::Stale { .. }),
    };
    if is_told {
        session.output.error_text(&unknown(said, &session.told.borrow()));
    }
}

/// The paragraphs that are not in `told`, without the lines about the new revision: eccfg has its own.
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
    fn what_was_shown_before_is_not_repeated() {
        let one = "warning[comma]: one\n  --> a.conf:1:1\n";
        let two = "error[comma]: two\n  --> b.conf:1:1\n";
        let said = format!("{one}\n{two}\nCommitted revision 2.\nAuthor: Jane (by admin)\n");
        assert_eq!(unknown(&said, ""), format!("{one}\n{two}").trim_end());
        assert_eq!(unknown(&said, &format!("{one}\n1 warning in 1 file\n")), two.trim_end());
        assert_eq!(unknown(&said, &format!("{one}\n{two}\n")), "");
        assert_eq!(unknown("Committed revision 2.\n", ""), "");
    }
}
