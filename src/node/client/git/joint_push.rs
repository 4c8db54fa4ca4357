//! Pushes commits to a subcluster and to `global` in one request, which the server applies atomically.

use std::io::{Read, Seek, Write};

use ecconfigd_api::Problem;
use ecconfigd_git::protocol::{
    Id, JOINT_PUSH_TYPE, RefCommand, SidebandReader, encode_joint_head, encode_push_head,
};
use git2::{Oid, Repository};
use tempfile::spooled_tempfile_in;

use super::push::{
    ACTION, BOOT, BranchUpdate, RECEIVE_PACK_RESULT, ServerReport, append_push, into_content,
    read_report, receive_pack_request,
};
use crate::http::request::{HttpRequest, RequestContent, RequestError, StaticHeaders};
use crate::limits::{MAX_IN_MEMORY, MAX_REPORT_BYTES, QUICK_RESPONSE_TIMEOUT};
use crate::{Error, PushResult, Remote, TransferProgress};

pub(super) const HEADERS: StaticHeaders = &[("content-type", JOINT_PUSH_TYPE)];

/// An update of the branch `boot` that is part of a joint push, or is proposed in one.
#[derive(Clone, Copy)]
pub struct BootUpdate<'a> {
    /// The subcluster to update.
    pub subcluster: &'a str,
    /// Contains both commits.
    pub repository: &'a Repository,
    /// The commit that the branch must be at.
    pub old: Oid,
    /// The commit to move it to.
    pub new: Oid,
}

/// Sends a joint push without content.
pub(super) fn probe(remote: &mut Remote, subcluster: &str) -> Result<(), Error> {
    let request = HttpRequest {
        headers: HEADERS,
        response_timeout: QUICK_RESPONSE_TIMEOUT,
        is_idempotent: true,
        ..receive_pack_request(subcluster, RequestContent::Memory("0000".into()))
    };
    let response = remote.client.execute(&request, &mut |_| {})?;
    response.body_of_type(RECEIVE_PACK_RESULT).map(drop)
}

/// Sends a joint push, and fails unless both reports show success. `proposal` is the name of a proposal to create,
/// instead of moving `boot`.
pub(super) fn push(
    remote: &mut Remote,
    updates: [BootUpdate<'_>; 2],
    proposal: Option<&str>,
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<[PushResult; 2], Error> {
    let branch = &proposal.map_or(BOOT.to_owned(), |name| format!("proposals/{name}"));
    let [own, global] = updates;
    let content = encode(own, Some(global), branch, &remote.push_options, progress)?;
    let [own_report, global_report] = match send(remote, own.subcluster, &content, progress) {
        Ok(reports) => reports,
        Err(RequestError::NotExecuted(error)) => return Err(error),
        Err(RequestError::ConnectionLost(error) | RequestError::TimedOut(error)) => {
            tracing::debug!("no response to the joint push: {error}");
            return Err(remote.outcome_unknown());
        }
    };

    let [own, global] = updates.map(|BootUpdate { subcluster, new, .. }| BranchUpdate {
        subcluster,
        branch,
        new,
        content: content.clone(),
    });
    // If the first half failed only because of the second, the second has the reason.
    if is_atomic_failure(&own_report) {
        global.check(&global_report, remote.address())?;
    }
    own.check(&own_report, remote.address())?;
    global.check(&global_report, remote.address())?;
    Ok([own.result(own_report.revision), global.result(global_report.revision)])
}

fn send(
    remote: &mut Remote,
    subcluster: &str,
    content: &RequestContent,
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<[ServerReport; 2], RequestError> {
    let total = content.len();
    let mut on_sent = |bytes| progress(TransferProgress::Sending { bytes, total });
    let request =
        HttpRequest { headers: HEADERS, ..receive_pack_request(subcluster, content.clone()) };
    let response = remote.client.execute(&request, &mut on_sent)?;
    let address = response.address().clone();
    let body = response.body_of_type(RECEIVE_PACK_RESULT).map_err(RequestError::NotExecuted)?;
    let mut body = body.take(MAX_REPORT_BYTES);
    let mut next = || read_report(SidebandReader::new(&mut body), &address, progress);
    Ok([next()?, next()?])
}

fn is_atomic_failure(ServerReport { report, .. }: &ServerReport) -> bool {
    let mut reasons = report.results.iter().filter_map(|result| result.rejection.as_deref());
    reasons.any(|reason| Problem::from_git_reason(reason) == Problem::atomic_failure())
}

/// Builds the request body.
pub(super) fn encode(
    own: BootUpdate<'_>,
    global: Option<BootUpdate<'_>>,
    branch: &str,
    options: &[String],
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<RequestContent, Error> {
    let failed = |error| Error::io(ACTION, error);
    let mut append = |spool: &mut _, BootUpdate { repository, old, new, .. }: BootUpdate<'_>| {
        let name = format!("refs/heads/{branch}");
        let expected = if branch == BOOT { Id::from(old) } else { Id::ZERO };
        let command = RefCommand { old: expected, new: Id::from(new), name };
        append_push(
            spool,
            repository,
            &encode_push_head(&command, options),
            Some(old),
            new,
            progress,
        )
    };

    let mut spool = spooled_tempfile_in(MAX_IN_MEMORY, own.repository.path());
    // The length of the first push is known only once it is packed.
    let placeholder = encode_joint_head(0);
    spool.write_all(&placeholder).map_err(failed)?;
    append(&mut spool, own)?;
    let length = spool.stream_position().map_err(failed)? - placeholder.len() as u64;
    if let Some(global) = global {
        append(&mut spool, global)?;
    }
    spool.rewind().and_then(|()| spool.write_all(&encode_joint_head(length))).map_err(failed)?;
    into_content(spool)
}
