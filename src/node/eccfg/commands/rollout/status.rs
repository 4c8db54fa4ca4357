//! Formats the output of `eccfg rollout status`. Nothing here does I/O or reads the clock.

use ecconfigd_api::{
    GateVerdict, IncludedRevision, NodeSample, Release, RolloutPhase, RolloutStatus, RolloutWait,
    WaitReason, WaveStatus, WaveVerdict, WindowStatus,
};
use ecconfigd_base::message::shorten;
use ecconfigd_base::print::sentence;
use ecconfigd_base::time::utc;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::counted;

use super::wait::NodeTally;
use super::{gates, stop};
use crate::commands::nodes::{WIDTH, duration, fitted_lines, lines};
use crate::output::clean;

/// The width of a label such as `Expected end:`, with the space after it.
const LABEL_WIDTH: usize = 14;
/// How much of a subject is shown even after a long author.
const MIN_SUBJECT_WIDTH: usize = 24;

/// What the text depends on, apart from the status.
pub struct StatusContext<'a> {
    /// The current time in Unix seconds.
    pub now: u64,
    /// The subcluster of this node's working copy, if it has one.
    pub local: Option<&'a str>,
    /// For a complete rollout: which nodes run the release.
    pub nodes: Option<NodeTally>,
    /// The width to which the tables are narrowed.
    pub width: usize,
}

/// The lines of the status: a sentence, the waves, the details, and the commands that move the rollout on.
pub fn render(status: &RolloutStatus, context: &StatusContext<'_>) -> Vec<String> {
    let sections = [
        [vec![first_sentence(status, context.nodes.as_ref())], cause(status)].concat(),
        subcluster_table(&status.subclusters, context.width),
        wave_tables(status, context.width),
        gates::section(status),
        facts(status, context),
        commands(status, context),
    ];
    let sections: Vec<_> = sections.into_iter().filter(|section| !section.is_empty()).collect();
    sections.join(&String::new())
}

fn first_sentence(status: &RolloutStatus, nodes: Option<&NodeTally>) -> String {
    // A rollout tolerates some failures, and a node can fail after it.
    if let Some(nodes) = nodes.filter(|nodes| nodes.failed.count > 0)
        && let Some(revision) = status.revision
    {
        return format!(
            "Revision {revision} is assigned to all nodes, but has failed on {} of {}.",
            nodes.failed.count,
            nodes.expected()
        );
    }
    if status.revision.is_none() {
        return format!("Subcluster {} has no revision.", clean(&status.subcluster));
    }
    if stop::hints_for_nodes_ahead(status).is_some() {
        return "Rollouts have stopped, because nodes are ahead of the servers.".to_owned();
    }
    format!("Rollout of {}{}.", progress(status), nodes.map(NodeTally::counts).unwrap_or_default())
}

/// Completes the phrase "rollout of".
pub fn progress(status: &RolloutStatus) -> String {
    let release = match status.release {
        Some(release) => release_name(status, release),
        None => format!("revision {}", status.revision.unwrap_or_default()),
    };
    let wave =
        status.wave.zip(status.waves).map(|(wave, waves)| format!(" in wave {wave} of {waves}"));
    let wave = wave.unwrap_or_default();
    let reason = status.waiting.as_ref().map(|wait| wait.reason);
    match status.state {
        RolloutPhase::None | RolloutPhase::Complete => format!("{release} is complete"),
        RolloutPhase::Stopped => {
            let origin = status.stop.as_ref().map(|stop| &stop.subcluster);
            let origin = origin.filter(|origin| **origin != status.subcluster);
            let origin = origin.map(|origin| format!(" (subcluster {})", clean(origin)));
            format!("{release} stopped{wave}{}", origin.unwrap_or_default())
        }
        RolloutPhase::Running if reason == Some(WaitReason::Window) => {
            let after = wave.replacen(" in ", " after ", 1);
            format!("{release} is waiting for the maintenance window{after}")
        }
        RolloutPhase::Paused | RolloutPhase::Blocked | RolloutPhase::Frozen => {
            format!("{release} is {}{wave}", <&str>::from(status.state))
        }
        _ if status.is_direct => format!("{release} is going to all nodes at once"),
        _ if wave.is_empty() => format!("{release} is pending"),
        _ => format!("{release} is{wave}"),
    }
}

