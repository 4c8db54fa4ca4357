//! `eccfg nodes` and its subcommands.

mod details;
mod drift;
mod keys;
mod table;
#[cfg(test)]
mod tests;

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_api::{
    NodeHold, NodeRemoval, NodeStatus, RegisteredKey, RolloutAction, RolloutRequest, RolloutStatus,
};
use ecconfigd_base::message::Message;
use ecconfigd_client::{NodeList, SubclusterHead, percent_encode, sanitize};
use ecconfigd_fleet::OFFLINE_AFTER;
use ecconfigd_momentum::GLOBAL;
use hyper::Method;
use serde::Serialize;

use self::details::details;
use self::table::node_table;
use crate::Error;
use crate::cli::args::NodesOptions;
use crate::login::LoginAs;
use crate::output::printer::CommandReport;
use crate::output::{Output, require_confirmation};
use crate::session::Session;

pub use self::drift::drift;
pub use self::keys::{list_keys, revoke};
pub use self::table::{WIDTH, fitted_lines, lines};
pub use ecconfigd_base::time::duration;

/// Lists the nodes that the options select, or shows the details of one node.
pub fn run<'a>(
    session: &'a Session,
    options: &'a NodesOptions,
) -> Result<impl CommandReport, Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let mut list = remote.nodes(None)?;
    let is_one_node = retain_named(session, &mut list, options.wanted.as_deref(), &subclusters)?;
    Ok(NodesReport { session, options, list, is_one_node })
}

struct NodesReport<'a> {
    session: &'a Session,
    options: &'a NodesOptions,
    list: NodeList,
    is_one_node: bool,
}

impl NodesReport<'_> {
    fn is_filtered(&self) -> bool {
        self.options.failed || self.options.behind
    }

    fn selected(&self) -> Vec<&NodeStatus> {
        let is_selected = |row: &&NodeStatus| {
            !self.is_filtered()
                || self.options.failed && row.state.is_failure()
                || self.options.behind && lacks_newest(row)
        };
        self.list.rows.iter().filter(is_selected).collect()
    }
}

impl CommandReport for NodesReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self.selected())
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let all = &self.list.rows;
        let selected = self.selected();
        if all.is_empty() {
            output.info("No nodes have reported yet.");
        } else if selected.is_empty() {
            output.info("No nodes match.");
        } else if self.is_one_node {
            output.print(details(selected[0]).join("\n"));
        } else {
            output.print(node_table(&selected, all, output.width()).join("\n"));
        }
        Ok(())
    }

    /// Fails if a filter matches any node or, without filters, if a node is not known to run the latest revision.
    fn conclude(self) -> Result<(), Error> {
        let Self { session, options, ref list, is_one_node } = self;
        let all = &list.rows;
        let mut selected = self.selected();
        warn_unresponsive_members(session, &list.silent);
        if !self.is_filtered() {
            // A held node is behind on purpose.
            selected.retain(|node| (lacks_newest(node) && !node.held) || !node.running);
        }
        let Some(worst) = selected.iter().min_by_key(|node| node.state) else { return Ok(()) };

        let (has, is) = if selected.len() == 1 { ("has", "is") } else { ("have", "are") };
        let problem = if options.failed && options.behind {
            format!("{is} behind or {has} failed")
        } else if options.failed {
            format!("{has} failed")
        } else if options.behind {
            format!("{is} behind")
        } else if selected.iter().all(|node| lacks_newest(node)) {
            format!("{is} not running the latest revision")
        } else {
            format!("{has} not confirmed the latest revision")
        };
        let subject = match &all[..] {
            [only] => format!("node {}", sanitize(only.node.as_bytes())),
            _ => format!("{} of {} nodes", selected.len(), all.len()),
        };
        let message = format!("{subject} {problem}");
        Err(if is_one_node {
            Error::refused(message, [])
        } else {
            Error::refused(message, [&details_hint(worst)])
        })
    }
}

fn lacks_newest(row: &NodeStatus) -> bool {
    row.own.is_behind || row.global.is_behind
}

fn details_hint(node: &NodeStatus) -> String {
    format!("to see the details, run `eccfg nodes {}`", sanitize(node.node.as_bytes()))
}

const LIST_HINT: &str = "to list all nodes, run `eccfg nodes`";

fn unknown_node(node: &str) -> Error {
    Error::refused(format!("unknown node {node:?}"), [LIST_HINT])
}

/// Keeps only the rows of `--subcluster`, and of the named subcluster or, failing that, the named node. Returns whether
/// the name matched a node.
fn retain_named(
    session: &Session,
    list: &mut NodeList,
    wanted: Option<&str>,
    subclusters: &[SubclusterHead],
) -> Result<bool, Error> {
    let is_subcluster = |name: &str| subclusters.iter().any(|subcluster| subcluster.name == name);
    let limit = session.options.subcluster.as_deref();
    if let Some(limit) = limit {
        if !is_subcluster(limit) {
            return Err(super::subcluster::unknown_subcluster(limit));
        }
        list.rows.retain(|row| row.pulls(limit));
    }

    let Some(wanted) = wanted else { return Ok(false) };
    if is_subcluster(wanted) && limit.is_none_or(|limit| limit == wanted) {
        list.rows.retain(|row| row.pulls(wanted));
        return Ok(false);
    }
    list.rows.retain(|row| row.node.eq_ignore_ascii_case(wanted));
    if list.rows.is_empty() {
        let message = match limit {
            Some(limit) => format!("subcluster {limit} has no node {wanted:?}"),
            None => format!("unknown node or subcluster {wanted:?}"),
        };
        return Err(Error::refused(message, [LIST_HINT]));
    }
    Ok(true)
}

