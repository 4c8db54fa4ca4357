//! The subcluster that `cluster_name` in cluster.boot names. When it is changed, the next update takes
//! the node there.

use ecconfigd_momentum::ClusterBoot;

use super::session::Session;
use super::working_copy::{GLOBAL, WorkingCopy};
use super::{Error, node_status};

/// Opens the working copy for an update to the subcluster that cluster.boot names, which may have been
/// changed since the last one.
///
/// # Errors
/// As [`Session::working_copy`], and [`Error::Refused`] if the node cannot change over by itself.
pub fn working_copy_to_update(session: &Session) -> Result<WorkingCopy, Error> {
    session.recover_update()?;
    let mut working_copy = session.working_copy()?;
    follow_cluster_boot(session, session.cluster_boot()?.as_ref(), &mut working_copy)?;
    Ok(working_copy)
}

/// Makes the next update bring the files of the subcluster that cluster.boot names.
///
/// # Errors
/// [`Error::Refused`] if the node cannot change over by itself.
pub fn follow_cluster_boot(
    session: &Session,
    boot: Option<&ClusterBoot>,
    working_copy: &mut WorkingCopy,
) -> Result<(), Error> {
    let current = &working_copy.checkouts[0].subcluster;
    let Some(boot) = boot.filter(|boot| boot.cluster_name != *current) else { return Ok(()) };
    // It says nothing about a working copy that a person has made elsewhere.
    if !node_status::is_of_node(session, working_copy)? {
        return Ok(());
    }
    if [current, &boot.cluster_name].into_iter().any(|name| name == GLOBAL) {
        return Err(Error::Refused(format!(
            "cluster.boot names the subcluster {}, but {} is of {current}: move it away and run eccfg \
             bootstrap to change over",
            boot.cluster_name,
            working_copy.paths.tree.display()
        )));
    }
    working_copy.move_to(&boot.cluster_name);
    Ok(())
}
