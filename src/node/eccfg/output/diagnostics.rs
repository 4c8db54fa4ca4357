//! Prints diagnostics, both from local validation and from the server.

use std::io::stderr;

use ecconfigd_api::{BLOCKED_WARNING, BLOCKS_WARNING};
use ecconfigd_base::print;
use ecconfigd_client as client;
use ecconfigd_momentum::config::Severity;
use ecconfigd_validation::{Report, human_styled};

use super::color::Colors;
use crate::commit::next_step::ServerMessages;
use crate::session::Session;
use crate::validate::Comparison;

/// Prints the diagnostics for a change. With `--quiet`, prints only errors.
pub fn print_diagnostics(session: &Session, comparison: &Comparison<'_>, report: &Report) {
    let mut report = report.clone();
    if session.output.is_quiet {
        report.diagnostics.retain(|found| found.diagnostic.severity == Severity::Error);
    }
    let content = |path: &str| comparison.content(path);
    let text = human_styled(&report, &content, Colors::text_style(&stderr()));
    if !text.is_empty() {
        print::styled_stderr_line(text.trim_end_matches('\n'));
    }
}

/// Prints the server's messages about a push, except those already shown. Prints nothing for a push that will be
/// retried, and with `--quiet` only the reasons for a rejection. The rollout notice is printed later.
pub fn print_server_messages<T>(
    session: &Session,
    server_output: &str,
    result: &Result<T, client::Error>,
    messages: &mut ServerMessages,
) {
    let server_output = messages.take_notice(server_output);
    let wanted = match result {
        Ok(_) if session.output.is_quiet => blocking_warnings(server_output),
        Err(client::Error::Stale { .. }) => "",
        _ => server_output,
    };
    session.output.error_text(&unseen_paragraphs(wanted, &messages.shown_diagnostics));
}

/// The warnings about changes that will not be deployed, which follow the diagnostics. `--quiet` does not hide them.
fn blocking_warnings(server_output: &str) -> &str {
    let position = |warning| server_output.find(&format!("warning: {warning}"));
    let first = [BLOCKS_WARNING, BLOCKED_WARNING].into_iter().filter_map(position).min();
    first.map_or("", |start| &server_output[start..])
}

/// The paragraphs of `server_output` that are not in `shown`. Omits the revision and author, which eccfg prints itself.
fn unseen_paragraphs(server_output: &str, shown: &str) -> String {
    let is_revision_line = |line: &&str| {
        ["Committed revision ", "Author: ", "Authors: "]
            .iter()
            .any(|prefix| line.starts_with(prefix))
    };
    let lines: Vec<&str> = server_output.lines().filter(|line| !is_revision_line(line)).collect();
    let lines = lines.join("\n");
    let paragraphs = lines.split("\n\n").map(str::trim_end);
    let new = paragraphs.filter(|paragraph| !paragraph.is_empty() && !shown.contains(paragraph));
    new.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::unseen_paragraphs;

    #[test]
    fn diagnostics_are_not_repeated() {
        let one = "warning[comma]: one\n  --> a.conf:1:1\n";
        let two = "error[comma]: two\n  --> b.conf:1:1\n";
        let server_output =
            format!("{one}\n{two}\nCommitted revision 2.\nAuthor: postmaster (via admin)\n");
        assert_eq!(unseen_paragraphs(&server_output, ""), format!("{one}\n{two}").trim_end());
        assert_eq!(
            unseen_paragraphs(&server_output, &format!("{one}\n1 warning in 1 file\n")),
            two.trim_end()
        );
        assert_eq!(unseen_paragraphs(&server_output, &format!("{one}\n{two}\n")), "");
        assert_eq!(unseen_paragraphs("Committed revision 2.\n", ""), "");
    }
}