/// Names the `global` revision only if it is not stable.
fn release_name(status: &RolloutStatus, release: Release) -> String {
    let changes_global =
        status.stable.is_some_and(|stable| release.global.revision > stable.global.revision);
    if changes_global || status.subcluster == GLOBAL {
        release.to_string()
    } else {
        format!("revision {}", release.own.revision)
    }
}

/// Why the rollout is not advancing, as indented lines.
pub fn cause(status: &RolloutStatus) -> Vec<String> {
    match (&status.stop, &status.reason) {
        (Some(stop), _) => stop::cause(stop),
        (None, Some(reason)) => wrap("  ", &clean(reason)),
        (None, None) => Vec::new(),
    }
}

/// For a rollout of `global`, how far each subcluster has got.
fn subcluster_table(subclusters: &[RolloutStatus], width: usize) -> Vec<String> {
    if subclusters.is_empty() {
        return Vec::new();
    }
    let row = |status: &RolloutStatus| {
        let wave = status.wave.zip(status.waves).map(|(wave, waves)| format!("{wave} of {waves}"));
        let number = |number: Option<u64>| {
            number.map_or_else(|| "-".to_owned(), |number| number.to_string())
        };
        vec![
            clean(&status.subcluster),
            number(status.revision),
            number(status.release.map(|release| release.global.revision)),
            wave.unwrap_or_else(|| "-".to_owned()),
            <&str>::from(status.state).to_owned(),
        ]
    };
    let heading = ["SUBCLUSTER", "REVISION", "GLOBAL", "WAVE", "STATE"].map(str::to_owned).to_vec();
    fitted_lines([heading].into_iter().chain(subclusters.iter().map(row)).collect(), &[0], width)
}

/// The table of waves. For `global`, one table for each subcluster that has nodes in a wave.
fn wave_tables(status: &RolloutStatus, width: usize) -> Vec<String> {
    if status.subclusters.is_empty() {
        return wave_table(status, width);
    }
    let with_nodes = status.subclusters.iter().filter(|status| {
        let has_reached_nodes = status.ended_waves.iter().any(|wave| wave.nodes.count > 0);
        status.state == RolloutPhase::Stopped && has_reached_nodes
            || status.plan.iter().any(|wave| !node_groups(wave).is_empty())
    });
    let titled = |status: &RolloutStatus| {
        [vec![format!("Subcluster {}:", clean(&status.subcluster))], wave_table(status, width)]
            .concat()
    };
    with_nodes.map(titled).collect::<Vec<_>>().join(&String::new())
}

/// A row for each wave, continued for each further state that its nodes have. After a stop, lists the past waves.
fn wave_table(status: &RolloutStatus, width: usize) -> Vec<String> {
    if status.state == RolloutPhase::Stopped {
        return super::history::wave_lines("Wave", &status.ended_waves);
    }
    let plan = &status.plan;
    if plan.is_empty() {
        return Vec::new();
    }
    // The nodes are wrapped instead of padded, so they are appended after the other columns have been aligned.
    let mut rows = vec![["WAVE", "STATE", ""].map(str::to_owned)];
    let mut nodes = vec!["NODES".to_owned()];
    for (number, wave) in (1..).zip(plan) {
        let name = format!("{number} {}", shorten(&clean(&wave.name), width / 4));
        let groups = node_groups(wave);
        rows.push([name, <&str>::from(wave.state).to_owned(), String::new()]);
        rows.extend(groups.iter().skip(1).map(|_| <[String; 3]>::default()));
        nodes.extend(if groups.is_empty() { vec!["none".to_owned()] } else { groups });
    }
    lines(&rows).iter().zip(&nodes).flat_map(|(prefix, nodes)| wrap(prefix, nodes)).collect()
}

/// The nodes of a wave by their state, such as `2 healthy: mta1, mta2`.
fn node_groups(wave: &WaveStatus) -> Vec<String> {
    let groups = [
        ("failed", &wave.failed),
        ("updating", &wave.updating),
        ("healthy", &wave.healthy),
        ("pending", &wave.pending),
        ("skipped", &wave.skipped),
    ];
    let groups = groups.into_iter().filter(|(_, nodes)| nodes.count > 0);
    groups.map(|(state, nodes)| format!("{} {state}: {}", nodes.count, names(nodes))).collect()
}

