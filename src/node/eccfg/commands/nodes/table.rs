//! The node table, and the layout that the other tables share.

use std::collections::BTreeMap;

use ecconfigd_api::{NodeRevision, NodeState, NodeStatus};
use ecconfigd_base::message::shorten;
use ecconfigd_client::sanitize;
use ecconfigd_validation::counted;

use super::duration;

/// The width at which text is wrapped, and that every table can fit.
pub const WIDTH: usize = 80;
/// The minimum width of a name column.
const MIN_NAME_WIDTH: usize = 10;
/// The part of a problem line that the node name must leave for the problem.
const MIN_PROBLEM_WIDTH: usize = 48;
/// Maximum number of nodes whose problems are listed below the table.
const MAX_PROBLEM_NODES: usize = 10;

const HEADING: [&str; 6] = ["NODE", "SUBCLUSTER", "REVISION", "GLOBAL", "SEEN", "STATE"];

/// Formats one row per node in `shown`, then their problems, then the totals for `all`.
pub fn node_table(shown: &[&NodeStatus], all: &[NodeStatus], width: usize) -> Vec<String> {
    let heading = std::iter::once(HEADING.map(str::to_owned).to_vec());
    let rows: Vec<Vec<String>> = heading.chain(shown.iter().map(|node| cells(node))).collect();
    let sections = [fitted_lines(rows, &[0, 1], width), problem_list(shown, width), totals(all)];
    let sections: Vec<_> = sections.into_iter().filter(|section| !section.is_empty()).collect();
    sections.join(&String::new())
}

fn cells(node: &NodeStatus) -> Vec<String> {
    vec![
        sanitize(node.node.as_bytes()),
        sanitize(node.subcluster.as_bytes()),
        revision(&node.own),
        revision(&node.global),
        format!("{} ago", duration(node.age)),
        state_word(node).to_owned(),
    ]
}

/// A node that does not reload a mail server is not shown as `ok`, because its files may not be in use.
pub fn state_word(node: &NodeStatus) -> &'static str {
    match node.state {
        NodeState::Ok if !node.has_mail_server && !node.is_manager => "no-reload",
        state => state.word(),
    }
}

/// `14`, or `13 of 14` if there is a newer revision. `?` stands for a commit that is not a revision on the server.
fn revision(row: &NodeRevision) -> String {
    let own = row.revision.map_or_else(|| "?".to_owned(), |number| number.to_string());
    match row.newest.filter(|_| row.is_behind) {
        Some(newest) => format!("{own} of {newest}"),
        None => own,
    }
}

/// Lists the nodes' problems, worst state first.
fn problem_list(nodes: &[&NodeStatus], width: usize) -> Vec<String> {
    let mut listed: Vec<_> = nodes.iter().map(|node| (node.state, problems(node, width))).collect();
    listed.retain(|(_, lines)| !lines.is_empty());
    listed.sort_by_key(|(state, _)| *state);
    let omitted = listed.len().saturating_sub(MAX_PROBLEM_NODES);
    let omitted = (omitted > 0).then(|| format!("(and {})", counted(omitted, "more node")));
    listed.into_iter().take(MAX_PROBLEM_NODES).flat_map(|(_, lines)| lines).chain(omitted).collect()
}

