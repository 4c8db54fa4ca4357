//! The table of nodes, for people.

use ecconfigd_api::{NodeState, NodeStatus};
use ecconfigd_client::sanitize;

use super::namesakes;
use crate::history::with_account;
use crate::session::Session;

const HEADING: [&str; 10] = [
    "NODE",
    "SUBCLUSTER",
    "REVISION",
    "BEHIND",
    "SINCE",
    "AUTHOR",
    "VERSION",
    "SEEN",
    "GROUP",
    "STATE",
];
/// The column that is left out where no node is in a group.
const GROUP_COLUMN: usize = 8;

type Cells = [String; HEADING.len()];

/// Prints a line for each of these rows. `all` are those of all nodes.
pub fn print_table(session: &Session, rows: &[&NodeStatus], all: &[NodeStatus]) {
    let namesakes = namesakes(all);
    let has_groups = all.iter().any(|row| !row.groups.is_empty());
    let heading = std::iter::once(HEADING.map(str::to_owned));
    let mut cells: Vec<Vec<String>> = heading
        .chain(rows.iter().map(|row| cells(row, namesakes[&(&*row.node, &*row.subcluster)])))
        .map(Vec::from)
        .collect();
    if !has_groups {
        cells.iter_mut().for_each(|row| _ = row.remove(GROUP_COLUMN));
    }
    lines(&cells).iter().for_each(|line| session.output.print(line));
}

/// The line of a row.
fn cells(row: &NodeStatus, namesakes: usize) -> Cells {
    let unknown = || "?".to_owned();
    let number = |number: Option<u64>| number.map_or_else(unknown, |it| it.to_string());
    let author = row.author.as_ref();
    let author = author.map(|author| with_account(author, row.pushed_by.as_ref()));
    [
        row.node.clone(),
        row.subcluster.clone(),
        number(row.revision),
        number(row.behind),
        row.since.map_or_else(unknown, |since| {
            duration(row.seen.saturating_add(row.age).saturating_sub(since))
        }),
        author.unwrap_or_else(unknown),
        row.version.clone().unwrap_or_else(unknown),
        format!("{} ago", duration(row.age)),
        if row.groups.is_empty() { "-".to_owned() } else { row.groups.join(",") },
        state(row, namesakes),
    ]
    .map(|cell| sanitize(cell.as_bytes()))
}

/// The state first, then whatever else is known.
fn state(row: &NodeStatus, namesakes: usize) -> String {
    let mut state = match row.state {
        NodeState::Ok if row.reload.is_none() => "no reload".to_owned(),
        state => state.word().to_owned(),
    };
    if row.held && row.state != NodeState::Held {
        state += ", held";
    }
    if namesakes > 1 {
        let from = row.from.map_or("an unknown address".to_owned(), |from| from.to_string());
        state += &format!(", one of {namesakes} with this name, from {from}");
    }
    state.extend(row.error.iter().map(|error| format!(": {error}")));
    let details = [
        ("drift: uncommitted changes", &row.uncommitted),
        ("drift: running options", &row.drift),
        ("restart needed", &row.restart),
    ];
    let details =
        details.iter().filter_map(|(label, text)| Some(format!("{label}: {}", text.as_ref()?)));
    let mut parts: Vec<String> = details.collect();
    if parts.first().is_none_or(|first| !first.starts_with(&state)) {
        parts.insert(0, state);
    }
    parts.join("; ")
}

fn duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86400),
    }
}

/// The rows as lines. Each column but the last is as wide as its widest cell.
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
