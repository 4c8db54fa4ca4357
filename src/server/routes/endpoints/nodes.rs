//! `/nodes`: the revision and state of each node.

use std::collections::HashMap;

use ecconfigd_api::query::parameter;
use ecconfigd_api::{NodeFailure, NodeRevision, NodeStatus, X_SILENT_MEMBERS};
use ecconfigd_control::fleet::{self, FleetRow};
use ecconfigd_control::node_reports::{AllReports, ReceivedReport, now};
use ecconfigd_control::{App, Caller, Error, node_keys};
use ecconfigd_fleet::rollout::groups_of;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::{JSON, full, new_response};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::browse;
use hyper::StatusCode;
use hyper::header::HeaderValue;

use crate::endpoints::url::has_word;
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(super) fn selected_subcluster(query: Option<&str>) -> Result<Option<String>, Error> {
    Ok(parameter(query, "subcluster")?)
}

/// Lists all nodes, or the nodes of one subcluster. With `local`, only the reports that this member received count.
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let subcluster = selected_subcluster(call.query())?;
    if let Some(name) = &subcluster
        && let Some(Err(error)) = app.store.get_if_open(name)
    {
        return Err(error.into());
    }

    let all = if has_word(call.query(), "local") {
        AllReports { reports: app.nodes.local.all(), silent: Vec::new() }.into()
    } else {
        app.nodes.collect().await
    };
    let silent = HeaderValue::from_str(&all.silent.join(", ")).ok();
    let worker = app.clone();
    let reader = caller.clone();
    // Revision numbers may have to be read from disk.
    let list = move || write_list(&worker, &reader, &all.reports, subcluster.as_deref());
    let list = app.pools.reads.run_for(caller, list).await?;

    let mut response = new_response(StatusCode::OK, JSON, full(list));
    if let Some(silent) = silent.filter(|silent| !silent.is_empty()) {
        response.headers_mut().insert(X_SILENT_MEMBERS, silent);
    }
    Ok(response)
}

/// `DELETE /nodes/NAME`: removes a node from all members. The response indicates whether this member knew the node, and
/// which members were unreachable.
pub(crate) async fn remove(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, .. } = call;
    Ok(json::ok(&node_keys::remove_node(app, &name, caller).await?))
}

/// Serializes the list of nodes as JSON. Blocks.
fn write_list(
    app: &App,
    caller: &Caller,
    reports: &[ReceivedReport],
    subcluster: Option<&str>,
) -> Vec<u8> {
    let now = now();
    let active = app.settings();
    let mut revisions = RevisionCache { app, known: HashMap::new() };
    let visible = reports.iter().filter(|received| caller.sees(&received.report.subcluster));
    let mut rows = fleet::rows(app, visible);
    rows.retain(|row| subcluster.is_none_or(|name| row.received.report.pulls(name)));

    let nodes = rows.iter().map(|row| {
        let received = row.received;
        let report = &received.report;
        // The output of a failed command can quote the files of the node's subcluster.
        let restricted = [row.subcluster(), GLOBAL]
            .into_iter()
            .find(|name| !caller.may(app, Action::ReadFiles(name)));
        let may_read = restricted.is_none();
        NodeStatus {
            node: report.node.clone(),
            from: received.from,
            subcluster: report.subcluster.clone(),
            state: row.state(),
            running: row.verdict.is_running,
            own: revisions.of_node(row, row.subcluster()),
            global: revisions.of_node(row, GLOBAL),
            update_failed: row.verdict.has_update_failed,
            held: row.hold.is_some(),
            hold: row.hold.clone(),
            groups: groups_of(&active.settings, &report.node),
            seen: received.seen.seconds(),
            age: now.after(received.seen).as_secs(),
            has_mail_server: report.agent.has_mail_server,
            is_manager: report.agent.is_manager,
            is_manual: report.agent.updates == ecconfigd_api::UpdateMethod::Manual,
            health: report.agent.health,
            health_checked: received.health_checked(),
            error: row.verdict.failure.clone().map(|error| match restricted {
                Some(name) => format!("the details require access to subcluster {name}"),
                None => received.output_for(app, caller).map_or(error, NodeFailure::one_line),
            }),
            failure: received.failure_for(app, caller).filter(|_| may_read).cloned().map(Box::new),
            restart: report.restart.clone(),
            restart_for: report.restart_for,
            uncommitted: report.edited.clone(),
            drift: report.differs.clone(),
            warning: report.warning.clone().filter(|_| may_read),
            probe: report.probe.clone().filter(|_| may_read),
            set_aside: report.set_aside.clone().filter(|_| may_read),
            machines: row.machines.clone(),
            version: report.version.clone(),
            search_path: report.search_path.clone().filter(|_| may_read),
            main_file: report.main_file.clone().filter(|_| may_read),
            installed_names: if may_read { report.installed_names.clone() } else { Vec::new() },
            traffic: report.traffic.clone().filter(|_| may_read),
        }
    });
    json::line(&nodes.collect::<Vec<_>>())
}

/// What the server knows about a commit.
#[derive(Clone, Default)]
struct CommitFacts {
    revision: Option<u64>,
    author: Option<String>,
    pushed_by: Option<String>,
}

/// Reads each commit once, because most nodes have the same ones.
struct RevisionCache<'a> {
    app: &'a App,
    known: HashMap<(&'a str, Id), CommitFacts>,
}

impl<'a> RevisionCache<'a> {
    fn of_node(&mut self, row: &FleetRow<'_>, name: &'a str) -> NodeRevision {
        let installed = row.half(name);
        let CommitFacts { revision, author, pushed_by } = self.get(name, installed.commit).clone();
        let newest = row.newest.map(|release| release.half(name));
        let loaded = row.received.report.agent.loaded;
        NodeRevision {
            commit: Some(installed.commit),
            revision,
            loaded: loaded.and_then(|release| self.get(name, release.half(name)).revision),
            newest: newest.map(|newest| newest.revision),
            assigned: row.assigned.map(|release| release.half(name).revision),
            behind: newest.zip(revision).map(|(newest, own)| newest.revision.saturating_sub(own)),
            is_behind: newest.is_none_or(|newest| newest.commit != installed.commit),
            author,
            pushed_by,
            since: Some(installed.since.seconds()),
            rejected: installed.rejected.and_then(|commit| self.get(name, commit).revision),
        }
    }

    fn get(&mut self, name: &'a str, commit: Id) -> &CommitFacts {
        let read = || read_commit(self.app, name, commit).unwrap_or_default();
        self.known.entry((name, commit)).or_insert_with(read)
    }
}

fn read_commit(app: &App, name: &str, commit: Id) -> Option<CommitFacts> {
    let subcluster = app.store.get(name).ok()?;
    let newest = subcluster.snapshot().head.filter(|head| head.commit == commit);
    let number = newest.map(|head| head.revision).or_else(|| subcluster.revision_of(commit))?;
    Some(CommitFacts {
        revision: Some(number),
        author: browse::author_of(&subcluster, commit).ok(),
        pushed_by: app.log.state().pushers.get(name, commit),
    })
}
