//! One revision: its author and outcome, the nodes that run it, and its changes.

use std::collections::HashMap;

use ecconfigd_control::{Error, included, rollouts};
use ecconfigd_git::merge::revision::origin_of;
use ecconfigd_repository::RevisionInfo;
use ecconfigd_validation::counted;

use super::changes::add_changes;
use super::{breadcrumbs, cherry_pick, summary};
use crate::html::{
    ButtonStyle, Card, CardGrid, FactList, Page, Paragraph, Phrase, Preformatted, Tone,
};
use crate::pages::draft::may_change;
use crate::pages::phrases::{node_link, outcome, revision_link};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Maximum number of nodes that a fact names.
const NAMED_NODES: usize = 8;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let info = visit.app.revision_info(&at.subcluster, at.revision)?;
    let mut page = Page::new(format!("Revision {} of {}", at.revision, at.name));
    page.breadcrumbs = breadcrumbs(at.name, [format!("r{}", at.revision).into()]);
    page.badge = outcome(visit, at.name, at.revision);
    page.subtitle = summary(visit, at.name, &info);
    add_actions(visit, &at, &mut page);
    let mut commit = Card::new("Commit");
    if info.message != info.subject() {
        commit = commit.with(Preformatted { text: info.message.as_str().into() });
    }
    let commit = commit.with(commit_facts(visit, &at, &info)?).with(related_pages(&at));
    page.add(CardGrid::wide([commit, deployment(visit, &at, &info)]));
    add_changes(visit, &at, at.revision - 1, &mut page)?;
    Ok(page)
}

fn add_actions(visit: &Visit, at: &BrowsedLocation<'_>, page: &mut Page) {
    let mut add =
        |style, label: &str, name| page.action(Phrase::button(style, label, at.url(name, "")));
    if !cherry_pick::targets(visit, at.name).is_empty() {
        add(ButtonStyle::Plain, "Cherry-pick", "cherry-pick");
    }
    if may_change(visit, at.name) && at.revision < at.newest {
        add(ButtonStyle::Risky, &format!("Roll back to r{}", at.revision), "rollback");
    }
    if may_change(visit, at.name) && at.revision > 1 {
        add(ButtonStyle::Risky, &format!("Undo r{}", at.revision), "revert");
    }
}

fn related_pages(at: &BrowsedLocation<'_>) -> Paragraph {
    let mut links = Vec::new();
    for (label, number) in [("Older", at.revision - 1), ("Newer", at.revision + 1)] {
        if (1..=at.newest).contains(&number) {
            links.push(Phrase::link(label, url("revision", &[("s", &at.name), ("r", &number)])));
        }
    }
    links.push(Phrase::link("Browse files", at.url("files", "")));
    links.push(Phrase::link("Compare", at.url("compare", "")));
    Paragraph::links(links)
}

fn commit_facts(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    info: &RevisionInfo,
) -> Result<FactList, Error> {
    let forced = visit.app.log.state().forced.reason(at.name, info.commit);
    let forced =
        forced.map(|reason| Phrase::badge(Tone::Warning, "Forced despite errors") + " " + reason);
    let origin = origin_of(&info.message).and_then(|origin| {
        let (name, number) = origin.split_once(':')?;
        let number = number.parse().ok()?;
        // Anyone can write an origin into a message, so only one that exists is linked.
        let head = visit.app.store.get(name).ok()?.snapshot().head?;
        (1..=head.revision).contains(&number).then(|| revision_link(name, number))
    });
    Ok(FactList::new([
        ("Date", Phrase::time(info.time)),
        ("ID", Phrase::typed(info.commit)),
        ("Cherry-picked from", origin.unwrap_or_default()),
        ("Validation", forced.unwrap_or_default()),
    ]))
}

fn deployment(visit: &Visit, at: &BrowsedLocation<'_>, info: &RevisionInfo) -> Card {
    let mut rows = visit.fleet();
    rows.retain(|row| row.received.report.pulls(at.name));
    let mut known = HashMap::new();
    let running = rows.iter().filter(|row| {
        let commit = row.half(at.name).commit;
        let contains = || included::contains(&visit.app, at.name, commit, at.revision);
        row.verdict.is_running && *known.entry(commit).or_insert_with(contains)
    });
    let running = Vec::from_iter(running.map(|row| row.node()));
    let failed = rows.iter().filter(|row| row.half(at.name).rejected == Some(info.commit));
    let failed = Vec::from_iter(failed.map(|row| row.node()));
    let share = format!("{} of {}", running.len(), counted(rows.len(), "node"));
    let all = url("nodes", &[("s", &at.name)]);
    let all_failed = url("nodes", &[("s", &at.name), ("state", &"failed")]);
    let status = visit.rollout(at.name);
    let is_rolling_out = status.revision == Some(at.revision);
    let reason = status.reason.filter(|_| is_rolling_out);
    let card = Card::new("Deployment").with(FactList::new([
        ("Runs on", Phrase::join(": ", [share.into(), node_links(&running, all)])),
        ("Failed on", node_links(&failed, all_failed)),
        ("Rollout", reason.unwrap_or_default().into()),
    ]));
    let past = rollouts::history(&visit.app, at.name);
    if past.iter().any(|record| record.release.own.revision == at.revision) {
        card.action(Phrase::link("View rollout", at.url("rollout", "")))
    } else {
        card
    }
}

/// Links to the first nodes, and to `list` for the others.
fn node_links(names: &[&str], list: String) -> Phrase {
    let others = names.len().saturating_sub(NAMED_NODES);
    let others = (others > 0).then(|| Phrase::link(format_args!("{others} more"), list));
    Phrase::join(", ", names.iter().take(NAMED_NODES).map(|name| node_link(name)).chain(others))
}
