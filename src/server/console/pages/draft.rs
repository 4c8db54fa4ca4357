//! Previews and commits the changes that administrators make. They follow the same rules as a push.

use ecconfigd_api::{CommitOutcome, CommitRequest, CommitResponse, ErrorCode, Problem};
use ecconfigd_base::message::Message;
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::Subcluster;
use hyper::Response;

use super::rollouts::choice;
use super::{preview, proposal};
use crate::html::{ButtonStyle, Card, FieldKind, HtmlForm, Notice, Page, Phrase, Tone, see_other};
use crate::parameters::url;
use crate::visit::Visit;

/// A change on top of one revision.
pub(super) struct ConsoleDraft<'a> {
    pub(super) visit: &'a Visit,
    pub(super) subcluster: &'a Subcluster,
    /// What changes, and the revision that must still be the newest.
    pub(super) request: CommitRequest,
}

/// The form that confirms a preview.
pub(super) struct ConfirmationForm {
    /// Has the hidden fields that identify the change.
    pub(super) form: HtmlForm,
    /// The commit message, unless the visitor has typed another.
    pub(super) message: String,
    pub(super) style: ButtonStyle,
    pub(super) label: String,
}

impl ConsoleDraft<'_> {
    fn run(&self, message: &str, dry_run: bool) -> Result<CommitResponse, Error> {
        let app = &self.visit.app;
        let caller = &self.visit.visitor.caller;
        app.authorize(caller.actor(), Action::Push(self.subcluster.name().as_str()))?;
        let options = if dry_run { Vec::new() } else { choice::push_options(self.visit) };
        let request =
            CommitRequest { message: message.to_owned(), options, dry_run, ..self.request.clone() };
        match Administrator::check(app, caller)?.commit(self.subcluster, &request) {
            Err(Error::Problem(problem)) if problem.code == ErrorCode::Stale => Err(outdated()),
            response => response,
        }
    }

    /// What committing would do. Changes nothing.
    pub(super) fn dry_run(&self, message: &str) -> Result<CommitResponse, Error> {
        self.run(if message.trim().is_empty() { "Preview" } else { message }, true)
    }

    /// Commits, and redirects to the new revision. A change that needs approval redirects to its proposal.
    pub(super) fn commit(&self, message: &str) -> Result<Response<Body>, Error> {
        let response = self.run(message, false)?;
        let name = &response.subcluster;
        match (response.outcome, response.proposal, response.revision) {
            (_, Some(proposal), _) => Ok(see_other(&proposal::url_of(name, &proposal))),
            (CommitOutcome::Committed, _, Some(revision)) => {
                Ok(see_other(&url("revision", &[("s", &name), ("r", &revision)])))
            }
            _ => Err(Error::Rejected("no changes to commit".into())),
        }
    }

    /// Adds the confirmation, if the change can be committed, and below it the preview.
    pub(super) fn add_preview(&self, page: &mut Page, mut confirmation: ConfirmationForm) {
        let response = match self.dry_run(&confirmation.message) {
            Ok(response) => response,
            Err(error) => return add_failure(page, &error),
        };
        if response.proposal.is_none() && preview::can_commit(&response) {
            confirmation.label = preview::commit_label(&response, &confirmation.label);
            if response.needs_approval {
                confirmation.style = ButtonStyle::Primary;
            }
            page.add(confirmation.card(self, &response));
        }
        add_dry_run(page, &response.subcluster, &response);
    }
}

impl ConfirmationForm {
    /// The form names the draft's parent, so that it never acts on a revision that the preview did not include.
    fn card(self, draft: &ConsoleDraft<'_>, preview: &CommitResponse) -> Card {
        let visit = draft.visit;
        let typed = visit.parameters.get("message");
        // A link must not choose the message.
        let is_typed =
            !typed.is_empty() && visit.visitor.check_token(visit.parameters.get("token")).is_ok();
        let message = if is_typed { typed } else { &self.message };
        let form = self.form.hidden("newest", draft.request.expected_revision);
        let form = form.field(FieldKind::Text, "message", "Commit message", message);
        let form = choice::add_for(form.growing(), preview);
        Card::new("").with(form.button(self.style, "commit", self.label))
    }
}

/// Adds the result of a dry run.
pub(super) fn add_dry_run(page: &mut Page, subcluster: &str, response: &CommitResponse) {
    let Some(name) = &response.proposal else {
        return preview::add_dry_run(page, subcluster, response);
    };
    let link = Phrase::link(format_args!("proposal {name}"), proposal::url_of(subcluster, name));
    page.add(Notice::new(
        Tone::Pending,
        Phrase::from("This change is awaiting approval as ") + link + ".",
    ));
}

/// Shows why a change was not committed.
pub(super) fn add_failure(page: &mut Page, error: &Error) {
    // Do not report this as rejected, because the outcome may be unknown. The error message explains that.
    if error.status().is_server_error() {
        tracing::error!("cannot commit a change from the console: {}", error.chain());
        return page.fail(error.status(), error.public());
    }
    page.fail(error.status(), Message::new("Change rejected").because(error.public()));
}

/// Returns the result of a confirmation. After a failure, shows a current preview that starts with the error.
pub(super) fn or_preview(
    visit: &Visit,
    result: Result<Response<Body>, Error>,
    preview: impl FnOnce(&Visit, Option<&Error>) -> Result<Page, Error>,
) -> Result<Response<Body>, Error> {
    result.or_else(|error| match preview(visit, Some(&error)) {
        Ok(page) => Ok(visit.respond(&page)),
        Err(_) => Err(error),
    })
}

/// Checks that the submitted preview was based on revision `newest`, and returns it.
pub(super) fn previewed(visit: &Visit, newest: u64) -> Result<u64, Error> {
    visit.parameters.number("newest")?.filter(|shown| *shown == newest).ok_or_else(outdated)
}

/// Whether to offer the visitor changes to a subcluster.
pub(super) fn may_change(visit: &Visit, subcluster: &str) -> bool {
    let may = |action| visit.visitor.caller.may(&visit.app, action);
    may(Action::Commit) && may(Action::Push(subcluster))
}

fn outdated() -> Error {
    let message = Message::new("a newer revision has just been committed")
        .note("nothing was changed")
        .hint("review the change again before you confirm it");
    Problem::new(ErrorCode::Stale, message).into()
}