/// Warns that the members in `silent` have not contributed to a list of nodes.
pub fn warn_unresponsive_members(session: &Session, silent: &[String]) {
    if !silent.is_empty() {
        session.output.warn(
            Message::new(format!("no response from {}", silent.join(", ")))
                .note("nodes that report only there may be missing or out of date"),
        );
    }
}

/// Removes a node and its key from all servers.
pub fn remove(
    session: &Session,
    node: &str,
    is_confirmed: bool,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let list = remote.nodes(None)?;
    let row = list.rows.iter().find(|row| row.node.eq_ignore_ascii_case(node));
    if !is_confirmed {
        confirm_removal(session, row, node)?;
    }
    let path = format!("/nodes/{}", percent_encode(node));
    let NodeRemoval { known, missed } = remote.call(Method::DELETE, &path)?;
    // A node that has reported only to other members is in the list, but not known to this one.
    if known || row.is_some() {
        changed.mark();
        session.output.info(format!("Removed node {node}."));
    } else if missed.is_empty() {
        return Err(unknown_node(node));
    }
    if missed.is_empty() {
        Ok(())
    } else {
        Err(Error::refused(
            format!("cannot reach {}, which may still list node {node}", missed.join(", ")),
            [&format!("when all servers are back, run `eccfg nodes remove {node}` again")],
        ))
    }
}

/// Asks if the node is still reporting, because a mistyped name would cut off a working mail server.
fn confirm_removal(session: &Session, row: Option<&NodeStatus>, node: &str) -> Result<(), Error> {
    let Some(row) = row.filter(|row| row.age <= OFFLINE_AFTER.as_secs()) else { return Ok(()) };
    session.output.warn(format_args!("node {node} last reported {} ago", duration(row.age)));
    require_confirmation(session, false, "Remove it and revoke its key?")
}

/// Keeps a node from loading anything.
///
/// # Errors
/// [`Error::Refused`] if no node with this name has reported or has a key.
pub fn hold(
    session: &Session,
    node: &str,
    reason: Option<String>,
    expires_in: Option<u64>,
) -> Result<ChangeFlag, Error> {
    let request = RolloutRequest {
        reason,
        expires_in,
        ..RolloutRequest::for_node(RolloutAction::Hold, node)
    };
    let before = change_hold(session, node, &request)?.and_then(|row| row.hold);
    let is_same = |hold: NodeHold| {
        hold.reason == request.reason && hold.expires.is_none() && expires_in.is_none()
    };
    let time = expires_in.map(|seconds| format!(" for {}", duration(seconds))).unwrap_or_default();
    session.output.info(format!(
        "Node {node} is held{time}, and loads nothing. To release it, run `eccfg nodes unhold {node}`."
    ));
    Ok(ChangeFlag::new(!before.is_some_and(is_same)))
}

/// Ends the hold on a node.
///
/// # Errors
/// Same as [`hold`].
pub fn unhold(session: &Session, node: &str) -> Result<ChangeFlag, Error> {
    let request = RolloutRequest::for_node(RolloutAction::Unhold, node);
    let may_have_been_held = change_hold(session, node, &request)?.is_none_or(|row| row.held);
    session.output.info(if may_have_been_held {
        format!("Node {node} is no longer held and will update at its next poll.")
    } else {
        format!("Node {node} is not held.")
    });
    Ok(ChangeFlag::new(may_have_been_held))
}

/// Sends the request to the node's subcluster. Returns the node's previous status, if a server has its report.
fn change_hold(
    session: &Session,
    node: &str,
    request: &RolloutRequest,
) -> Result<Option<NodeStatus>, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let rows = remote.nodes(None)?.rows;
    let row = rows.into_iter().find(|row| row.node.eq_ignore_ascii_case(node));
    let subcluster = if let Some(row) = &row {
        row.subcluster.clone()
    } else {
        // Keys are replicated, but a report is lost with the member that has received it.
        let keys: Vec<RegisteredKey> = remote.get("/node-keys")?;
        let key = keys.into_iter().find(|key| key.node.eq_ignore_ascii_case(node));
        // Given `global`, the server looks up the node's subcluster.
        key.ok_or_else(|| unknown_node(node))?.subcluster.unwrap_or_else(|| GLOBAL.to_owned())
    };
    let path = format!("/subclusters/{}/rollout", percent_encode(&subcluster));
    remote.send::<RolloutStatus>(Method::POST, &path, request)?;
    Ok(row)
}
