//! The overview: a verdict, the incidents, the subclusters and the recent changes.
//!
//! Everybody keeps this page open, and it refreshes itself, so its cost is bounded: it makes one pass over the nodes,
//! and reads from the repositories only what it shows.

mod cards;
mod census;
mod incident;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeState, RolloutPhase, RolloutStatus};
use ecconfigd_control::Error;
use ecconfigd_control::rollouts::local_statuses;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::RevisionInfo;
use ecconfigd_validation::counted;

use self::census::{ByState, CountedNodes, NodeCensus};
use super::phrases::{ago, node_badge, node_tone, outcome, revision_link, rollout_badge};
use super::rollouts::{is_unsettled, next_step};
use crate::html::{Card, CardGrid, HtmlTable, MappedNodes, NodeMap, Page, Paragraph, Phrase, Tone};
use crate::parameters::url;
use crate::visit::Visit;

/// Maximum number of subcluster cards.
const MAX_SUBCLUSTERS: usize = 24;
/// How many recent changes are listed.
const LAST_CHANGES: usize = 8;
/// After this time, the leader is not asked about any more rollouts.
const LEADER_TIME_LIMIT: Duration = Duration::from_millis(500);

/// The status of each readable subcluster, by name.
type RolloutStatuses = BTreeMap<String, RolloutStatus>;

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let statuses = statuses(visit);
    let rows = visit.fleet();
    let census =
        NodeCensus::new(&rows, |row, cause| cards::is_explained_by_rollout(&statuses, row, cause));
    let mut incidents = cards::of_rollouts(visit, &statuses);
    incidents.extend(cards::of_nodes(visit, &census));
    incidents.extend(cards::of_servers(visit));
    incidents.extend(cards::of_subclusters(visit));

    let mut page = Page::live(incident::verdict(&incidents));
    page.subtitle = summary(visit, &census, &statuses);
    incident::add_cards(&mut page, incidents);
    let newest = newest_revisions(visit);
    add_subclusters(visit, &mut page, &newest, &census, &statuses);
    let all = Phrase::link("All changes", url("history", &[]));
    page.add(Card::new("Recent changes").action(all).with(recent_changes(visit, newest)));
    Ok(page)
}

fn statuses(visit: &Visit) -> RolloutStatuses {
    let mut statuses = local_statuses(&visit.app);
    let started = Instant::now();
    for (name, local) in statuses.iter_mut().take_while(|_| started.elapsed() < LEADER_TIME_LIMIT) {
        if matches!(local.state, RolloutPhase::Running | RolloutPhase::Stopped) {
            *local = visit.rollout(name);
        }
    }
    statuses
}

/// The revision that a rollout delivers: the subcluster's own, unless only `global` has changed.
fn changed_revision(status: &RolloutStatus) -> Option<(&str, u64)> {
    let release = status.release?;
    let stable = status.stable?;
    Some(if release.own == stable.own && release.global != stable.global {
        (GLOBAL, release.global.revision)
    } else {
        (&status.subcluster, release.own.revision)
    })
}

fn summary(visit: &Visit, census: &NodeCensus<'_>, statuses: &RolloutStatuses) -> Phrase {
    let nodes = match census.nodes {
        0 => Phrase::from("No nodes yet. ") + Phrase::link("Add a node", url("help", &[])) + ".",
        all => health(census.healthy, all, "node").into(),
    };
    let mut sentences = vec![nodes];

    let members = &visit.members;
    if members.len() > 1 {
        let healthy = members.iter().filter(|member| member.problem().is_none()).count();
        sentences.push(health(healthy, members.len(), "server").into());
    }

    // A rollout of `global` is counted in the subclusters that take part in it.
    let running = statuses
        .values()
        .filter(|status| status.state == RolloutPhase::Running && status.subclusters.is_empty())
        .count();
    if running > 0 {
        let text = format!("{} {} in progress.", counted(running, "rollout"), is_or_are(running));
        sentences.push(text.into());
    }
    Phrase::join(" ", sentences)
}

fn health(healthy: usize, all: usize, noun: &str) -> String {
    match all {
        1 if healthy == 1 => format!("The only {noun} is healthy."),
        1 => format!("The only {noun} needs attention."),
        _ if healthy == all => format!("All {all} {noun}s are healthy."),
        _ => format!("{healthy} of {all} {noun}s {} healthy.", is_or_are(healthy)),
    }
}

fn is_or_are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}

/// The name and newest revision of each readable subcluster.
fn newest_revisions(visit: &Visit) -> Vec<(String, RevisionInfo)> {
    let newest = visit.app.store.names().into_iter().filter_map(|name| {
        let subcluster = visit.app.store.get(name.as_str()).ok()?;
        let info =
            visit.app.revision_info(&subcluster, subcluster.snapshot().head?.revision).ok()?;
        Some((name.to_string(), info))
    });
    newest.collect()
}

