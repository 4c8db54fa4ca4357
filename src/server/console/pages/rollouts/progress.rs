//! How far a rollout has come: what it waits for or why it stopped, and its waves.

use ecconfigd_api::{
    FailedNode, NodeSample, NodeState, RolloutOutcome, RolloutPhase, RolloutRecord, RolloutStatus,
    RolloutStop, WaitReason, WaveState, WaveStatus,
};
use ecconfigd_base::print::sentence;
use ecconfigd_base::time::duration;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;

use super::badges::outcome_badge;
use super::shown::ShownRollout;
use super::timeline::{soon, time_left};
use crate::html::{
    Card, CardGrid, FactList, MappedNodes, NodeMap, Notice, Page, Paragraph, Phrase, Preformatted,
    Tone,
};
use crate::pages::phrases::{ago, node_link, revision_link};
use crate::parameters::url;
use crate::visit::Visit;

/// Maximum number of nodes that are named below the map of a wave.
const NAMED: usize = 6;

/// What the rollout waits for and how long, or why it stopped. Empty if it is complete.
pub(crate) fn next_step(status: &RolloutStatus) -> Phrase {
    let (wait, deadline) = wait_and_deadline(status);
    Phrase::join(" · ", [wait, deadline])
}

fn wait_and_deadline(status: &RolloutStatus) -> (Phrase, Phrase) {
    let Some(wait) = &status.waiting else {
        return (status.reason.as_deref().unwrap_or_default().into(), Phrase::default());
    };
    let until = wait.until.map(|until| match wait.reason {
        WaitReason::Bake | WaitReason::Window => time_left(until),
        _ => Phrase::muted("times out ") + soon(until),
    });
    (format!("Waiting for {}", wait.describe(str::to_owned)).into(), until.unwrap_or_default())
}

/// Adds what the reader needs first: the failure, or what has to happen next.
pub(super) fn add_state(shown: &ShownRollout, page: &mut Page) {
    let status = &shown.status;
    match (&status.stop, &shown.record) {
        (Some(stop), _) => page.add(stop_card(status, stop)),
        (None, None) => page.add(wait_card(status)),
        (None, Some(record)) => page.add(outcome_notice(record)),
    }
    if status.needs_restart.count > 0 {
        let nodes = status.needs_restart.describe(str::to_owned);
        let text = format!(
            "The changes that need a restart are unverified. Restart the mail server on {nodes}."
        );
        page.add(Notice::new(Tone::Warning, text));
    }
}

/// A rollout tolerates some failures, and a node can fail after it, so a complete one may not be running everywhere.
pub(super) fn add_failed_nodes(visit: &Visit, shown: &ShownRollout, page: &mut Page) {
    let mut failed = NodeSample::default();
    for row in visit.fleet().iter().filter(|_| !shown.is_current) {
        let is_assigned = row.subcluster() == shown.status.subcluster
            && row.assigned.is_some_and(|assigned| assigned.own == shown.release.own);
        if is_assigned && row.state() == NodeState::Failed {
            failed.add(row.node());
        }
    }
    if failed.count > 0 {
        let text = Phrase::from("This revision has failed on ") + node_links(&failed) + ".";
        page.add(Notice::new(Tone::Bad, text));
    }
}

fn outcome_notice(record: &RolloutRecord) -> Notice {
    let took = duration(record.ended.saturating_sub(record.started));
    let (tone, text) = match record.outcome {
        RolloutOutcome::Complete if record.is_direct => (
            Tone::Good,
            format!("All nodes were assigned the release together. It was stable after {took}."),
        ),
        RolloutOutcome::Complete => (Tone::Good, format!("All waves passed in {took}.")),
        RolloutOutcome::Undone => {
            (Tone::Neutral, format!("One of its changes was undone after {took}."))
        }
        RolloutOutcome::Replaced => {
            (Tone::Neutral, format!("A newer release or a promotion replaced it after {took}."))
        }
        RolloutOutcome::Stopped | RolloutOutcome::Aborted => {
            (Tone::Bad, format!("The rollout stopped after {took}."))
        }
        RolloutOutcome::Unknown => (Tone::Neutral, format!("The rollout ended after {took}.")),
    };
    let reason = record.reason.as_ref().map(|reason| format!("\nReason: {reason}"));
    Notice::new(tone, text + &reason.unwrap_or_default())
}

