//! The table of nodes, for people.

use std::collections::HashMap;

use ecconfigd_client::sanitize;

use super::reported_node::ReportedNode;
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

/// How many nodes have one name in a subcluster.
type Namesakes<'a> = HashMap<(&'a str, &'a str), usize>;

/// Prints a line for each of these rows. `all` are those of all nodes.
pub fn print_table(session: &Session, rows: &[&ReportedNode], all: &[ReportedNode]) {
    let mut namesakes = Namesakes::new();
    for row in all {
        *namesakes.entry((&row.node, &row.subcluster)).or_default() += 1;
    }
    let has_groups = all.iter().any(|row| !row.groups.is_empty());
    let heading = std::iter::once(HEADING.map(str::to_owned));
    let mut cells: Vec<Vec<String>> =
        heading.chain(rows.iter().map(|row| cells(row, &namesakes))).map(Vec::from).collect();
    if !has_groups {
        cells.iter_mut().for_each(|row| _ = row.remove(GROUP_COLUMN));
    }
    lines(&cells).iter().for_each(|line| session.output.print(line));
}

/// The line of a row.
fn cells(row: &ReportedNode, namesakes: &Namesakes<'_>) -> Cells {
    let unknown = || "?".to_owned();
    let number = |number: Option<u64>| number.map_or_else(unknown, |it| it.to_string());
    let author = row.author.as_ref();
    let author = author.map(|author| with_account(author, row.pushed_by.as_ref()));
    [
        row.node.clone(),
        row.subcluster.clone(),
        number(row.revision),
        number(row.behind),
        row.has_since().map_or_else(unknown, duration),
        author.unwrap_or_else(unknown),
        row.version.clone().unwrap_or_else(unknown),
        format!("{} ago", duration(row.age)),
        if row.groups.is_empty() { "-".to_owned() } else { row.groups.join(",") },
        state(row, namesakes),
    ]
    .map(|cell| sanitize(cell.as_bytes()))
}

fn state(row: &ReportedNode, namesakes: &Namesakes<'_>) -> String {
    let gone = row.gone.then_some("gone");
    let behind = (row.is_late() && !row.gone).then_some(match row.due {
        Some(due) if row.revision == Some(due) && row.error.is_none() => "not its turn",
        _ => "behind",
    });
    let held = row.held.then_some("held");
    let reload = row.has_not_reloaded().then_some("not reloaded");
    let words: Vec<&str> = [gone, behind, held, reload].into_iter().flatten().collect();
    let mut state = match (words.is_empty(), &row.error, &row.reload) {
        (false, ..) => words.join(", "),
        (true, Some(_), _) => "failed".to_owned(),
        (true, None, None) => "no reload".to_owned(),
        (true, None, Some(_)) => "ok".to_owned(),
    };
    let namesakes = namesakes.get(&(&*row.node, &*row.subcluster)).copied().unwrap_or_default();
    if namesakes > 1 {
        let from = row.from.as_deref().unwrap_or("an unknown address");
        state = format!("{state}, one of {namesakes} with this name, from {from}");
    }
    if let Some(error) = &row.error {
        state = format!("{state}: {error}");
    }
    let restart = row.restart.iter().map(|reasons| format!("restart needed: {reasons}"));
    let edited = row.edited.iter().map(|paths| format!("edited there: {paths}"));
    let differs = row.differs.iter().map(|options| format!("runs other options: {options}"));
    let remarks: Vec<String> = restart.chain(edited).chain(differs).collect();
    match remarks.is_empty() {
        true => state,
        false if state == "ok" => remarks.join("; "),
        false => format!("{state}; {}", remarks.join("; ")),
    }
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
