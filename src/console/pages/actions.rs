//! Changes by administrators. They go through the same rules and validation as a push.

use ecconfigd_api::{
    CommitOutcome, ErrorCode, ReleaseId, RolloutAction, RolloutPhase, RolloutRequest, RolloutStatus,
};
use ecconfigd_control::Error;
use ecconfigd_control::push::{DraftCommit, Push};
use ecconfigd_control::rollouts::execute;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_repository::browse;
use ecconfigd_repository::{self as repository, NewFiles};
use ecconfigd_validation::counted;
use hyper::Response;
use tokio::runtime::Handle;

use super::changes::add_changes;
use super::phrases::revisions;
use crate::html::{HtmlForm, Page, Paragraph, see_other};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum number of undone revisions that are listed for a rollback.
const LISTED: usize = 50;

/// Adds the buttons for a revision.
pub(super) fn add_buttons(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    status: &RolloutStatus,
    page: &mut Page,
) {
    const ABORT: (RolloutAction, &str) = (RolloutAction::Abort, "Abort rollout");
    let buttons: &[_] = match status.state {
        _ if at.revision != at.newest => &[],
        RolloutPhase::Running | RolloutPhase::Blocked | RolloutPhase::Frozen => {
            &[(RolloutAction::Pause, "Pause rollout"), ABORT]
        }
        RolloutPhase::Paused => &[(RolloutAction::Resume, "Resume rollout"), ABORT],
        RolloutPhase::Stopped => &[(RolloutAction::Retry, "Retry rollout")],
        _ => &[],
    };
    // The form names the release on this page, so that a button never acts on a later one.
    if let Some(release) = buttons.first().and_then(|(action, _)| status.target(*action)) {
        let form = visit.form("rollout", at).hidden("own", release.own);
        let form = form.hidden("global", release.global);
        page.add(
            buttons.iter().fold(form, |form, (action, label)| form.button(action.into(), label)),
        );
    }
    if at.revision > 1 {
        page.add(
            HtmlForm::get("rollback")
                .hidden("s", at.name)
                .hidden("r", at.revision - 1)
                .button("", "Roll back to before this…"),
        );
    }
}

pub(super) fn rollout(visit: &Visit) -> Result<Response<Body>, Error> {
    let (at, caller) = (visit.location()?, &visit.visitor.caller);
    let command = match visit.parameters.get("do") {
        "pause" => RolloutAction::Pause,
        "resume" => RolloutAction::Resume,
        "abort" => RolloutAction::Abort,
        "retry" => RolloutAction::Retry,
        _ => return Err(Error::BadRequest("unknown rollout command".into())),
    };
    let commit = |name| Id::from_hex(visit.parameters.get(name).as_bytes());
    let release =
        commit("own").zip(commit("global")).map(|(own, global)| ReleaseId { own, global });
    let request = RolloutRequest { command, release, node: None };
    Handle::current().block_on(execute(&visit.app, caller, at.name, request))?;
    Ok(see_other(&at.url("revision", "")))
}

/// Shows what a rollback would undo, and asks for confirmation.
pub(super) fn confirm_rollback(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let title = format!("Roll {} back to revision {}", at.name, at.revision);
    let mut page = Page::new(format!("{title}?"));
    let undone = (at.revision + 1..=at.newest).rev();
    let heading = format!("This undoes {}", counted(undone.clone().count(), "revision"));
    let facts: Result<Vec<_>, _> =
        undone.take(LISTED).map(|number| browse::revision_info(&at.subcluster, number)).collect();
    page.section(&heading, revisions(visit, facts?.into_iter().map(|facts| (at.name, facts))));
    page.add(
        visit
            .form("rollback", &at)
            .hidden("newest", at.newest)
            .field("text", "message", "Message", title)
            .button("rollback", "Roll back"),
    );
    add_changes(visit, &at, at.newest, &mut page)?;
    Ok(page)
}

pub(super) fn rollback(visit: &Visit) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let shown = visit.parameters.number("newest")?.ok_or_else(outdated)?;
    commit(visit, &at, shown, NewFiles::FromRevision(at.revision))
}

/// Commits on top of revision `parent` with the form's message, and redirects to the new revision. A change that needs
/// approval becomes a proposal.
pub(super) fn commit(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    parent: u64,
    files: NewFiles<'_>,
) -> Result<Response<Body>, Error> {
    let (app, caller) = (&*visit.app, &visit.visitor.caller);
    let push = Push { app, subcluster: &at.subcluster, caller };
    let draft = DraftCommit::new(parent, files, visit.parameters.get("message"));
    let response = match push.commit_draft(&draft) {
        Err(Error::Problem(problem)) if problem.code == ErrorCode::Stale => return Err(outdated()),
        accepted => accepted?.response,
    };
    if response.outcome == CommitOutcome::Unchanged {
        return Err(repository::Error::BadRef("no changes to commit".into()).into());
    }
    let Some(name) = response.proposal else {
        return Ok(see_other(&url("revision", &[("s", &at.name), ("r", &(parent + 1))])));
    };
    let mut page = Page::new("Approval required");
    page.add(Paragraph::of(&format!(
        "Created proposal {name}. To approve it, another administrator must run: eccfg approve {name}"
    )));
    Ok(page.respond(Some(&visit.visitor)))
}

fn outdated() -> Error {
    repository::Error::BadRef(
        "a newer revision has just been committed\nnote: nothing was changed\nhint: reload the page to review it".into(),
    )
    .into()
}
