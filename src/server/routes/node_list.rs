//! What is known of each node, as clients are told.

use std::collections::HashMap;

use ecconfigd_api::NodeStatus;
use ecconfigd_control::App;
use ecconfigd_control::fleet::{FleetRow, assignment};
use ecconfigd_control::node_reports::{ReceivedReport, now};
use ecconfigd_fleet::MailServerState;
use ecconfigd_fleet::rollout::groups_of;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::browse;

use crate::request::json;

/// The number of a revision, its author, and the account that pushed it if that is another.
type Revision = (Option<u64>, Option<String>, Option<String>);

/// Writes the list of all nodes, or of those of one subcluster, as JSON. Blocks.
pub(crate) fn write(app: &App, reports: &[ReceivedReport], subcluster: Option<&str>) -> Vec<u8> {
    let (now, snapshots) = (now(), app.store.snapshots());
    let snapshots: HashMap<&str, _> =
        snapshots.iter().map(|(name, it)| (name.as_str(), it)).collect();
    let active = app.settings();
    // Most nodes have the same commits.
    let mut revisions: HashMap<(&str, Id), Revision> = HashMap::new();
    let parts = reports.iter().flat_map(|it| it.report.parts.iter().map(move |part| (it, part)));
    let parts = parts.filter(|(_, part)| subcluster.is_none_or(|name| part.subcluster == name));
    let nodes = parts.map(|(received, part)| {
        let (report, name) = (&received.report, &*part.subcluster);
        // Nothing is assigned in a subcluster that has been deleted.
        let assigned =
            snapshots.get(name).map(|it| assignment(it, &report.node)).unwrap_or_default();
        let node = FleetRow::new(received, part, &assigned, now).assessment;
        let [(revision, author, pushed_by), (rejected, ..)] =
            [part.commit, part.refused].map(|id| {
                let read = |id| {
                    revisions
                        .entry((name, id))
                        .or_insert_with(|| revision(app, name, id).unwrap_or_default())
                        .clone()
                };
                id.map(read).unwrap_or_default()
            });
        let newest = assigned.newest.map(|it| it.revision);
        NodeStatus {
            node: report.node.clone(),
            from: received.from,
            subcluster: name.to_owned(),
            state: node.state,
            running: node.mail_server == MailServerState::Running,
            commit: part.commit,
            revision,
            newest,
            assigned: assigned.target.map(|it| it.revision),
            behind: newest.zip(revision).map(|(newest, own)| newest.saturating_sub(own)),
            is_behind: assigned.newest.is_none_or(|it| Some(it.commit) != part.commit),
            author,
            pushed_by,
            since: part.since.is_known().then(|| part.since.seconds()),
            rejected: rejected.filter(|_| part.refused != part.commit),
            held: assigned.is_held,
            groups: groups_of(&active.settings, &report.node),
            seen: received.seen.seconds(),
            age: now.after(received.seen).as_secs(),
            confirmed: report.confirmed,
            reload: report.reload.filter(|_| !report.no_reload),
            error: node.failure.map(str::to_owned),
            restart: report.restart.clone(),
            uncommitted: report.edited.clone(),
            drift: report.differs.clone(),
            version: report.version.clone(),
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