/// A line for each of the node's problems, shortened to `width`. A failure may have its cause on a second line.
fn problems(node: &NodeStatus, width: usize) -> Vec<String> {
    let name = elide(&sanitize(node.node.as_bytes()), width - MIN_PROBLEM_WIDTH);
    let line = |prefix: &str, text: &str| {
        shorten(&format!("{prefix} {}", sanitize(text.as_bytes())), width)
    };
    let named = |text: &str| line(&format!("{name}:"), text);
    let mut lines = Vec::new();
    match &node.failure {
        Some(failure) => {
            lines.push(named(&failure.summary()));
            lines.extend(failure.details().first().map(|detail| line(" ", detail)));
        }
        None => {
            // A failure that involves no command is a single sentence, with the cause after a colon.
            let too_long =
                node.error.as_deref().filter(|error| name.len() + 2 + error.len() > WIDTH);
            match too_long.and_then(|error| error.split_once(": ")) {
                Some((summary, cause)) => lines.extend([named(summary), line(" ", cause)]),
                None => lines.extend(node.error.as_deref().map(named)),
            }
        }
    }
    let others = [
        node.state.mail_server_problem(node.health, node.running).map(str::to_owned),
        node.uncommitted.as_ref().map(|paths| format!("uncommitted changes: {paths}")),
        node.drift.as_ref().map(|options| format!("changed running options: {options}")),
        node.restart.as_ref().map(|changes| format!("restart needed: {changes}")),
        node.probe.as_ref().map(|failures| format!("SMTP probe: {failures}")),
        node.warning.clone(),
        node.set_aside
            .as_ref()
            .map(|directory| format!("a revert has set edits aside in {directory}")),
        node.hold.as_ref().map(|hold| format!("held {hold}")),
        name_conflict(node),
    ];
    lines.extend(others.iter().flatten().map(|text| named(text)));
    lines
}

pub fn name_conflict(node: &NodeStatus) -> Option<String> {
    let machines = Vec::from_iter(node.machines.iter().map(|machine| {
        let address = machine.from.map_or("?".to_owned(), |address| address.to_string());
        format!("{address} ({})", machine.state.word())
    }));
    (!machines.is_empty())
        .then(|| format!("{} machines use this name: {}", machines.len(), machines.join(", ")))
}

/// Formats a summary such as `12 nodes: 1 failed, 11 ok`, wrapping it if it is too long.
fn totals(nodes: &[NodeStatus]) -> Vec<String> {
    let mut counts: BTreeMap<(NodeState, &str), usize> = BTreeMap::new();
    for node in nodes {
        *counts.entry((node.state, state_word(node))).or_default() += 1;
    }
    let mut lines = Vec::new();
    let mut line = format!("{}:", counted(nodes.len(), "node"));
    for ((_, word), count) in counts {
        let item = format!(" {count} {word},");
        if line.len() + item.len() > WIDTH {
            lines.push(std::mem::replace(&mut line, " ".to_owned()));
        }
        line += &item;
    }
    lines.push(line.trim_end_matches(',').to_owned());
    lines
}

/// Like [`lines`], but narrows the widest of the `name_columns` until the table fits `max_width`.
pub fn fitted_lines(
    mut rows: Vec<Vec<String>>,
    name_columns: &[usize],
    max_width: usize,
) -> Vec<String> {
    let columns = rows.first().map_or(0, Vec::len);
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let mut widths: Vec<usize> = (0..columns).filter_map(width).collect();
    let total = widths.iter().sum::<usize>() + 2 * columns.saturating_sub(1);
    // Each round removes one character of the excess.
    for _ in max_width..total {
        let widest = name_columns.iter().copied().max_by_key(|column| widths[*column]);
        let Some(column) = widest.filter(|column| widths[*column] > MIN_NAME_WIDTH) else { break };
        widths[column] -= 1;
    }
    for row in &mut rows {
        row.iter_mut().zip(&widths).for_each(|(cell, width)| *cell = elide(cell, *width));
    }
    lines(&rows)
}

/// Drops the middle of a long name: host names tend to differ at the start or at the end.
fn elide(name: &str, width: usize) -> String {
    let chars: Vec<char> = name.chars().collect();
    if chars.len() <= width {
        return name.to_owned();
    }
    let kept = width.saturating_sub(3);
    let start = &chars[..kept.div_ceil(2)];
    let end = &chars[chars.len() - kept / 2..];
    format!("{}...{}", String::from_iter(start), String::from_iter(end))
}

/// Pads each column but the last to the width of its widest cell.
pub fn lines(rows: &[impl AsRef<[String]>]) -> Vec<String> {
    let rows: Vec<&[String]> = rows.iter().map(AsRef::as_ref).collect();
    let last = rows.first().map_or(0, |row| row.len() - 1);
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..last).map(|column| width(column).unwrap_or_default()).collect();
    let line = |row: &&[String]| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}  "));
        format!("{}{}", cells.collect::<String>(), row[last])
    };
    rows.iter().map(line).collect()
}
