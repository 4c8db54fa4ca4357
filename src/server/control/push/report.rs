//! The status report for a push, including the lines that git prints after `remote:`.

use ecconfigd_api::{Problem, PushNotice, SCHEDULED_NOTICE};
use ecconfigd_base::message::{Label, Message};
use ecconfigd_base::print::for_terminal;
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_changes::{OtherAuthorRevisions, PushValidation, Verdict};
use ecconfigd_git::protocol::{FORCE_INVALID, PushRequest, RefCommand, RefResult, report};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::schedule::countdown;
use ecconfigd_repository::{Applied, BOOT, Subcluster};

use super::{Push, PushOptions};
use crate::rollouts::RolloutNotice;

/// Maximum number of authors listed in the message.
const MAX_AUTHORS: usize = 5;
/// The maximum number of rejections that are repeated on the side-band with their hints.
const MAX_EXPLAINED: usize = 3;

/// The branches that other git servers use by default, and that users therefore expect to be deployed.
const USUAL_BRANCHES: [&str; 2] = ["main", "master"];

pub(crate) type CommandOutcome = Result<Applied, Problem>;

impl Push<'_> {
    pub(super) fn report_of(
        &self,
        request: &PushRequest,
        validation: &PushValidation,
        outcomes: Vec<CommandOutcome>,
        notice: &RolloutNotice,
    ) -> Vec<u8> {
        let account = &self.caller.label();
        let committed = committed(request, account, other_authors(&validation.verdicts), &outcomes);
        let committed = committed + &scheduled(request, &outcomes).unwrap_or_default();
        let hints = hint_lines(outcomes.iter().filter_map(|outcome| outcome.as_ref().err()));
        let undeployed = undeployed(self.subcluster, &request.commands, &outcomes);
        let notice = notice.text().unwrap_or_default();
        // git passes the side-band to the terminal as it is.
        let message = for_terminal(
            (findings_text(validation) + &hints + &undeployed + &committed + &notice).as_bytes(),
        );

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

/// A note if the push has updated `main` or `master` to a commit that is not a revision. Empty otherwise.
fn undeployed(
    subcluster: &Subcluster,
    commands: &[RefCommand],
    outcomes: &[CommandOutcome],
) -> String {
    // If the same push has tried to update `boot`, its author knows.
    if commands.iter().any(|command| command.name == BOOT) {
        return String::new();
    }
    let note = |(RefCommand { name, new, .. }, outcome): (&RefCommand, &CommandOutcome)| {
        let branch =
            name.strip_prefix("refs/heads/").filter(|branch| USUAL_BRANCHES.contains(branch))?;
        (outcome.is_ok() && !new.is_zero() && subcluster.revision_of(*new).is_none()).then(|| {
            let note =
                Message::new(format!("{branch} was stored, but only the branch boot is deployed"))
                    .hint(format!("to deploy it, run `git push origin {new:.12}:{BOOT}`"));
            note.render(Label::Note, false) + "\n"
        })
    };
    commands.iter().zip(outcomes).find_map(note).unwrap_or_default()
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
    let committed = format!("{}\n", PushNotice { revision: head.revision });

    let authors = other_authors.map(|revisions| &revisions.authors);
    let Some(authors) = authors.filter(|authors| !authors.is_empty()) else { return committed };
    let label = if authors.len() == 1 { "Author" } else { "Authors" };
    let named: Vec<&str> = authors.iter().take(MAX_AUTHORS).map(String::as_str).collect();
    let more = match authors.len() - named.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    format!("{committed}{label}: {}{more} (via {account})\n", named.join(", "))
}

/// Confirms the option `at`.
fn scheduled(request: &PushRequest, outcomes: &[CommandOutcome]) -> Option<String> {
    let [Ok(_)] = outcomes else { return None };
    let at = PushOptions::read(&request.options).ok()?.at?;
    let name = request.commands.first()?.name.strip_prefix(PROPOSALS)?;
    Some(format!("{SCHEDULED_NOTICE}{name} for {} ({}).\n", utc(at), countdown(at, unix_now())))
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
    let rejection = rejection.map(|reason| for_terminal(reason.as_bytes()));
    RefResult { name: command.name.clone(), rejection }
}

/// The validation diagnostics, followed by their effect on the push.
fn findings_text(PushValidation { findings, forced, .. }: &PushValidation) -> String {
    let end = match forced {
        Some(reason) => {
            format!("warning: validation errors are overridden by {FORCE_INVALID}: {reason}\n")
        }
        None if findings.is_fatal => Label::Note.line(format!(
            "nothing was changed, and {FORCE_INVALID} does not override errors in the settings\n"
        )),
        None if findings.has_errors => {
            let note = Message::new("nothing was changed").hint(format!(
                "to commit anyway, add `--force-invalid REASON` to the eccfg command, or run `git \
                 push -o {FORCE_INVALID}=REASON`"
            ));
            note.render(Label::Note, false) + "\n"
        }
        None => String::new(),
    };
    format!("{}{end}", findings.text)
}
