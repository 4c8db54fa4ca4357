//! What is known of each node, as clients are told.

use std::collections::HashMap;
use std::net::IpAddr;

use ecconfigd_control::App;
use ecconfigd_control::limits::NODE_GONE_AFTER;
use ecconfigd_control::node_reports::{
    ReceivedReport, ReloadResult, ReportedSubcluster, Timestamp,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_validation::read_groups;
use serde::Serialize;

use crate::request::json;

/// One subcluster of one node.
#[derive(Serialize)]
struct NodeStatus<'a> {
    node: &'a str,
    /// The network that it asks from, if known.
    from: Option<IpAddr>,
    subcluster: &'a str,
    #[serde(flatten)]
    revision: &'a RevisionStatus,
    /// When the node first said that it has this commit, in seconds since 1970, if known.
    since: Option<u64>,
    /// The number of the revision that the node has refused or taken back, if nothing newer has come since.
    refused: Option<u64>,
    /// Whether an administrator has the node keep its revision.
    held: bool,
    /// The revision that the node is to run now, which may not be the newest where they go out in waves.
    due: Option<u64>,
    /// The groups of the settings that it is in.
    groups: Vec<&'a str>,
    /// Whether its mail server has confirmed what it has; none if it does not say.
    confirmed: Option<bool>,
    /// In which options its running configuration differs from its revisions.
    differs: Option<&'a str>,
    /// When the node last asked, in seconds since 1970.
    seen: u64,
    /// How many seconds ago that was.
    age: u64,
    /// Whether the node has been silent for [`NODE_GONE_AFTER`].
    gone: bool,
    /// None if the node tells no mail server to reload, or does not say.
    reload: Option<ReloadResult>,
    error: Option<&'a str>,
    /// Why the mail server must be started again; none if it need not be.
    restart: Option<&'a str>,
    /// Which files have local changes on the node; none if there are none, or if it does not say.
    edited: Option<&'a str>,
    /// The version of the node's eccfg; none if it does not say.
    version: Option<&'a str>,
}

/// What a commit is to a subcluster.
#[derive(Default, Serialize)]
struct RevisionStatus {
    commit: Option<Id>,
    /// The number of its revision; none if it is no revision on this server.
    revision: Option<u64>,
    /// The newest revision, which all nodes are to have.
    wanted: Option<u64>,
    /// How many revisions newer that is; none if that cannot be told.
    behind: Option<u64>,
    /// Whether it is another commit than the newest revision's.
    is_behind: bool,
    /// Who made the revision; none if the commit is none.
    author: Option<String>,
    /// The account that pushed it, if that is not the author.
    pushed_by: Option<String>,
}

/// By subcluster and commit: most nodes have the same.
type Revisions<'a> = HashMap<(&'a str, Option<Id>), RevisionStatus>;

/// Writes the list of all nodes, or of those of one subcluster, as JSON. Blocks.
pub(crate) fn write(app: &App, reports: &[ReceivedReport], subcluster: Option<&str>) -> Vec<u8> {
    let is_wanted = |part: &ReportedSubcluster| subcluster.is_none_or(|it| part.subcluster == it);
    let parts = || {
        let of_node = |received| parts_of(received).filter(|(_, part)| is_wanted(part));
        reports.iter().flat_map(of_node)
    };
    let mut revisions = Revisions::new();
    for (_, part) in parts() {
        for commit in [part.commit, part.refused] {
            let key = (&*part.subcluster, commit);
            revisions.entry(key).or_insert_with(|| revision_status(app, &part.subcluster, commit));
        }
    }
    let now = Timestamp::now();
    let snapshots: HashMap<String, _> =
        app.store.snapshots().into_iter().map(|(name, it)| (name.to_string(), it)).collect();
    let groups = read_groups(&app.store.settings().unwrap_or_default());
    let nodes = parts().map(|(received, part)| {
        let mut status = node_status(received, part, &revisions, now);
        if let Some(rollouts) =
            snapshots.get(&part.subcluster).and_then(|it| it.overrides.rollouts.as_ref())
        {
            status.held = rollouts.held.contains_key(status.node);
            status.due = rollouts.target_for(status.node).map(|it| it.revision).or(status.due);
        }
        let own = groups.iter().filter(|(_, nodes)| nodes.admits(status.node));
        status.groups = own.map(|(name, _)| name.as_str()).collect();
        status
    });
    json::line(&nodes.collect::<Vec<_>>())
}

fn parts_of(
    received: &ReceivedReport,
) -> impl Iterator<Item = (&ReceivedReport, &ReportedSubcluster)> {
    received.report.parts.iter().map(move |part| (received, part))
}

fn revision_status(app: &App, name: &str, commit: Option<Id>) -> RevisionStatus {
    // Nothing is known of a subcluster that has been deleted.
    let subcluster = app.store.get_if_open(name).and_then(Result::ok);
    let head = subcluster.as_ref().and_then(|subcluster| subcluster.snapshot().head);
    let wanted = head.map(|head| head.revision);
    let unknown = RevisionStatus { commit, wanted, is_behind: true, ..RevisionStatus::default() };
    let (Some(subcluster), Some(commit), Some(head)) = (subcluster, commit, head) else {
        return unknown;
    };
    let is_behind = commit != head.commit;
    let revision = if is_behind { subcluster.revision_of(commit) } else { wanted };
    let Some(revision) = revision else { return unknown };
    RevisionStatus {
        revision: Some(revision),
        behind: Some(head.revision.saturating_sub(revision)),
        is_behind,
        author: subcluster.author_of(commit).ok(),
        pushed_by: app.log.pusher(name, commit),
        ..unknown
    }
}

fn node_status<'a>(
    received: &'a ReceivedReport,
    part: &'a ReportedSubcluster,
    revisions: &'a Revisions<'_>,
    now: Timestamp,
) -> NodeStatus<'a> {
    let report = &received.report;
    let age = now.after(received.seen);
    NodeStatus {
        node: &report.node,
        from: received.from,
        subcluster: &part.subcluster,
        revision: &revisions[&(&*part.subcluster, part.commit)],
        since: part.since.is_known().then(|| part.since.seconds()),
        refused: revisions[&(&*part.subcluster, part.refused)].revision,
        held: false,
        due: revisions[&(&*part.subcluster, part.commit)].wanted,
        groups: Vec::new(),
        confirmed: report.confirmed,
        differs: report.differs.as_deref(),
        seen: received.seen.seconds(),
        age: age.as_secs(),
        gone: age > NODE_GONE_AFTER,
        reload: report.reload.filter(|_| !report.no_reload),
        error: report.error.as_deref(),
        restart: report.restart.as_deref(),
        edited: report.edited.as_deref(),
        version: report.version.as_deref(),
    }
}
