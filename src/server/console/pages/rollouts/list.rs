//! The current and past rollouts of all subclusters, or of the one in `s`.

use std::cmp::Reverse;

use ecconfigd_api::{Release, RolloutPhase, RolloutRecord, RolloutStatus};
use ecconfigd_base::message::shorten;
use ecconfigd_base::time::duration;
use ecconfigd_control::{Error, rollouts};
use ecconfigd_momentum::GLOBAL;

use super::badges::{is_unsettled, outcome_badge};
use super::{next_step, rollout_badge};
use crate::html::{ButtonStyle, Card, HtmlForm, HtmlTable, Page, Phrase};
use crate::pages::phrases::ago;
use crate::parameters::url;
use crate::visit::Visit;

/// Past rollouts per page.
const ROWS: usize = 30;
/// Maximum length of the reason for a stop, in characters.
const MAX_REASON: usize = 160;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let chosen = visit.parameters.get("s");
    let all = visit.app.store.names();
    let mut page = Page::live("Rollouts");
    if !chosen.is_empty() {
        visit.app.store.get(chosen)?;
        page.breadcrumbs = vec![chosen.into()];
    }
    let all = Vec::from_iter(all.iter().map(|name| name.as_str()));
    let choices = [("", "All")].into_iter().chain(all.iter().map(|name| (*name, *name)));
    let filter = HtmlForm::get("rollouts").select("s", "Subcluster", chosen, choices);
    page.action(filter.button(ButtonStyle::Plain, "", "Show"));
    let names = Vec::from_iter(all.into_iter().filter(|name| chosen.is_empty() || *name == chosen));

    let statuses = Vec::from_iter(names.iter().map(|name| visit.rollout(name)));
    let table = current(visit, &statuses)
        .or_empty("No rollout is in progress", idle_explanation(&statuses));
    page.section("Current", table);
    page.add(past_card(visit, &names));
    Ok(page)
}

fn idle_explanation(statuses: &[RolloutStatus]) -> Phrase {
    let frozen: Vec<&str> = statuses
        .iter()
        .filter(|status| status.freeze)
        .map(|status| status.subcluster.as_str())
        .collect();
    if !frozen.is_empty() {
        format!("A freeze holds back new changes to {}.", frozen.join(", ")).into()
    } else {
        "The next commit starts one.".into()
    }
}

fn past_card(visit: &Visit, names: &[&str]) -> Card {
    let histories =
        Vec::from_iter(names.iter().map(|name| (*name, rollouts::history(&visit.app, name))));
    let mut past = Vec::new();
    for (name, history) in &histories {
        past.extend(history.iter().map(|record| (*name, record)));
    }
    past.sort_by_key(|(_, record)| Reverse(record.ended));
    let (shown, links) = visit.paged(past.len(), ROWS);
    let rows = past[shown].iter().map(|(name, record)| past_row(visit, name, record));
    let table = HtmlTable::new(["Rollout", "Change", "Outcome", "Started", "Duration"], rows);
    let table = table.or_empty(
        "No rollout has ended yet",
        "Each one is listed here when it completes or stops.",
    );
    Card::new("Past").with(table).with(links)
}

/// For `global`, adds the subclusters that the revision is being rolled out to.
pub(super) fn add_participants(visit: &Visit, status: &RolloutStatus, page: &mut Page) {
    if !status.subclusters.is_empty() {
        page.section("Subclusters", current(visit, &status.subclusters));
    }
}

/// The rollouts that have not settled, with those that need an administrator first.
fn current(visit: &Visit, statuses: &[RolloutStatus]) -> HtmlTable {
    let mut statuses = Vec::from_iter(statuses.iter().filter(|status| is_unsettled(status)));
    statuses.sort_by_key(|status| match status.state {
        RolloutPhase::Stopped => 0,
        RolloutPhase::Blocked => 1,
        RolloutPhase::Paused => 2,
        _ => 3,
    });
    let row = |status: &RolloutStatus| {
        let name = &*status.subcluster;
        let release = status.release?;
        let progress = match (&status.waiting, &status.reason) {
            (None, Some(reason)) => shorten(reason, MAX_REASON).into(),
            _ => next_step(status),
        };
        let link = Phrase::link(
            format_args!("{name} r{}", release.own.revision),
            url("rollout", &[("s", &name)]),
        );
        Some([link, change(visit, name, release, status.stable), rollout_badge(status), progress])
    };
    HtmlTable::new(["Rollout", "Change", "State", "Progress"], statuses.into_iter().filter_map(row))
}

fn past_row(visit: &Visit, name: &str, record: &RolloutRecord) -> [Phrase; 5] {
    let revision = record.release.own.revision;
    let href = url("rollout", &[("s", &name), ("r", &revision), ("started", &record.started)]);
    let reason =
        record.reason.as_ref().map(|reason| Phrase::marked("detail", &shorten(reason, MAX_REASON)));
    [
        Phrase::link(format_args!("{name} r{revision}"), href),
        change(visit, name, record.release, Some(record.base)),
        Phrase::join(" ", [outcome_badge(record.outcome)].into_iter().chain(reason)),
        ago(record.started.cast_signed()),
        duration(record.ended.saturating_sub(record.started)).into(),
    ]
}

/// The subject and author of the release's own revision, or of its `global` one if only that is new.
fn change(visit: &Visit, name: &str, release: Release, stable: Option<Release>) -> Phrase {
    let (name, revision, prefix) = if name != GLOBAL
        && stable.is_some_and(|stable| stable.own.revision == release.own.revision)
    {
        (GLOBAL, release.global.revision, format!("global r{}: ", release.global.revision))
    } else {
        (name, release.own.revision, String::new())
    };
    let info = visit
        .app
        .store
        .get(name)
        .and_then(|subcluster| visit.app.revision_info(&subcluster, revision));
    let Ok(info) = info else { return Phrase::default() };
    let author = Phrase::marked("detail", &visit.app.author(name, &info));
    Phrase::from(prefix) + info.subject() + " " + author
}
