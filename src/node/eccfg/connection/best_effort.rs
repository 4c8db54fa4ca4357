//! Optional requests to a server. They never prompt for a password, and time out quickly.

use std::collections::BTreeSet;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use ecconfigd_api::{AcceptedCommits, Assignment, NodeStatus};
use ecconfigd_client as client;
use ecconfigd_client::{
    Credentials, HeadsQuery, HeadsResponse, PasswordSource, RedactedReport, Remote, SubclusterHead,
};
use ecconfigd_worktree::WorkingCopy;
use git2::Oid;

use crate::Error;
use crate::history::request_accepted;
use crate::login::password::is_password_given;
use crate::login::{LoginAs, api_token};
use crate::session::Session;

const TIMEOUT: Duration = Duration::from_secs(1);

/// The latest revision of a subcluster, and who pushed these commits. `None` if no server responds quickly.
pub fn try_subcluster_head(
    session: &Session,
    working_copy: &WorkingCopy,
    subcluster: &str,
    commits: Vec<Oid>,
) -> Option<SubclusterHead> {
    let name = subcluster.to_owned();
    try_request(session, working_copy, move |remote| remote.subcluster(&name, &commits))
}

/// When the changes of a subcluster were accepted, or `None` if no server responds quickly.
pub fn try_accepted_changes(
    session: &Session,
    working_copy: &WorkingCopy,
    subcluster: &str,
) -> Option<Vec<AcceptedCommits>> {
    let name = subcluster.to_owned();
    try_request(session, working_copy, move |remote| request_accepted(remote, &name))
}

/// The names of all subclusters, or `None` if no server responds quickly.
pub fn try_subcluster_names(session: &Session, working_copy: &WorkingCopy) -> Option<Vec<String>> {
    let heads = try_request(session, working_copy, |remote| remote.subclusters(&[]))?;
    Some(heads.into_iter().map(|head| head.name).collect())
}

/// The names of all nodes, or `None` if no server responds quickly.
pub fn try_node_names(session: &Session, working_copy: &WorkingCopy) -> Option<Vec<String>> {
    let rows = try_request(session, working_copy, |remote| remote.nodes(None))?.rows;
    let names: BTreeSet<String> = rows.into_iter().map(|row| row.node).collect();
    Some(names.into_iter().collect())
}

/// The subcluster of a node, if it is not the working copy's and a server responds quickly. The working copy may still
/// have a directory for such a node, which the node does not read.
pub fn try_other_subcluster_of(
    session: &Session,
    working_copy: &WorkingCopy,
    node: &str,
) -> Option<String> {
    let rows = try_request(session, working_copy, |remote| remote.nodes(None))?.rows;
    let row = rows.into_iter().find(|row| row.node.eq_ignore_ascii_case(node))?;
    (!row.pulls(&working_copy.own_checkout().subcluster)).then_some(row.subcluster)
}

/// The nodes of a subcluster, or `None` if no server responds quickly.
pub fn try_nodes(
    session: &Session,
    working_copy: &WorkingCopy,
    subcluster: &str,
) -> Option<Vec<NodeStatus>> {
    let name = subcluster.to_owned();
    Some(try_request(session, working_copy, move |remote| remote.nodes(Some(&name)))?.rows)
}

/// Sends this node's report, if a server responds quickly.
pub fn try_report(session: &Session, working_copy: &WorkingCopy, report: RedactedReport) {
    try_poll(session, working_copy, None, Some(report));
}

/// The assignment of this node, if a server responds quickly.
pub fn try_assignment(
    session: &Session,
    working_copy: &WorkingCopy,
    node: String,
) -> Option<Assignment> {
    match try_poll(session, working_copy, Some(node), None)? {
        HeadsResponse::Heads { heads, .. } => heads.into_iter().find_map(|head| head.assignment),
        HeadsResponse::Unchanged { .. } => None,
    }
}

fn try_poll(
    session: &Session,
    working_copy: &WorkingCopy,
    node: Option<String>,
    report: Option<RedactedReport>,
) -> Option<HeadsResponse> {
    let names: Vec<String> = working_copy.subclusters().into_iter().map(str::to_owned).collect();
    // Servers ignore a report that is sent with a password for a node that has a key.
    let key = session.node_credentials().ok().filter(|own| own.source == PasswordSource::NodeKey);
    let credentials = key.or_else(|| known_credentials(session))?;
    try_request_as(session, working_copy, credentials, move |remote| {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        remote.poll_heads(&HeadsQuery {
            names: &names,
            node: node.as_deref(),
            report: report.as_ref(),
            ..HeadsQuery::default()
        })
    })
}

fn try_request<T: Send + 'static>(
    session: &Session,
    working_copy: &WorkingCopy,
    request: impl FnOnce(&mut Remote) -> Result<T, client::Error> + Send + 'static,
) -> Option<T> {
    try_request_as(session, working_copy, known_credentials(session)?, request)
}

/// Connects, logs in and runs `request`. Any failure or a timeout gives `None`.
fn try_request_as<T: Send + 'static>(
    session: &Session,
    working_copy: &WorkingCopy,
    credentials: Credentials,
    request: impl FnOnce(&mut Remote) -> Result<T, client::Error> + Send + 'static,
) -> Option<T> {
    let servers = session.servers(Some(working_copy)).ok()?;
    let servers = session.allowed_addresses(&credentials, &servers).ok()?;
    let tls = session.tls(&credentials).ok()?;
    with_timeout(move || {
        let mut remote = Remote::connect(&servers, tls)?;
        remote.log_in(&credentials);
        request(&mut remote)
    })
}

/// Runs `request` on a background thread. Returns `None` if it fails or does not finish within [`TIMEOUT`].
fn with_timeout<T: Send + 'static>(
    request: impl FnOnce() -> Result<T, client::Error> + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = channel();
    let spawned = thread::Builder::new().spawn(move || {
        // The receiver may have timed out.
        let _ = sender.send(request());
    });
    spawned.ok()?;
    let result = receiver.recv_timeout(TIMEOUT).ok()?;
    result.inspect_err(|error| tracing::debug!("optional request failed: {error}")).ok()
}

/// The caller's credentials if they are available without a prompt, otherwise the node's.
fn known_credentials(session: &Session) -> Option<Credentials> {
    let is_known = session.known_credentials().is_some()
        || api_token::credentials(session).is_some()
        || is_password_given(&session.options) && session.caller().has_account();
    let credentials: Result<Credentials, Error> = if is_known {
        session.credentials(LoginAs::Caller).cloned()
    } else {
        session.node_credentials()
    };
    credentials.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_or_stalled_request_has_no_result() {
        let error =
            client::Error::Stale { subcluster: "default".to_owned(), may_be_applied: false };
        assert_eq!(with_timeout::<()>(move || Err(error)), None);
        let (_sender, stalled) = channel::<()>();
        assert_eq!(with_timeout(move || Ok(stalled.recv())), None);
    }
}
