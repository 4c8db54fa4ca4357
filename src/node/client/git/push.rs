//! Pushes commits to the server, and reads its report.

use std::io::{Read, Seek, SeekFrom, Write};
use std::sync::Arc;

use ecconfigd_api::CommitResponse;
use ecconfigd_api::{ErrorCode, Problem, PushNotice};
use ecconfigd_base::message::Label;
use ecconfigd_git::protocol::{Band, Id, PushReport, RefCommand, SidebandReader, encode_push_head};
use ecconfigd_momentum::Address;
use git2::{Oid, Repository, Sort};
use hyper::Method;
use tempfile::{SpooledData, SpooledTempFile, spooled_tempfile_in};

use super::joint_push::{self, BootUpdate};
use crate::http::problem::not_an_ecconfigd;
use crate::http::request::{
    HttpRequest, RequestContent, RequestError, StaticHeaders, percent_encode,
};
use crate::http::response::protocol_error;
use crate::limits::{
    MAX_IN_MEMORY, MAX_REPORT_BYTES, QUICK_RESPONSE_TIMEOUT, SLOW_RESPONSE_TIMEOUT,
};
use crate::remote::request_json;
use crate::sanitize::sanitize_line;
use crate::{ConnectionError, Error, Remote, ServerRejectionKind, TransferProgress};

pub(super) const RECEIVE_PACK_RESULT: &str = "application/x-git-receive-pack-result";
const HEADERS: StaticHeaders = &[("content-type", "application/x-git-receive-pack-request")];