/// The labeled lines, such as `Started:`. Those that do not apply are omitted.
fn facts(status: &RolloutStatus, context: &StatusContext<'_>) -> Vec<String> {
    let time = |time: Option<u64>| time.map(|time| moment(time, context.now));
    let wait = status.waiting.as_ref();
    let stop = status.stop.as_ref();
    let listed = |nodes: &NodeSample| (nodes.count > 0).then(|| names(nodes));
    let restart = listed(&status.needs_restart).map(|nodes| {
        format!("the changes that need a restart. Restart the mail server on {nodes}")
    });
    let facts = [
        ("Waiting for", wait.map(waiting_for)),
        ("Until", time(wait.and_then(|wait| wait.until))),
        ("Expected end", time(status.expected_end)),
        ("Windows", status.window.as_deref().map(|window| windows(status, window))),
        ("Freeze", status.freeze.then(|| freeze(status))),
        ("Started", time(status.started)),
        ("Stopped", time(stop.map(|stop| stop.time))),
        ("Stable", stable_release(status)),
        ("Queued", queued(status)),
        ("Failed", context.nodes.as_ref().and_then(|nodes| listed(&nodes.failed))),
        ("Unverified", restart),
    ];
    let facts = facts.into_iter().filter_map(|(name, text)| Some(wrap(&label(name), &text?)));
    facts.flatten().chain(included_lines(status)).collect()
}

/// During a rollout, names the stable release. After a stop, also says whether the nodes return to it.
fn stable_release(status: &RolloutStatus) -> Option<String> {
    if matches!(status.state, RolloutPhase::None | RolloutPhase::Complete) {
        return None;
    }
    let stable = status.stable?;
    let effect = match &status.stop {
        Some(stop) if stop.has_nodes_ahead => "",
        Some(_) if status.subcluster == GLOBAL => {
            "; updated nodes revert to it where the change is not stable"
        }
        Some(_) => "; updated nodes revert to it",
        None => "",
    };
    Some(format!("{stable}{effect}"))
}

fn freeze(status: &RolloutStatus) -> String {
    let reason = status.freeze_reason.as_deref().map(|reason| format!(" ({})", clean(reason)));
    format!("new changes are held back{}", reason.unwrap_or_default())
}

fn windows(status: &RolloutStatus, window: &WindowStatus) -> String {
    let times = format!("{} ({})", window.times.join("; "), window.time_zone);
    // The cause already has the rest.
    if awaits_window(status) {
        clean(&times)
    } else {
        clean(&format!("{times}. The window {}", window.summary()))
    }
}

/// Whether the rollout continues when a maintenance window opens.
pub fn awaits_window(status: &RolloutStatus) -> bool {
    status.waiting.as_ref().is_some_and(|wait| wait.reason == WaitReason::Window)
}

/// Names the release that waits behind the current rollout.
fn queued(status: &RolloutStatus) -> Option<String> {
    // A change to the settings makes a new release, but it has already taken effect.
    let has_changes = status.includes.is_empty()
        || status.includes.iter().any(|included| is_queued(status, included));
    let queued = status.queued.filter(|_| has_changes)?;
    let is_held = status.state == RolloutPhase::Stopped;
    Some(format!(
        "{}{}",
        release_name(status, queued),
        if is_held { ", held back by the stop" } else { "" }
    ))
}

fn is_queued(status: &RolloutStatus, included: &IncludedRevision) -> bool {
    status.release.is_some_and(|release| {
        let part = if included.subcluster == GLOBAL { release.global } else { release.own };
        included.revision > part.revision
    })
}

/// The number, author and subject of a revision. `mark` follows the number.
fn included_line(included: &IncludedRevision, mark: &str) -> String {
    let IncludedRevision { subcluster, revision, author, subject, .. } = included;
    let global = if subcluster == GLOBAL { "global " } else { "" };
    let start = format!("{global}r{revision}{mark} | {} | ", clean(author));
    let width = (WIDTH - LABEL_WIDTH).saturating_sub(start.chars().count());
    start + &shorten(&clean(subject), width.max(MIN_SUBJECT_WIDTH))
}

