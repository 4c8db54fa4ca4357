//! `eccfg nodes`: lists which node has which revision, tells how long revisions took, waits for them, and has nodes forgotten.

mod drift;
mod keys;
mod table;
mod times;
mod wait;

use std::collections::BTreeMap;

use ecconfigd_api::{
    NodeRemoval, NodeState, NodeStatus, RolloutAction, RolloutRequest, RolloutStatus,
};
use ecconfigd_client::{NodeList, SubclusterHead, percent_encode};
use hyper::Method;

use self::table::print_table;
use crate::Error;
use crate::cli::args::{NodesOptions, OutputFormat};
use crate::login::LoginAs;
use crate::session::Session;

pub use self::drift::drift;
pub use self::keys::{list_keys, revoke};
pub use self::table::lines;
pub use self::times::times;
pub use self::wait::{awaited_revision, wait};

/// Lists all nodes, or those that the options choose.
pub fn run(session: &Session, options: &NodesOptions) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let mut list = remote.nodes(None)?;
    if let Some(wanted) = &options.wanted {
        keep_wanted(&mut list, wanted, &subclusters)?;
    }
    let all = &list.rows;
    let lacks_newest = |row: &NodeStatus| row.is_behind && !row.held;
    let is_chosen = |row: &&NodeStatus| {
        let chooses_all = !options.failed && !options.behind;
        chooses_all
            || options.failed && row.state == NodeState::Failed
            || options.behind && lacks_newest(row)
    };
    let rows: Vec<&NodeStatus> = all.iter().filter(is_chosen).collect();
    match options.format {
        OutputFormat::Json => session.output.print_json(&rows),
        OutputFormat::Text if all.is_empty() => session.output.info("No node has asked yet."),
        OutputFormat::Text if rows.is_empty() => session.output.info("There is no such node."),
        OutputFormat::Text => print_table(session, &rows, all),
    }
    warn_of_silent_members(session, &list.silent);
    let late = match (options.failed, options.behind) {
        (false, false) => all.iter().filter(|row| lacks_newest(row) || !row.running).collect(),
        _ => rows,
    };
    let (count, total) = (count_nodes(late), count_nodes(all));
    let (does, has, is) = if count == 1 { ("does", "has", "is") } else { ("do", "have", "are") };
    let what = match (options.failed, options.behind) {
        _ if count == 0 => return Ok(()),
        (false, false) => format!("{does} not run the newest revision"),
        (true, false) => format!("{has} failed"),
        (false, true) => format!("{is} behind"),
        (true, true) => format!("{is} behind or {has} failed"),
    };
    Err(Error::refused(format!("{count} of {total} nodes {what}"), []))
}

/// Keeps the rows of the subcluster with this name, or else those of the node with this name.
fn keep_wanted(
    list: &mut NodeList,
    wanted: &str,
    subclusters: &[SubclusterHead],
) -> Result<(), Error> {
    let is_subcluster = subclusters.iter().any(|subcluster| subcluster.name == wanted);
    list.rows.retain(|row| {
        if is_subcluster { &row.subcluster } else { &row.node }.eq_ignore_ascii_case(wanted)
    });
    match list.rows.is_empty() && !is_subcluster {
        false => Ok(()),
        true => Err(Error::refused(
            format!("no node {wanted} has asked yet, and there is no subcluster with this name"),
            ["eccfg nodes lists all nodes"],
        )),
    }
}

/// Says which servers have not told what they know.
fn warn_of_silent_members(session: &Session, silent: &[String]) {
    if !silent.is_empty() {
        session.output.warn(format_args!(
            "{} did not answer: what nodes have told only there is missing here",
            silent.join(" and ")
        ));
    }
}

/// How many machines share each pair of node name and subcluster.
fn namesakes<'a>(
    rows: impl IntoIterator<Item = &'a NodeStatus>,
) -> BTreeMap<(&'a str, &'a str), usize> {
    let mut counts = BTreeMap::new();
    for row in rows {
        *counts.entry((&*row.node, &*row.subcluster)).or_default() += 1;
    }
    counts
}

/// How many machines these rows are about. Each has a row for each of its subclusters.
fn count_nodes<'a>(rows: impl IntoIterator<Item = &'a NodeStatus>) -> usize {
    let mut nodes: BTreeMap<&str, usize> = BTreeMap::new();
    for ((node, _), rows) in namesakes(rows) {
        let machines = nodes.entry(node).or_default();
        *machines = rows.max(*machines);
    }
    nodes.values().sum()
}

/// Has all servers forget a node.
pub fn forget(session: &Session, node: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let path = format!("/nodes/{}", percent_encode(node));
    let NodeRemoval { known, missed } = remote.call(Method::DELETE, &path)?;
    match known {
        true => session.output.info(format_args!("{node} is forgotten.")),
        false => session.output.info(format_args!("{} has not heard of {node}.", remote.address())),
    }
    match missed.is_empty() {
        true => Ok(()),
        false => Err(Error::refused(
            format!("{} could not be told and may still list {node}", missed.join(", ")),
            ["repeat this when they answer"],
        )),
    }
}

/// Holds a node in all of its subclusters, or lets it go.
///
/// # Errors
/// [`Error::Refused`] if no node of this name has asked yet.
pub fn hold(session: &Session, node: &str, is_held: bool) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let list = remote.nodes(None)?;
    let rows = list.rows.iter().filter(|row| row.node.eq_ignore_ascii_case(node));
    let mut subclusters: Vec<&str> = rows.map(|row| &*row.subcluster).collect();
    subclusters.sort_unstable();
    subclusters.dedup();
    if subclusters.is_empty() {
        return Err(Error::refused(
            format!("no node {node} has asked yet"),
            ["eccfg nodes lists all nodes"],
        ));
    }
    let command = if is_held { RolloutAction::Hold } else { RolloutAction::Unhold };
    let request = RolloutRequest { command, node: Some(node.to_owned()) };
    for subcluster in subclusters {
        let path = format!("/subclusters/{}/rollout", percent_encode(subcluster));
        remote.send::<RolloutStatus>(Method::POST, &path, &request)?;
    }
    session.output.info(match is_held {
        true => format!("{node} keeps what it has: eccfg nodes unhold {node} lets it go."),
        false => format!("{node} gets the newest revisions again."),
    });
    Ok(())
}
