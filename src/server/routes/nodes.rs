//! `/nodes`: the revision and state of each node.

use std::collections::HashMap;
use std::sync::Arc;

use ecconfigd_api::query::parameter;
use ecconfigd_api::{NodeStatus, ReportedSubcluster};
use ecconfigd_control::fleet::{FleetAssignments, FleetRow};
use ecconfigd_control::node_reports::{AllReports, ReceivedReport, now};
use ecconfigd_control::{App, Caller, Error, node_keys};
use ecconfigd_fleet::MailServerState;
use ecconfigd_fleet::rollout::groups_of;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::{Body, JSON, full, new_response};
use ecconfigd_policy::access::Action;
use ecconfigd_repository::browse;
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Response, StatusCode};

use crate::request::json;

/// The header that lists the members whose node reports could not be fetched.
const X_SILENT_MEMBERS: HeaderName = HeaderName::from_static("x-silent-members");
/// Maximum number of rows that include `failure`. The rest have only `error`, because eccfg reads at most 16 MiB.
const MAX_DETAILED_FAILURES: usize = 1000;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NodesQuery {
    /// Restricts the list to one subcluster.
    pub(super) subcluster: Option<String>,
    /// Whether to use only the reports that this member received.
    is_local: bool,
}

impl NodesQuery {
    /// Parses `subcluster=` and `local`.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed.
    pub(crate) fn parse(query: Option<&str>) -> Result<Self, Error> {
        let is_local = query.is_some_and(|query| query.split('&').any(|word| word == "local"));
        Ok(Self { subcluster: parameter(query, "subcluster")?, is_local })
    }
}

/// Lists all nodes, or the nodes of one subcluster.
///
/// # Errors
/// If the subcluster does not exist, or no worker becomes free in time.
pub(crate) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    query: NodesQuery,
) -> Result<Response<Body>, Error> {
    if let Some(name) = &query.subcluster
        && let Some(Err(error)) = app.store.get_if_open(name)
    {
        return Err(error.into());
    }
    let all = match query.is_local {
        true => AllReports { reports: app.nodes.local.all(), silent: Vec::new() }.into(),
        false => app.nodes.collect().await,
    };
    let silent = HeaderValue::from_str(&all.silent.join(", ")).ok();
    let (worker, reader) = (app.clone(), caller.clone());
    // Revision numbers may have to be read from disk.
    let list = move || write_list(&worker, &reader, &all.reports, query.subcluster.as_deref());
    let list = app.pools.reads.run_for(caller, list).await?;
    let mut response = new_response(StatusCode::OK, JSON, full(list));
    if let Some(silent) = silent.filter(|silent| !silent.is_empty()) {
        response.headers_mut().insert(X_SILENT_MEMBERS, silent);
    }
    Ok(response)
}

/// `DELETE /nodes/NAME`: removes a node from all members. The response indicates whether this member knew the node, and
/// which members were unreachable.
///
/// # Errors
/// The errors of [`node_keys::remove_node`].
pub(crate) async fn remove(
    app: &Arc<App>,
    node: &str,
    caller: &Caller,
) -> Result<Response<Body>, Error> {
    Ok(json::respond(StatusCode::OK, &node_keys::remove_node(app, node, caller).await?))
}

/// A revision's number, its author, and the account that pushed it if they differ.
type Revision = (Option<u64>, Option<String>, Option<String>);

/// Serializes the list of nodes as JSON. Blocks.
fn write_list(
    app: &App,
    caller: &Caller,
    reports: &[ReceivedReport],
    subcluster: Option<&str>,
) -> Vec<u8> {
    let (now, assignments) = (now(), FleetAssignments::new(app));
    let active = app.settings();
    let mut detailed = 0..MAX_DETAILED_FAILURES;
    // Most nodes have the same commits.
    let mut revisions: HashMap<(&str, Id), Revision> = HashMap::new();
    // The row for `global` of a node in another subcluster is hidden too.
    let is_visible =
        |it: &&ReceivedReport| it.report.parts.iter().all(|part| caller.sees(&part.subcluster));
    let parts = reports
        .iter()
        .filter(is_visible)
        .flat_map(|received| received.report.parts.iter().map(move |part| (received, part)));
    let parts = parts.filter(|(_, part)| subcluster.is_none_or(|name| part.subcluster == name));
    let nodes = parts.map(|(received, part)| {
        let (report, name) = (&received.report, &*part.subcluster);
        // Nothing is assigned in a subcluster that has been deleted.
        let assigned = assignments.of(report, part).unwrap_or_default();
        let row = FleetRow::new(received, part, &assigned, now);
        let [(revision, author, pushed_by), (rejected, ..)] =
            [part.commit, row.rejected()].map(|id| {
                let read = |id| {
                    revisions
                        .entry((name, id))
                        .or_insert_with(|| revision(app, name, id).unwrap_or_default())
                        .clone()
                };
                id.map(read).unwrap_or_default()
            });
        let node = row.assessment;
        let newest = assigned.newest.map(|target| target.revision);
        // The output of a failed command can quote the files of the node's subcluster.
        let is_restricted =
            |part: &&ReportedSubcluster| !caller.may(app, Action::ReadFiles(&part.subcluster));
        let restricted = report.parts.iter().find(is_restricted);
        let failure = report.failure.as_ref().filter(|_| restricted.is_none());
        NodeStatus {
            node: report.node.clone(),
            from: received.from,
            subcluster: name.to_owned(),
            state: node.state,
            running: node.mail_server == MailServerState::Running,
            commit: part.commit,
            revision,
            newest,
            assigned: assigned.target.map(|target| target.revision),
            behind: newest.zip(revision).map(|(newest, own)| newest.saturating_sub(own)),
            is_behind: assigned.newest.is_none_or(|target| Some(target.commit) != part.commit),
            author,
            pushed_by,
            since: part.since.is_known().then(|| part.since.seconds()),
            rejected,
            update_failed: assigned.has_failed_on(report),
            held: assigned.is_held,
            groups: groups_of(&active.settings, &report.node),
            seen: received.seen.seconds(),
            age: now.after(received.seen).as_secs(),
            confirmed: report.confirmed,
            reload: report.reload.filter(|_| !report.no_reload),
            error: node.failure.map(|error| match restricted {
                Some(part) => {
                    format!("the details require access to subcluster {}", part.subcluster)
                }
                None => error.into(),
            }),
            failure: failure.filter(|_| detailed.next().is_some()).cloned(),
            restart: report.restart.clone(),
            uncommitted: report.edited.clone(),
            drift: report.differs.clone(),
            probe: report.probe.clone().filter(|_| restricted.is_none()),
            version: report.version.clone(),
            search_path: report.search_path.clone().filter(|_| restricted.is_none()),
            main_file: report.main_file.clone().filter(|_| restricted.is_none()),
            traffic: report.traffic.clone().filter(|_| restricted.is_none()),
        }
    });
    json::line(&nodes.collect::<Vec<_>>())
}

fn revision(app: &App, name: &str, commit: Id) -> Option<Revision> {
    let subcluster = app.store.get_if_open(name)?.ok()?;
    let newest = subcluster.snapshot().head.filter(|head| head.commit == commit);
    let number = newest.map(|head| head.revision).or_else(|| subcluster.revision_of(commit))?;
    Some((
        Some(number),
        browse::author_of(&subcluster, commit).ok(),
        app.log.state().pushers.get(name, commit),
    ))
}
