//! Applies one change to the subcluster in the parameter `to`.

use ecconfigd_changes::NewFiles;
use ecconfigd_changes::prepare::MergedRevision;
use ecconfigd_control::Error;
use ecconfigd_control::push::DraftContent;
use ecconfigd_control::rollouts::local_status;
use ecconfigd_control::subclusters::{Administrator, PickPurpose, cherry_pick};
use ecconfigd_git::merge::revision::with_origin;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::GLOBAL;
use hyper::Response;

use super::revert::conflicts;
use super::{action_page, summary};
use crate::html::{ButtonStyle, EmptyState, HtmlForm, Notice, Page, Phrase, Tone};
use crate::pages::draft::{
    ConfirmationForm, ConsoleDraft, add_dry_run, add_failure, may_change, or_preview, previewed,
};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum number of secrets that a preview names.
const NAMED_SECRETS: usize = 20;

/// The subclusters to which the visitor may apply a revision of `source`.
pub(super) fn targets(visit: &Visit, source: &str) -> Vec<String> {
    let names = visit.app.store.names().into_iter().map(|name| name.to_string());
    let fits = |name: &str| source != GLOBAL && name != GLOBAL && name != source;
    names.filter(|name| fits(name) && may_change(visit, name)).collect()
}

fn merge(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    purpose: PickPurpose,
) -> Result<MergedRevision, Error> {
    let administrator = Administrator::check(&visit.app, &visit.visitor.caller)?;
    cherry_pick(&administrator, at.name, at.revision, visit.parameters.get("to"), purpose)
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
    if local_status(&visit.app, at.name).holds_back(at.revision) {
        let text = format!("A stop holds back this revision in {}.", at.name);
        page.add(Notice::new(Tone::Warning, text));
    }
    let form = HtmlForm::get("cherry-pick").hidden("s", at.name).hidden("r", at.revision);
    let form = form.select("to", "Target subcluster", to, targets.iter().zip(&targets));
    let style = if to.is_empty() { ButtonStyle::Primary } else { ButtonStyle::Plain };
    page.add(form.button(style, "", "Preview"));
    if !to.is_empty() {
        add_preview(visit, &at, info.subject(), &mut page)?;
    }
    Ok(page)
}

fn add_preview(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    message: String,
    page: &mut Page,
) -> Result<(), Error> {
    let to = visit.parameters.get("to");
    let target = visit.app.store.get(to)?;
    let merged = merge(visit, at, PickPurpose::Preview)?;
    if !merged.conflicts.is_empty() {
        let explanation = format!(
            "The lines or files that this revision changes are different in {to}. Cherry-pick \
             the earlier revisions first, or make the change in the editor."
        );
        page.add(conflicts(to, &merged.conflicts, &explanation));
        return Ok(());
    }
    let confirmation = ConfirmationForm {
        form: visit.form("cherry-pick", at).hidden("to", to),
        message,
        style: ButtonStyle::Primary,
        label: format!("Cherry-pick to {to}"),
    };
    let content = DraftContent::Files(NewFiles::Merged(&merged.changes));
    let draft = ConsoleDraft { visit, subcluster: &target, parent: merged.parent, content };
    if !merged.pending_secrets.is_empty() {
        // Without the secrets, a dry run cannot decide whether the commit will be accepted.
        page.add(confirmation.card(&draft, Some(to)));
        page.add(secrets_notice(to, &merged.pending_secrets));
        if !merged.changes.is_empty() {
            match draft.dry_run("") {
                Ok(response) => add_dry_run(page, to, &response),
                Err(error) => add_failure(page, &error),
            }
        }
    } else if merged.changes.is_empty() {
        let history = Phrase::link("See its history", url("history", &[("s", &to)]));
        let next = Phrase::from(format!("Subcluster {to} already has this change. ")) + history;
        page.add(EmptyState::new("Nothing to cherry-pick", next));
    } else {
        draft.add_preview(page, confirmation);
    }
    Ok(())
}

fn secrets_notice(target: &str, secrets: &[String]) -> Notice {
    let others = secrets.len().saturating_sub(NAMED_SECRETS);
    let others = (others > 0).then(|| format!("{others} more").into());
    let names =
        Phrase::join(", ", secrets.iter().take(NAMED_SECRETS).map(Phrase::typed).chain(others));
    let text = Phrase::from(format!("These secrets will be encrypted for {target}: ")) + names;
    Notice::new(
        Tone::Warning,
        text + "\nThe audit log will record this. The preview is computed without them.",
    )
}

pub(crate) fn submit(visit: &Visit) -> Result<Response<Body>, Error> {
    or_preview(visit, commit(visit), preview)
}

fn commit(visit: &Visit) -> Result<Response<Body>, Error> {
    let at = visit.location()?;
    let target = visit.app.store.get(visit.parameters.get("to"))?;
    // Checked before the merge, which reads secrets and may create a key.
    previewed(visit, target.head()?.revision)?;
    let typed = visit.parameters.get("message").trim();
    if typed.is_empty() {
        return Err(Error::BadRequest("a commit message is required".into()));
    }
    let info = visit.app.revision_info(&at.subcluster, at.revision)?;
    let merged = merge(visit, &at, PickPurpose::Commit)?;
    // The form has only the subject. Unless that was edited, keep the whole message.
    let text = if typed == info.subject().trim() { &info.message } else { typed };
    let message = with_origin(text, at.name, merged.origin.revision, merged.origin.commit.into());
    // Checked again, because another commit may have arrived since the first check.
    let parent = previewed(visit, merged.parent)?;
    let content = DraftContent::Files(NewFiles::Merged(&merged.changes));
    ConsoleDraft { visit, subcluster: &target, parent, content }.commit(&message)
}