fn wait_card(status: &RolloutStatus) -> Card {
    let reason = status.waiting.as_ref().map(|wait| wait.reason);
    let tone = match status.state {
        RolloutPhase::Blocked => Tone::Bad,
        RolloutPhase::Paused => Tone::Warning,
        _ if matches!(reason, Some(WaitReason::Window | WaitReason::Freeze)) => Tone::Pending,
        _ => Tone::Active,
    };
    let window = status.window.as_ref().map(|window| {
        let times = format!("{} ({}).", window.times.join("; "), window.time_zone);
        format!("{times} The window {}.", window.summary()).into()
    });
    let hint = match (status.state, reason) {
        (RolloutPhase::Blocked, Some(WaitReason::Window)) => {
            "If the servers' clocks agree, install tzdata on all servers and restart ecconfigd."
                .into()
        }
        (RolloutPhase::Blocked, _) => {
            Phrase::link("See why no node counts", url("nodes", &[("s", &status.subcluster)]))
        }
        (RolloutPhase::Frozen, _) => {
            Phrase::from("To end the freeze, run ") + Phrase::typed("eccfg unfreeze")
        }
        _ => Phrase::default(),
    };
    // The line about the window has the same text.
    let cause = status.reason.as_ref().filter(|_| reason != Some(WaitReason::Window));
    let facts = [
        ("Reason", cause.map(Phrase::from).unwrap_or_default()),
        ("Maintenance window", window.unwrap_or_default()),
        ("Next step", hint),
    ];
    let (wait, deadline) = wait_and_deadline(status);
    let card = Card::new(wait).toned(tone).action(Paragraph::of(deadline));
    if facts.iter().all(|(_, value)| value.is_empty()) {
        card
    } else {
        card.with(FactList::new(facts))
    }
}

fn stop_heading(stop: &RolloutStop) -> String {
    let cause = match (&stop.aborted_by, &stop.gates) {
        (Some(account), _) => format!("Aborted by {account}"),
        (_, Some(gates)) if gates.failures().next().is_some() => {
            "Stopped because the gates failed".to_owned()
        }
        (_, Some(_)) => "Stopped because the gates did not pass".to_owned(),
        _ if stop.has_nodes_ahead => "Stopped because nodes are ahead of the servers".to_owned(),
        _ => format!("Stopped because {} failed", counted(stop.failed, "node")),
    };
    let wave = stop.wave.map(|wave| format!(" in wave {wave}")).unwrap_or_default();
    cause + &wave
}

fn with_failed_node(card: Card, failed: &FailedNode) -> Card {
    let name = node_link(&failed.node) + ": ";
    let Some(failure) = &failed.failure else {
        return card.with(Paragraph::of(name + &failed.reason));
    };
    let failure = failure.truncated();
    let card = card.with(Paragraph::of(name + failure.summary()));
    let details = failure.details();
    if details.is_empty() {
        return card;
    }
    card.with(Preformatted { text: details.join("\n").into() })
}

fn stop_card(status: &RolloutStatus, stop: &RolloutStop) -> Card {
    let mut card =
        Card::new(stop_heading(stop)).toned(Tone::Bad).action(ago(stop.time.cast_signed()));
    if stop.subcluster != status.subcluster {
        let origin = Phrase::link(&stop.subcluster, url("rollout", &[("s", &stop.subcluster)]));
        let text = Phrase::from("The release changes global, so the stop in ")
            + origin
            + " applies here too.";
        card = card.with(Paragraph::of(text));
    }
    if stop.has_nodes_ahead {
        for hint in RolloutStop::hints_for_nodes_ahead(&stop.subcluster) {
            card = card.with(Paragraph::of(sentence(&hint)));
        }
    }
    for cause in stop.gates.iter().flat_map(|gates| gates.causes()) {
        card = card.with(Paragraph::of(cause));
    }
    if let Some(gates) = stop.gates.as_ref().filter(|gates| gates.nodes.count > 0) {
        card = card.with(Paragraph::of(Phrase::from("Updated nodes: ") + node_links(&gates.nodes)));
    }

    for failed in &stop.nodes {
        card = with_failed_node(card, failed);
    }
    if let more @ 1.. = stop.failed.saturating_sub(stop.nodes.len()) {
        card = card.with(Paragraph::of(if stop.nodes.is_empty() {
            stop.reason().into()
        } else {
            Phrase::link(counted(more, "more node"), url("nodes", &[("s", &stop.subcluster)]))
        }));
    }

    let stable = status
        .completed
        .map(|revision| revision_link(&status.subcluster, revision))
        .unwrap_or_default();
    let effect = Phrase::from("Updated nodes revert to ") + stable + ".";
    card.with(Paragraph::muted(
        effect + " Undo the change, or retry the rollout, with or without a fix.",
    ))
}

