//! The search path and main file of the nodes that have reported.

use ecconfigd_agent::own_profile;
use ecconfigd_api::NodeStatus;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_worktree::WorkingCopy;

use crate::Error;
use crate::connection::best_effort::try_nodes;
use crate::session::Session;

pub const NO_REPORTS: &str =
    "cannot get the nodes' reports from a server; inferring nodes from directories";

/// The nodes of the working copy's subcluster, or `None` if no server responds quickly.
pub fn reported(session: &Session, working_copy: &WorkingCopy) -> Option<Vec<NodeProfile>> {
    try_nodes(session, working_copy, &working_copy.own_checkout().subcluster).map(profiles)
}

/// The nodes that a name on the command line can refer to. Warns if no server responds quickly.
pub fn reported_and_own(
    session: &Session,
    working_copy: &WorkingCopy,
) -> Result<Vec<NodeProfile>, Error> {
    let mut nodes = reported(session, working_copy).unwrap_or_else(|| {
        session.output.warn(NO_REPORTS);
        Vec::new()
    });
    if session.user.is_none() {
        // This node's own settings are more recent than its report.
        let own = own_profile(session.agent())?;
        nodes.retain(|node| !node.name.eq_ignore_ascii_case(&own.name));
        nodes.push(own);
    }
    Ok(nodes)
}

/// The subcluster's nodes that have a mail server. Empty if no server responds quickly.
pub fn mail_servers(session: &Session, working_copy: &WorkingCopy) -> Vec<NodeProfile> {
    let subcluster = &working_copy.own_checkout().subcluster;
    let mut rows = try_nodes(session, working_copy, subcluster).unwrap_or_default();
    rows.retain(|row| row.has_mail_server);
    profiles(rows)
}

/// The revisions of its subcluster and of `global` that a node's mail server has loaded, or else that are on its disk.
pub fn loaded_release(row: &NodeStatus) -> Option<[u64; 2]> {
    let [own, global] = [&row.own, &row.global].map(|half| half.loaded.or(half.revision));
    Some([own?, global?])
}

/// One profile for each node.
pub fn profiles(rows: Vec<NodeStatus>) -> Vec<NodeProfile> {
    let profile = |row: NodeStatus| NodeProfile {
        installed_names: row.installed_names,
        ..NodeProfile::new(&row.node, row.search_path.as_deref(), row.main_file.as_deref())
    };
    rows.into_iter().map(profile).collect()
}