/// One line for each revision that is not stable, with its author and subject.
pub fn included_lines(status: &RolloutStatus) -> Vec<String> {
    let line = |included: &IncludedRevision| {
        included_line(included, if is_queued(status, included) { " (queued)" } else { "" })
    };
    let mut lines: Vec<String> = status.includes.iter().map(line).collect();
    if let omitted @ 1.. = status.omitted_revisions() {
        lines.push(format!("and {}", counted(omitted, "earlier revision")));
    }
    let labels = [label("Includes")].into_iter().chain(std::iter::repeat(" ".repeat(LABEL_WIDTH)));
    labels.zip(lines).map(|(label, line)| label + &line).collect()
}

/// Completes the phrase "waiting for".
pub fn waiting_for(wait: &RolloutWait) -> String {
    wait.describe(clean)
}

/// The commands that move on a rollout that does not advance by itself.
fn commands(status: &RolloutStatus, context: &StatusContext<'_>) -> Vec<String> {
    // The status of `global` describes its worst subcluster, which a command has to name.
    let worst = status.subclusters.iter().rfind(|other| other.state == status.state);
    let name = clean(&worst.unwrap_or(status).subcluster);
    let run = |action: &str| format!("run `eccfg rollout {action} --subcluster {name}`.");
    match status.state {
        _ if let Some(hints) = stop::hints_for_nodes_ahead(status) => {
            hints.map(|hint| sentence(&hint)).into()
        }
        RolloutPhase::Stopped => {
            let revert = stop::undo_command(status, context.local);
            let revert = revert.map(|command| format!("To undo it, {command}."));
            let fix = format!("To fix it, {}.", stop::fix_commands(status));
            let retry = format!("To retry it, {}.", stop::retry_command(status));
            let accept = stop::accept_command(status)
                .map(|command| format!("If this effect is intended, {command}."));
            revert.into_iter().chain([fix, retry]).chain(accept).collect()
        }
        RolloutPhase::Paused => paused_commands(status, run),
        RolloutPhase::Blocked if awaits_window(status) => vec![
            "To compare the clocks, run `ecconfigd members` on a server.".to_owned(),
            "If they agree, install tzdata on all servers and restart ecconfigd.".to_owned(),
            format!("To release it without waves, {}", run("promote")),
        ],
        RolloutPhase::Running if awaits_window(status) => {
            vec![format!("To release it now, {}", run("promote"))]
        }
        RolloutPhase::Blocked => vec![
            "To see why no node counts, run `eccfg nodes`.".to_owned(),
            format!("To stop it, {}", run("abort")),
            format!("To send it to all nodes, {}", run("promote")),
        ],
        RolloutPhase::Frozen => vec![
            format!("To end the freeze, run `eccfg unfreeze --subcluster {name}`."),
            format!("To release it without waves, {}", run("promote")),
        ],
        _ => Vec::new(),
    }
}

/// How to resume a paused rollout, and how to abort it if its gates have not passed. `run` formats an action.
fn paused_commands(status: &RolloutStatus, run: impl Fn(&str) -> String) -> Vec<String> {
    let is_undecided = |gates: &WaveVerdict| {
        gates.is_enforced && gates.verdict != GateVerdict::Passed && status.wave == Some(gates.wave)
    };
    let abort = status.gates.last().is_some_and(is_undecided);
    let abort = abort.then(|| format!("To stop it, {}", run("abort")));
    [format!("To continue, {}", run("resume"))].into_iter().chain(abort).collect()
}

/// Lists nodes, such as `mta1, mta2 and 30 more`. Without names, only counts them.
pub fn names(nodes: &NodeSample) -> String {
    nodes.describe(clean)
}

fn moment(time: u64, now: u64) -> String {
    let relative = if time > now {
        format!("in {}", duration(time - now))
    } else {
        format!("{} ago", duration(now - time))
    };
    format!("{} ({relative})", utc(i64::try_from(time).unwrap_or(i64::MAX)))
}

fn label(name: &str) -> String {
    format!("{:LABEL_WIDTH$}", format!("{name}:"))
}

/// Fills lines of [`WIDTH`] characters with the words of `text`. The first starts with `prefix`, and the others are
/// indented to match.
pub fn wrap(prefix: &str, text: &str) -> Vec<String> {
    let indent = " ".repeat(prefix.chars().count());
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < WIDTH => {
                line.extend([" ", word])
            }
            Some(_) => lines.push(format!("{indent}{word}")),
            None => lines.push(format!("{prefix}{word}")),
        }
    }
    lines
}
