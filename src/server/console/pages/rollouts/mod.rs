//! Rollouts: the list, the live page of one rollout, and the commands that control it.

mod badges;
pub(super) mod choice;
mod commands;
mod gates;
mod list;
mod progress;
mod shown;
mod timeline;

use ecconfigd_api::IncludedRevision;
use ecconfigd_control::Error;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;

pub(super) use self::badges::{is_unsettled, outcome, rollout_badge};
pub(super) use self::commands::{buttons, confirm_promotion, submit};
pub(super) use self::list::page as list;
pub(super) use self::progress::next_step;
use self::shown::{ChangedRange, ShownRollout};
use super::phrases::{ago, revision_link};
use super::{preview, undo};
use crate::html::{Card, CardGrid, EmptyState, HtmlTable, Page, Paragraph, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

/// The rollout that `started` or `r` selects, by default the latest.
pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let name = at.name;
    let Some(shown) = ShownRollout::select(visit, name)? else {
        return Ok(missing(name, at.revision));
    };
    let mut page = Page::live(shown.title());
    page.breadcrumbs = breadcrumbs(name, shown.release.own.revision);
    page.subtitle = subtitle(&shown);
    page.badge = match &shown.record {
        Some(record) if !shown.is_current => badges::outcome_badge(record.outcome),
        _ => rollout_badge(&shown.status),
    };
    let actions = [undo::button(visit, &shown.status), buttons(visit, &shown.status)];
    page.action(Phrase::join("", actions));
    progress::add_failed_nodes(visit, &shown, &mut page);
    progress::add_state(&shown, &mut page);
    progress::add_waves(&shown, &mut page);
    list::add_participants(visit, &shown.status, &mut page);
    gates::add_charts(visit, &shown, &mut page);
    gates::add_results(&shown, &mut page);
    add_changes(visit, &shown, &mut page)?;
    page.add(CardGrid::wide([revisions(&shown)].into_iter().chain(timeline::card(visit, &shown))));
    Ok(page)
}

fn missing(name: &str, revision: u64) -> Page {
    let mut page = Page::live(format!("Rollout of {name}"));
    page.breadcrumbs = breadcrumbs(name, revision);
    let next =
        Phrase::from("The revision needed no rollout, was part of another one, or is too old. ")
            + Phrase::link("Show the history", url("history", &[("s", &name)]));
    page.add(EmptyState::new("No rollout is recorded", next));
    page
}

fn breadcrumbs(name: &str, revision: u64) -> Vec<Phrase> {
    vec![Phrase::link(name, url("rollouts", &[("s", &name)])), format!("r{revision}").into()]
}

fn subtitle(shown: &ShownRollout) -> Phrase {
    let mut parts = Vec::new();
    for ChangedRange { name, from, to } in shown.ranges() {
        parts.push(format!("{name} r{from} → r{to}").into());
    }
    if let Some(newest) = shown.revisions().next() {
        parts.push(format!("by {}", newest.author).into());
    }
    if let Some(time) = shown.status.started {
        parts.push(Phrase::from("started ") + ago(time.cast_signed()));
    }
    if let Some(time) = shown.status.expected_end {
        parts.push(Phrase::from("expected to finish ") + timeline::soon(time));
    }
    Phrase::join(" · ", parts)
}

/// Adds the effective diff of each repository that the release changes.
fn add_changes(visit: &Visit, shown: &ShownRollout, page: &mut Page) -> Result<(), Error> {
    for ChangedRange { name, from, to } in shown.ranges() {
        preview::add_revisions(visit, page, name, from, to)?;
    }
    Ok(())
}

/// The revisions in the release, and those that are queued behind it.
fn revisions(shown: &ShownRollout) -> Card {
    let row = |included: &IncludedRevision| {
        let mut link = revision_link(&included.subcluster, included.revision);
        if !shown.contains(included) {
            link = link + " " + Phrase::muted("(queued)");
        }
        [link, Phrase::from(&included.subject), Phrase::from(&included.author)]
    };
    let name = &shown.status.subcluster;
    let includes = &shown.status.includes;
    let mut card = Card::new("Revisions");
    if includes.is_empty() {
        let mut links = revision_link(name, shown.release.own.revision);
        if name != GLOBAL {
            links = links + " with " + revision_link(GLOBAL, shown.release.global.revision);
        }
        return card.with(Paragraph::of(links));
    }
    card = card.with(HtmlTable::new(["Revision", "Message", "Author"], includes.iter().map(row)));
    for ChangedRange { name, from, to } in shown.ranges() {
        let label = format!("Text diff of {name} ({})", counted((to - from) as usize, "revision"));
        let href = url("compare", &[("s", &name), ("from", &from), ("r", &to)]);
        card = card.action(Phrase::link(label, href));
    }
    card
}
