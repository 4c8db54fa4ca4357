//! What `eccfg bootstrap` checks out.

use super::fetch::fetch_upstream;
use super::node_status::{is_of_node, known_name};
use super::remote::Remote;
use super::server_heads::ServerRevisions;
use super::session::Session;
use super::working_copy::{MergeStrategy, UpdatePlan, WorkingCopy};
use super::{Error, update_messages};

/// Fetches the revision that this node is to run for a new working copy and plans its first checkout. Files that are
/// there already count as local changes. If they overlap with the server's files, the conflicts are
/// printed and nothing is changed.
///
/// # Errors
/// [`Error::Refused`] if files overlap, or another [`Error`] if the revision cannot be fetched.
pub fn plan_first_checkout(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<UpdatePlan, Error> {
    let names = working_copy.subclusters();
    let heads =
        match known_name(session)?.filter(|_| is_of_node(session, working_copy).unwrap_or(false)) {
            Some(node) => remote.subclusters_for(&names, &node)?,
            None => remote.subclusters(&names)?,
        };
    let commits = ServerRevisions::new(working_copy, remote.address(), heads)?.commits;
    fetch_upstream(session, remote, working_copy, &commits, false)?;
    let plan = working_copy.plan(&commits, MergeStrategy::Refuse)?;
    if plan.conflicts.is_empty() {
        return Ok(plan);
    }
    update_messages::print_conflicts(session.output, &plan.conflicts);
    Err(Error::Refused(format!(
        "{} holds other files than the server under these names: move it away, bootstrap, and copy \
         back what you need",
        working_copy.paths.tree.display()
    )))
}
