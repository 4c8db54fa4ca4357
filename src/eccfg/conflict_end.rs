//! Tells the server that the conflict of this node has ended.

use super::quick_question::report_status;
use super::refusal::RefusedRevision;
use super::session::Session;
use super::working_copy::{MergeStrategy, WorkingCopy};
use super::{Error, node_status};

/// Forgets why the last update failed and tells the server so, if nothing here is in the way of the newest
/// revision any more. Otherwise `eccfg nodes` would list the conflict until the next update. If that update
/// fails for another reason, it reports it.
///
/// # Errors
/// [`Error::File`] or [`Error::Git`] if the working copy cannot be read.
pub fn report_end_of_conflict(session: &Session) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    if working_copy.paths.last_failure().exists() && !is_hindered(&working_copy)? {
        node_status::record_success(&working_copy.paths);
        report_status(session, &working_copy)?;
    }
    Ok(())
}

fn is_hindered(working_copy: &WorkingCopy) -> Result<bool, Error> {
    if working_copy.refuse_conflicts().is_err() {
        return Ok(true);
    }
    let mut newest = Vec::new();
    for checkout in &working_copy.checkouts {
        newest.push(checkout.upstream().map_or_else(|| working_copy.head(checkout), Ok)?);
    }
    if RefusedRevision::of(&working_copy.paths, &newest, &[]).is_some() {
        return Ok(true);
    }
    Ok(!working_copy.plan(&newest, MergeStrategy::Refuse)?.conflicts.is_empty())
}
