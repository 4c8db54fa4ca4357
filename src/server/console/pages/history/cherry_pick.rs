//! Applies one change to the subcluster in the parameter `to`.

use ecconfigd_api::{CommitRequest, SubclusterRevision};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::Subcluster;
use hyper::Response;

use super::{action_page, summary};
use crate::html::{ButtonStyle, EmptyState, HtmlForm, Page};
use crate::pages::draft::{ConfirmationForm, ConsoleDraft, may_change, or_preview, previewed};
use crate::visit::{BrowsedLocation, Visit};

/// The subclusters to which the visitor may apply a revision of `source`.
pub(super) fn targets(visit: &Visit, source: &str) -> Vec<String> {
    let names = visit.app.store.names().into_iter().map(|name| name.to_string());
    let fits = |name: &str| source != GLOBAL && name != GLOBAL && name != source;
    names.filter(|name| fits(name) && may_change(visit, name)).collect()
}

fn draft<'a>(
    visit: &'a Visit,
    at: &BrowsedLocation<'_>,
    target: &'a Subcluster,
) -> Result<ConsoleDraft<'a>, Error> {
    let cherry_pick =
        Some(SubclusterRevision { subcluster: at.name.to_owned(), revision: at.revision });
    let expected_revision = target.head()?.revision;
    let request = CommitRequest { expected_revision, cherry_pick, ..CommitRequest::default() };
    Ok(ConsoleDraft { visit, subcluster: target, request })
}

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    preview(visit, None)
}

fn preview(visit: &Visit, failure: Option<&Error>) -> Result<Page, Error> {
    let at = visit.location()?;
    let to = visit.parameters.get("to");
    let info = visit.app.revision_info(&at.subcluster, at.revision)?;
    let title = format!("Cherry-pick revision {} of {}", at.revision, at.name);
    let mut page = action_page(&at, title, "Cherry-pick", failure);
    page.subtitle = summary(visit, at.name, &info);
    let targets = targets(visit, at.name);
    if targets.is_empty() {
        let next = "A revision can be applied to another subcluster, but not to or from global.";
        page.add(EmptyState::new("No subcluster to apply it to", next));
        return Ok(page);
    }
    let form = HtmlForm::get("cherry-pick").hidden("s", at.name).hidden("r", at.revision);
    let form = form.select("to", "Target subcluster", to, targets.iter().zip(&targets));
    let style = if to.is_empty() { ButtonStyle::Primary } else { ButtonStyle::Plain };
    page.add(form.button(style, "", "Preview"));
    if !to.is_empty() {
        let confirmation = ConfirmationForm {
            form: visit.form("cherry-pick", &at).hidden("to", to),
            message: info.subject(),
            style: ButtonStyle::Primary,
            label: format!("Cherry-pick to {to}"),
        };
        draft(visit, &at, &*visit.app.store.get(to)?)?.add_preview(&mut page, confirmation);
    }
    Ok(page)
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    or_preview(visit, commit(visit), preview)
}

fn commit(visit: &Visit) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let target = visit.app.store.get(visit.parameters.get("to"))?;
    let draft = draft(visit, &at, &target)?;
    previewed(visit, draft.request.expected_revision)?;
    let typed = visit.parameters.get("message").trim();
    // The form has only the subject. Unless that was edited, keep the whole message.
    let is_edited = typed != visit.app.revision_info(&at.subcluster, at.revision)?.subject().trim();
    draft.commit(if is_edited { typed } else { "" })
}