pub(super) fn add_waves(shown: &ShownRollout, page: &mut Page) {
    let status = &shown.status;
    // The nodes of a rollout of `global` are in the waves of its subclusters.
    if status.subcluster == GLOBAL {
        return;
    }
    if status.plan.is_empty() {
        let count = status.waves.unwrap_or(shown.wave_starts.len());
        page.add(CardGrid::new((1..=count).map(|number| outline(shown, number))));
    } else {
        let waves = (1..).zip(&status.plan);
        page.add(CardGrid::new(waves.map(|(number, wave)| wave_card(status, number, wave))));
    }
}

fn wave_card(status: &RolloutStatus, number: usize, wave: &WaveStatus) -> Card {
    let badge = match wave.state {
        WaveState::Passed => Phrase::badge(Tone::Good, "Passed"),
        WaveState::Pending => Phrase::badge(Tone::Pending, "Pending"),
        _ if status.state == RolloutPhase::Paused => Phrase::badge(Tone::Warning, "Paused"),
        WaveState::Updating => Phrase::badge(Tone::Active, "Updating"),
        WaveState::Baking => Phrase::badge(Tone::Active, "Baking"),
    };
    let card = Card::new(format!("{number} · {}", wave.name)).action(badge);
    let groups = groups(wave);
    let count: usize = groups.iter().map(|group| group.count).sum();
    let named =
        groups.iter().flat_map(|group| &group.names).take(NAMED).map(|name| node_link(name));
    let more = (count > NAMED).then(|| format!(" and {} more", count - NAMED));
    let names = Phrase::join(", ", named) + more.unwrap_or_default();
    match count {
        0 => card.with(Paragraph::muted("No nodes")),
        _ => card.with(NodeMap::new(groups)).with(Paragraph::muted(names)),
    }
}

fn groups(wave: &WaveStatus) -> [MappedNodes<'_>; 5] {
    fn group<'a>(tone: Tone, label: &'a str, nodes: &'a NodeSample) -> MappedNodes<'a> {
        let names = nodes.names.iter().map(String::as_str).collect();
        MappedNodes { tone, label, count: nodes.count, names, href: None }
    }
    [
        group(Tone::Bad, "failed", &wave.failed),
        group(Tone::Good, "healthy", &wave.healthy),
        group(Tone::Active, "updating", &wave.updating),
        group(Tone::Pending, "pending", &wave.pending),
        group(Tone::Neutral, "skipped", &wave.skipped),
    ]
}

/// A wave without its nodes' progress, because the rollout has ended or the leader does not respond.
fn outline(shown: &ShownRollout, number: usize) -> Card {
    let card = Card::new(format!("Wave {number}"));
    let current = shown.status.wave.unwrap_or(shown.wave_starts.len());
    let badge = match &shown.record {
        _ if number > current => Phrase::badge(Tone::Pending, "Not started"),
        Some(record) if number == current && record.outcome != RolloutOutcome::Complete => {
            outcome_badge(record.outcome)
        }
        None if number == current => super::rollout_badge(&shown.status),
        _ => Phrase::badge(Tone::Good, "Passed"),
    };
    let next_start = shown.wave_starts.get(number).copied();
    let end = next_start.or(shown.record.as_ref().map(|record| record.ended));
    let took = match (shown.wave_starts.get(number - 1), end) {
        (Some(&start), Some(end)) => format!("Ran for {}", duration(end.saturating_sub(start))),
        _ => String::new(),
    };
    let card = card.action(badge).with(Paragraph::muted(took));
    match shown.record.as_ref().and_then(|record| record.waves.get(number - 1)) {
        Some(wave) => card.with(Paragraph::muted(node_links(&wave.nodes))),
        None => card,
    }
}

fn node_links(nodes: &NodeSample) -> Phrase {
    let links = Phrase::join(", ", nodes.names.iter().map(|name| node_link(name)));
    match nodes.count.saturating_sub(nodes.names.len()) {
        0 => links,
        more => links + format!(" and {more} more"),
    }
}
