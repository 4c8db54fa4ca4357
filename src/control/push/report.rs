//! The status report for a push, including the lines that git prints after `remote:`.

use ecconfigd_api::{Problem, PushNotice};
use ecconfigd_git::protocol::{FORCE_INVALID, PushRequest, RefCommand, RefResult, report};
use ecconfigd_repository::{Applied, BOOT, OtherAuthorRevisions, PushValidation, Verdict};

use super::Push;

/// Maximum number of authors listed in the message.
const MAX_AUTHORS: usize = 5;
/// The maximum number of rejections that are repeated on the side-band with their hints.
const MAX_EXPLAINED: usize = 3;

pub(crate) type CommandOutcome = Result<Applied, Problem>;

impl Push<'_> {
    pub(super) fn report_of(
        &self,
        request: &PushRequest,
        validation: &PushValidation,
        outcomes: Vec<CommandOutcome>,
    ) -> Vec<u8> {
        let account = &self.caller.account.name;
        let committed = committed(request, account, other_authors(&validation.verdicts), &outcomes);
        let hints = hint_lines(outcomes.iter().filter_map(|outcome| outcome.as_ref().err()));
        let message = findings_text(validation) + &hints + &committed;
        let finished = request.commands.iter().zip(outcomes);
        let results: Vec<_> = finished
            .map(|(command, outcome)| {
                result(command, outcome.err().map(|problem| problem.to_git_reason()))
            })
            .collect();
        report(request, Ok(()), &results, &message)
    }
}

/// Renders each distinct problem that has hints as `error:` and `hint:` lines. git's one-line reason cannot hold hints.
pub(super) fn hint_lines<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> String {
    let mut distinct = Vec::new();
    for problem in problems {
        if !problem.hints.is_empty()
            && distinct.len() < MAX_EXPLAINED
            && !distinct.contains(&problem)
        {
            distinct.push(problem);
        }
    }
    distinct.into_iter().map(|problem| problem.render() + "\n").collect()
}

/// The original's message for a new revision. If the push has revisions by other authors, a second line names them.
fn committed(
    request: &PushRequest,
    account: &str,
    other_authors: Option<&OtherAuthorRevisions>,
    outcomes: &[CommandOutcome],
) -> String {
    let mut finished = request.commands.iter().zip(outcomes);
    let boot = finished.find(|(command, _)| command.name == BOOT);
    let Some((_, Ok(Applied { head: Some(head), .. }))) = boot else { return String::new() };
    let committed = format!("{}\n", PushNotice::Committed(head.revision));
    let Some(OtherAuthorRevisions { authors, .. }) = other_authors else { return committed };
    let label = if authors.len() == 1 { "Author" } else { "Authors" };
    let named: Vec<&str> = authors.iter().take(MAX_AUTHORS).map(String::as_str).collect();
    let more = match authors.len() - named.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{committed}{label}: {}{more} (via {account})\n", named.join(", "))
}

/// The pushed revisions whose author is not the pushing account, if any.
pub(crate) fn other_authors(verdicts: &[Verdict]) -> Option<&OtherAuthorRevisions> {
    verdicts.iter().find_map(|verdict| match verdict {
        Verdict::Allowed { other_authors, .. } if !other_authors.commits.is_empty() => {
            Some(other_authors)
        }
        _ => None,
    })
}

/// A command's status line in the report.
pub(crate) fn result(command: &RefCommand, rejection: Option<String>) -> RefResult {
    RefResult { name: command.name.clone(), rejection }
}

/// The validation diagnostics, followed by their effect on the push.
fn findings_text(PushValidation { findings, forced, .. }: &PushValidation) -> String {
    let end = match forced {
        Some(reason) => {
            format!("warning: validation errors are overridden by {FORCE_INVALID}: {reason}\n")
        }
        None if findings.is_fatal => format!(
            "note: nothing was changed, and {FORCE_INVALID} does not override errors in the settings\n"
        ),
        None if findings.has_errors => format!(
            "note: nothing was changed\n\
             hint: to commit anyway, run `eccfg commit --force-invalid REASON` or `git push -o \
             {FORCE_INVALID}=REASON`\n\
             "
        ),
        None => String::new(),
    };
    format!("{}{end}", findings.text)
}