fn add_subclusters(
    visit: &Visit,
    page: &mut Page,
    newest: &[(String, RevisionInfo)],
    census: &NodeCensus<'_>,
    statuses: &RolloutStatuses,
) {
    let mut shown = Vec::from_iter(newest.iter().filter_map(|(name, info)| {
        Some((statuses.get(name)?, info, census.subclusters.get(&**name)))
    }));
    // `global` has no nodes of its own, so its card only matters during a rollout.
    shown.retain(|(status, ..)| status.subcluster != GLOBAL || is_unsettled(status));
    let all = shown.len();
    // Choose by urgency, but show by name, so that a card stays in its place when the page refreshes.
    shown.sort_by_key(|(status, _, nodes)| {
        let worst = nodes.and_then(|nodes| nodes.iter().position(|in_state| in_state.count > 0));
        (!is_unsettled(status), worst.unwrap_or(usize::MAX))
    });
    shown.truncate(MAX_SUBCLUSTERS);
    shown.sort_by_key(|(status, ..)| (status.subcluster == GLOBAL, &status.subcluster));
    page.add(CardGrid::new(
        shown.iter().map(|(status, info, nodes)| card(visit, status, info, *nodes)),
    ));
    if all > shown.len() {
        let more = counted(all - shown.len(), "more subcluster");
        page.add(Paragraph::links([Phrase::link(more, url("files", &[]))]));
    }
}

/// The worst that can be said about a subcluster. A complete rollout does not mean that its nodes are well.
fn badge(
    visit: &Visit,
    status: &RolloutStatus,
    nodes: Option<&ByState<CountedNodes<'_>>>,
) -> Phrase {
    let subcluster = visit.app.store.get(&status.subcluster);
    if subcluster.is_ok_and(|subcluster| subcluster.snapshot().overrides.conflict.is_some()) {
        return Phrase::badge(Tone::Bad, "CONFLICT");
    }
    let mut states = NodeState::ALL.into_iter().zip(nodes.into_iter().flatten());
    let worst = states.find(|(state, nodes)| {
        nodes.count > 0 && ![NodeState::Held, NodeState::Ok].contains(state)
    });
    match worst {
        Some((state, _)) if !is_unsettled(status) => node_badge(state),
        _ if status.state == RolloutPhase::None => Phrase::default(),
        _ => rollout_badge(status),
    }
}

fn card(
    visit: &Visit,
    status: &RolloutStatus,
    newest: &RevisionInfo,
    nodes: Option<&ByState<CountedNodes<'_>>>,
) -> Card {
    let name = &*status.subcluster;
    let page = if is_unsettled(status) { "rollout" } else { "history" };
    let card = Card::new(Phrase::link(name, url(page, &[("s", &name)])));
    let card = card.action(badge(visit, status, nodes));
    let card = match nodes {
        Some(nodes) => card.with(node_map(name, nodes)),
        None => card.with(Paragraph::of("No nodes yet")),
    };
    let revision = |number: u64| {
        Phrase::link(format_args!("r{number}"), url("revision", &[("s", &name), ("r", &number)]))
    };
    let revisions = match status.completed {
        Some(stable) if stable != newest.number => {
            Phrase::from("Stable ") + revision(stable) + ", newest " + revision(newest.number)
        }
        _ => Phrase::from("Newest ") + revision(newest.number),
    };
    let next = (status.state == RolloutPhase::Running).then(|| next_step(status));
    card.with(Paragraph::muted(revisions + " · " + ago(newest.time)))
        .with(Paragraph::muted(next.unwrap_or_default()))
}

fn node_map<'a>(subcluster: &str, nodes: &ByState<CountedNodes<'a>>) -> NodeMap<'a> {
    let present = NodeState::ALL.iter().zip(nodes).filter(|(_, nodes)| nodes.count > 0);
    NodeMap::new(present.map(|(state, nodes)| MappedNodes {
        tone: node_tone(*state),
        label: state.word(),
        count: nodes.count,
        names: nodes.first.iter().map(|row| row.node()).collect(),
        href: Some(url("nodes", &[("s", &subcluster), ("state", &state.word())])),
    }))
}

/// Merges the histories newest first, so that only the revisions shown are read.
fn recent_changes(visit: &Visit, mut next: Vec<(String, RevisionInfo)>) -> HtmlTable {
    let mut rows = Vec::new();
    while rows.len() < LAST_CHANGES && !next.is_empty() {
        next.sort_by_key(|(_, info)| Reverse((info.time, info.number)));
        let (name, info) = next.remove(0);
        rows.push([
            revision_link(&name, info.number),
            info.subject().into(),
            visit.app.author(&name, &info).into(),
            outcome(visit, &name, info.number),
            ago(info.time),
        ]);
        let subcluster = visit.app.store.get(&name);
        let before =
            subcluster.and_then(|subcluster| visit.app.revision_info(&subcluster, info.number - 1));
        next.extend(before.map(|before| (name, before)));
    }
    HtmlTable::new(["Revision", "Change", "Author", "Result", "When"], rows).or_empty(
        "No changes yet",
        Phrase::from("Commit one with ") + Phrase::typed("eccfg commit"),
    )
}
