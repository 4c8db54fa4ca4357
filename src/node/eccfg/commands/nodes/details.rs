//! `eccfg nodes NAME`: everything that is known about one node.

use ecconfigd_api::{NodeFailure, NodeHealth, NodeRevision, NodeStatus, attribution};
use ecconfigd_base::print::printable;
use ecconfigd_client::sanitize;

use super::duration;
use super::table::{name_conflict, state_word};

const LABEL_WIDTH: usize = 13;

/// Formats one line per field, followed by the output of the failed command, if any.
pub fn details(node: &NodeStatus) -> Vec<String> {
    let address = node.from.map(|address| format!(" from {address}")).unwrap_or_default();
    let reloads = node.has_mail_server || node.is_manager;
    let facts = [
        ("Node", Some(node.node.clone())),
        ("State", Some(state_word(node).to_owned())),
        ("Role", node.is_manager.then(|| "cluster manager, carries no mail".to_owned())),
        ("Health", reloads.then(|| health(node))),
        ("Conflict", name_conflict(node)),
        ("Subcluster", Some(node.subcluster.clone())),
        ("Revision", Some(revision(node, &node.own))),
        ("Global", Some(revision(node, &node.global))),
        ("Loaded", reloads.then(|| loaded(node))),
        ("Held", node.hold.as_ref().map(ToString::to_string)),
        ("Groups", (!node.groups.is_empty()).then(|| node.groups.join(", "))),
        ("Last seen", Some(format!("{} ago{address}", duration(node.age)))),
        ("Version", Some(node.version.clone())),
        ("Uncommitted", node.uncommitted.clone()),
        ("Option drift", node.drift.clone()),
        ("Restart for", node.restart.clone()),
        ("SMTP probe", node.probe.clone()),
        ("Warning", node.warning.clone()),
        ("Set aside", node.set_aside.clone()),
    ];
    let mut lines: Vec<String> =
        facts.into_iter().filter_map(|(label, value)| Some(fact(label, &value?))).collect();
    let traffic = node.traffic.iter().flat_map(|traffic| traffic.facts(node.age));
    lines.extend(traffic.map(|(label, value)| fact(label, &value)));
    match &node.failure {
        Some(failure) => lines.extend(failure_lines(failure)),
        None => lines.extend(node.error.as_deref().map(|error| fact("Error", error))),
    }
    lines
}

fn health(node: &NodeStatus) -> String {
    let word = match node.health {
        NodeHealth::Healthy => "healthy",
        NodeHealth::Unhealthy => "unhealthy",
        NodeHealth::Unknown => {
            return "not checked yet, or failing for less than the confirm time".to_owned();
        }
    };
    match node.health_checked {
        Some(time) => format!("{word}, checked {}", ago(node, time)),
        None => word.to_owned(),
    }
}

fn loaded(node: &NodeStatus) -> String {
    match node.own.loaded.zip(node.global.loaded) {
        Some((own, global)) => format!("revision {own} with global revision {global}"),
        None => "unknown".to_owned(),
    }
}

/// Uses the server's clock, because this host's may differ.
fn ago(node: &NodeStatus, time: u64) -> String {
    format!("{} ago", duration(node.seen.saturating_add(node.age).saturating_sub(time)))
}

fn revision(node: &NodeStatus, half: &NodeRevision) -> String {
    let mut text = half.revision.map_or_else(|| "unknown".to_owned(), |number| number.to_string());
    if let Some(author) = &half.author {
        text += &format!(" by {}", attribution(author, half.pushed_by.as_deref(), &[]));
    }
    if let Some(since) = half.since {
        text += &format!(", installed {}", ago(node, since));
    }
    if let Some(newest) = half.newest.filter(|_| half.is_behind) {
        text += &format!(" (latest is {newest})");
    }
    text
}

fn failure_lines(failure: &NodeFailure) -> Vec<String> {
    let mut lines = vec![fact("Error", &failure.summary())];
    if !failure.command.is_empty() {
        lines.extend([fact("Command", &failure.command), fact("Result", &failure.outcome())]);
    }
    if !failure.output.is_empty() {
        lines.push("Output:".to_owned());
        lines.extend(failure.output.iter().map(|line| format!("  {}", printable(line.as_bytes()))));
    }
    lines.extend(failure.notes.iter().map(|note| fact("Note", note)));
    lines
}

fn fact(label: &str, value: &str) -> String {
    format!("{:LABEL_WIDTH$} {}", format!("{label}:"), sanitize(value.as_bytes()))
}
