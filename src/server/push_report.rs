//! The report on a push, with the message that the person sees behind `remote:`.

use ecconfigd_git::protocol::{PushRequest, RefCommand, RefResult, report};
use ecconfigd_repository::{Applied, BOOT, Judgement, OthersRevisions, Verdict};

use super::push_findings;

/// How many authors the message names.
const MAX_AUTHORS: usize = 5;

/// The outcome of a command: done, or why not.
pub(super) type CommandOutcome = Result<Applied, String>;

/// The report for the client of this account.
pub(super) fn report_of(
    request: &PushRequest,
    account: &str,
    judgement: &Judgement,
    outcomes: Vec<CommandOutcome>,
) -> Vec<u8> {
    let committed = committed(request, account, of_others(&judgement.verdicts), &outcomes);
    let message = push_findings::text(judgement) + &committed;
    let finished = request.commands.iter().zip(outcomes);
    let results: Vec<_> =
        finished.map(|(command, outcome)| result(command, outcome.err())).collect();
    report(request, Ok(()), &results, &message)
}

/// What the original said of a new revision. A second line names the authors, if the account has pushed
/// revisions of others.
fn committed(
    request: &PushRequest,
    account: &str,
    of_others: Option<&OthersRevisions>,
    outcomes: &[CommandOutcome],
) -> String {
    let mut finished = request.commands.iter().zip(outcomes);
    let boot = finished.find(|(command, _)| command.name == BOOT);
    let Some((_, Ok(Applied { head: Some(head), .. }))) = boot else { return String::new() };
    let committed = format!("Committed revision {}.\n", head.revision);
    let Some(OthersRevisions { authors, .. }) = of_others else { return committed };
    let label = if authors.len() == 1 { "Author" } else { "Authors" };
    let named: Vec<&str> = authors.iter().take(MAX_AUTHORS).map(String::as_str).collect();
    let more = match authors.len() - named.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{committed}{label}: {}{more} (by {account})\n", named.join(", "))
}

/// The revisions of a push that name another author than the account, if there are any.
pub(super) fn of_others(verdicts: &[Verdict]) -> Option<&OthersRevisions> {
    verdicts.iter().find_map(|verdict| match verdict {
        Verdict::Allowed { of_others, .. } if !of_others.commits.is_empty() => Some(of_others),
        _ => None,
    })
}

/// The line of a command in the report.
pub(super) fn result(command: &RefCommand, refused: Option<String>) -> RefResult {
    RefResult { name: command.name.clone(), refused }
}