impl Remote {
    /// Atomically moves `branch` from `old` to `new` in one request. If `old` is `None`, the branch must not exist yet.
    /// A proposal must never exist yet, and its `old` is the revision that it is based on.
    /// If the response is lost, queries the branch to find out whether the push succeeded.
    ///
    /// # Errors
    /// [`Error::Stale`] if the branch is no longer at `old`, [`Error::Rejected`] if the server rejects the commit,
    /// [`Error::Connection`] if the outcome is unknown.
    pub fn push(
        &mut self,
        subcluster: &str,
        repository: &Repository,
        branch: &str,
        old: Option<Oid>,
        new: Oid,
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<PushResult, Error> {
        let name = format!("refs/heads/{branch}");
        let expected = if branch.starts_with("proposals/") { None } else { old };
        let command =
            RefCommand { old: expected.map_or(Id::ZERO, Id::from), new: Id::from(new), name };
        let head = encode_push_head(&command, &self.push_options);
        let mut spool = spooled_tempfile_in(MAX_IN_MEMORY, repository.path());
        append_push(&mut spool, repository, &head, old, new, progress)?;
        let content = into_content(spool)?;
        if let RequestContent::File(..) = content {
            self.check_push_access(subcluster)?;
        }

        let update = BranchUpdate { subcluster, branch, new, content };
        let (failure, may_retry) = match self.send_update(&update, progress) {
            Ok(result) => return Ok(result),
            Err(RequestError::NotExecuted(error)) => return Err(error),
            Err(RequestError::ConnectionLost(error)) => (error, true),
            // The server may still be working on the first attempt.
            Err(RequestError::TimedOut(error)) => (error, false),
        };

        tracing::debug!("checking whether the commit was applied: {failure}");
        match self.branch_and_revision(subcluster, branch) {
            Err(_) => Err(self.outcome_unknown()),
            Ok((head, revision)) if head == Some(new) => Ok(update.result(revision)),
            Ok((head, _)) if head != expected => Err(update.stale_or_applied()),
            Ok(_) if may_retry => self.retry_update(&update, progress),
            Ok(_) => Err(self.outcome_unknown()),
        }
    }

    /// Checks that the account may send a joint push to this subcluster, before any pack is built.
    ///
    /// # Errors
    /// [`Error::Authentication`] if the account may not send them, or any other request error.
    pub fn check_joint_push_access(&mut self, subcluster: &str) -> Result<(), Error> {
        joint_push::probe(self, subcluster)
    }

    /// What the server would do with an update, and with another one of `global`. Nothing is changed.
    ///
    /// # Errors
    /// If the server would reject them for any other reason than validation errors, or the request fails.
    pub fn preview_push(
        &mut self,
        own: BootUpdate<'_>,
        global: Option<BootUpdate<'_>>,
        options: &[String],
    ) -> Result<CommitResponse, Error> {
        let content = joint_push::encode(own, global, BOOT, options, &mut |_| {})?;
        let request = HttpRequest {
            path: format!("/subclusters/{}/preview", percent_encode(own.subcluster)),
            headers: joint_push::HEADERS,
            is_idempotent: true,
            ..receive_pack_request(own.subcluster, content)
        };
        request_json(&mut self.client, &request)
    }

    /// Applies both updates or neither. The first is for a subcluster, and the second for `global`.
    ///
    /// # Errors
    /// [`Error::Stale`] if a branch has moved, [`Error::Rejected`] if the server rejects a commit, and
    /// [`ConnectionError::OutcomeUnknown`] if the response is lost. Sending the same updates again is safe.
    pub fn push_joint(
        &mut self,
        updates: [BootUpdate<'_>; 2],
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<[PushResult; 2], Error> {
        joint_push::push(self, updates, None, progress)
    }

    /// Like [`Self::push_joint`], but creates one proposal for both updates.
    ///
    /// # Errors
    /// Same as [`Self::push_joint`]. [`Error::Stale`] means that a proposal with this name exists.
    pub fn propose_joint(
        &mut self,
        name: &str,
        updates: [BootUpdate<'_>; 2],
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<(), Error> {
        joint_push::push(self, updates, Some(name), progress).map(drop)
    }

    /// Retries an update whose response was lost. The first attempt may still complete in the meantime.
    fn retry_update(
        &mut self,
        update: &BranchUpdate<'_>,
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<PushResult, Error> {
        match self.send_update(update, progress) {
            Ok(result) => Ok(result),
            Err(RequestError::NotExecuted(Error::Stale { .. })) => {
                match self.branch_and_revision(update.subcluster, update.branch) {
                    Ok((Some(head), revision)) if head == update.new => Ok(update.result(revision)),
                    Ok(_) => Err(update.stale_or_applied()),
                    Err(_) => Err(self.outcome_unknown()),
                }
            }
            // Even a rejection says nothing about the first attempt.
            Err(_) => Err(self.outcome_unknown()),
        }
    }

    /// Checks push permission with an empty request before sending a large pack, as git does.
    fn check_push_access(&mut self, subcluster: &str) -> Result<(), Error> {
        let empty = RequestContent::Memory("0000".into());
        let request = receive_pack_request(subcluster, empty);
        let request = HttpRequest { response_timeout: QUICK_RESPONSE_TIMEOUT, ..request };
        self.client.execute(&request, &mut |_| {})?.body_of_type(RECEIVE_PACK_RESULT)?;
        Ok(())
    }

    fn send_update(
        &mut self,
        update: &BranchUpdate<'_>,
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<PushResult, RequestError> {
        let total = update.content.len();
        let mut on_sent = |bytes| progress(TransferProgress::Sending { bytes, total });
        let request = receive_pack_request(update.subcluster, update.content.clone());
        let response = self.client.execute(&request, &mut on_sent)?;
        let address = response.address().clone();
        let newest = response.revision();
        let reader =
            response.body_of_type(RECEIVE_PACK_RESULT).map_err(RequestError::NotExecuted)?;
        let bands = SidebandReader::new(reader.take(MAX_REPORT_BYTES));
        let report = read_report(bands, &address, progress)?;
        update.check(&report, &address).map_err(RequestError::NotExecuted)?;
        Ok(update.result(report.revision.or(newest)))
    }

    /// The error for a commit that this server may or may not have applied.
    pub fn outcome_unknown(&self) -> Error {
        ConnectionError::OutcomeUnknown(self.address().clone()).into()
    }
}

pub(super) fn receive_pack_request(subcluster: &str, content: RequestContent) -> HttpRequest {
    HttpRequest {
        method: Method::POST,
        path: format!("/config/{}/git-receive-pack", percent_encode(subcluster)),
        headers: HEADERS,
        if_none_match: None,
        content,
        response_timeout: SLOW_RESPONSE_TIMEOUT,
        is_idempotent: false,
    }
}

pub(super) const ACTION: &str = "pack the changes";

/// Writes `head` followed by a pack of the objects reachable from `new` but not from `old`.
pub(super) fn append_push(
    spool: &mut SpooledTempFile,
    repository: &Repository,
    head: &[u8],
    old: Option<Oid>,
    new: Oid,
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<(), Error> {
    spool.write_all(head).map_err(|error| Error::io(ACTION, error))?;
    let mut failure = None;
    let packed = write_pack(repository, old, new, progress, &mut |chunk| {
        let written = spool.write_all(chunk);
        failure = written.err();
        failure.is_none()
    });
    // Takes precedence, because libgit2 reports only that the callback failed.
    if let Some(error) = failure {
        return Err(Error::io(ACTION, error));
    }
    packed.map_err(|error| Error::git(ACTION, error))
}

pub(super) fn into_content(spool: SpooledTempFile) -> Result<RequestContent, Error> {
    match spool.into_inner() {
        SpooledData::InMemory(content) => Ok(RequestContent::Memory(content.into_inner().into())),
        SpooledData::OnDisk(mut file) => {
            let length = file.seek(SeekFrom::End(0)).map_err(|error| Error::io(ACTION, error))?;
            Ok(RequestContent::File(Arc::new(file), length))
        }
    }
}

fn write_pack(
    repository: &Repository,
    old: Option<Oid>,
    new: Oid,
    progress: &mut dyn FnMut(TransferProgress<'_>),
    sink: &mut dyn FnMut(&[u8]) -> bool,
) -> Result<(), git2::Error> {
    let mut walk = repository.revwalk()?;
    walk.set_sorting(Sort::TOPOLOGICAL)?;
    walk.push(new)?;
    if let Some(old) = old {
        walk.hide(old)?;
    }
    let mut builder = repository.packbuilder()?;
    builder.insert_walk(&mut walk)?;
    let total = builder.object_count();
    builder.foreach(|chunk| sink(chunk))?;
    progress(TransferProgress::Packing { objects: builder.written(), total });
    Ok(())
}

/// The branch whose commits have revision numbers.
pub(super) const BOOT: &str = "boot";

/// The result of a successful push.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushResult {
    /// The new revision number, or `None` on branches other than `boot`.
    pub revision: Option<u64>,
}

pub(super) struct BranchUpdate<'a> {
    pub(super) subcluster: &'a str,
    pub(super) branch: &'a str,
    pub(super) new: Oid,
    /// The request body.
    pub(super) content: RequestContent,
}

pub(super) struct ServerReport {
    pub(super) report: PushReport,
    /// The new revision number, if the server reported it.
    pub(super) revision: Option<u64>,
    /// The hints that came with a rejection.
    hints: Vec<String>,
}

/// Reads the response to a push, passing the server's messages to `progress`. For a rejected push, the
/// `error:` and `hint:` lines are withheld: they are meant for git users, and the returned error has the same content.
pub(super) fn read_report(
    mut bands: SidebandReader<impl Read>,
    address: &Address,
    progress: &mut dyn FnMut(TransferProgress<'_>),
) -> Result<ServerReport, RequestError> {
    let unreadable = |error| RequestError::ConnectionLost(protocol_error(address, error));
    let mut report = Vec::new();
    let mut revision = None;
    let mut withheld = Vec::new();
    while let Some((band, content)) = bands.packet().map_err(unreadable)? {
        match band {
            Band::Data => report.extend_from_slice(content),
            Band::Fatal => {
                let error =
                    ServerRejectionKind::Failed { status: None }.server_error(address, content);
                return Err(RequestError::ConnectionLost(error));
            }
            Band::Progress => {
                for line in String::from_utf8_lossy(content).lines() {
                    let line = sanitize_line(line);
                    if let Some(notice) = PushNotice::parse(&line) {
                        revision = Some(notice.revision);
                    }
                    if Label::Error.strip(&line).is_some() || Label::Hint.strip(&line).is_some() {
                        withheld.push(line)
                    } else {
                        progress(TransferProgress::Server(&line))
                    }
                }
            }
        }
    }
    let report = PushReport::parse(&report).map_err(unreadable)?;
    if report.unpack.is_ok() && report.results.iter().all(|result| result.rejection.is_none()) {
        withheld.drain(..).for_each(|line| progress(TransferProgress::Server(&line)));
    }
    let hints = withheld.iter().filter_map(|line| Label::Hint.strip(line)).map(str::to_owned);
    Ok(ServerReport { report, revision, hints: hints.collect() })
}

impl BranchUpdate<'_> {
    /// Fails if the server rejected the update.
    pub(super) fn check(&self, report: &ServerReport, address: &Address) -> Result<(), Error> {
        let ServerReport { report, hints, .. } = report;
        if let Err(reason) = &report.unpack {
            let rejection =
                ServerRejectionKind::Unpack.rejection(address, reason).with_server_hints(hints);
            return Err(ConnectionError::Reported(rejection).into());
        }
        let rejection = report.results.iter().find_map(|result| result.rejection.as_deref());
        let Some(Problem { code, detail, .. }) = rejection.map(Problem::from_git_reason) else {
            return if report.results.is_empty() { Err(not_an_ecconfigd(address)) } else { Ok(()) };
        };
        let kind = match code {
            ErrorCode::OutcomeUnknown => ServerRejectionKind::Other,
            _ => ServerRejectionKind::Commit { subcluster: self.subcluster.to_owned() },
        };
        let mut rejection = kind.rejection(address, detail).with_server_hints(hints);
        rejection.code = code;
        Err(match code {
            ErrorCode::Stale => self.stale(),
            ErrorCode::ApprovalRequired => Error::NeedsApproval(rejection),
            ErrorCode::SubclusterInConflict => Error::Conflict(rejection),
            ErrorCode::OutcomeUnknown => ConnectionError::Reported(rejection).into(),
            _ => Error::Rejected(rejection),
        })
    }

    fn stale(&self) -> Error {
        Error::Stale { subcluster: self.subcluster.to_owned(), may_be_applied: false }
    }

    fn stale_or_applied(&self) -> Error {
        Error::Stale { subcluster: self.subcluster.to_owned(), may_be_applied: true }
    }

    pub(super) fn result(&self, revision: Option<u64>) -> PushResult {
        PushResult { revision: revision.filter(|_| self.branch == BOOT) }
    }
}
