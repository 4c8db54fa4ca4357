//! Fetches references and objects from the server.

use std::cell::RefCell;
use std::io::Read;
use std::time::{Duration, Instant};

use ecconfigd_git::protocol::{self, Band, Id, SidebandReader};
use git2::{Odb, Oid, Repository};
use hyper::Method;

use super::incoming_pack::{IncomingPack, PackError};
use crate::http::request::{HttpRequest, RequestContent, StaticHeaders, percent_encode};
use crate::http::response::protocol_error;
use crate::limits::{MAX_REPORT_BYTES, QUICK_RESPONSE_TIMEOUT, SLOW_RESPONSE_TIMEOUT};
use crate::sanitize::sanitize;
use crate::{ConnectionError, Error, Remote, ServerRejectionKind, TransferProgress};

/// Shared by the pack indexer and the response reader.
type ProgressCallback<'a> = RefCell<&'a mut dyn FnMut(TransferProgress<'_>)>;

impl Remote {
    /// Fetches the commit `want` and all objects it needs that are not reachable from `have`, in one request. Commits
    /// in `have` that are missing from `repository` are ignored. The objects are stored durably, but no reference is
    /// updated. An interrupted fetch leaves nothing visible.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the server does not have `want`; [`Error::Local`] if the objects
    /// cannot be written into the repository.
    pub fn fetch(
        &mut self,
        subcluster: &str,
        repository: &Repository,
        want: Oid,
        have: &[Oid],
        progress: &mut dyn FnMut(TransferProgress<'_>),
    ) -> Result<(), Error> {
        let start = Instant::now();
        let odb = repository
            .odb()
            .map_err(|error| Error::git("read the working copy's repository", error))?;
        let have: Vec<Id> =
            have.iter().filter(|oid| odb.exists(**oid)).map(|&oid| Id::from(oid)).collect();
        let progress = RefCell::new(progress);
        let mut result = self.fetch_pack(subcluster, repository, &odb, want, &have, &progress)?;
        if let Err(reason) = &result
            && !have.is_empty()
        {
            // The pack depends on objects that the repository has lost. A full fetch repairs that.
            tracing::warn!(
                "the working copy's repository is damaged ({reason}); fetching the full history to repair it"
            );
            result = self.fetch_pack(subcluster, repository, &odb, want, &[], &progress)?;
        }

        let corrupt = |reason| {
            let server = self.address().clone();
            let subcluster = subcluster.to_owned();
            Error::from(ConnectionError::CorruptPack { server, subcluster, reason })
        };
        result.map_err(corrupt)?;
        odb.refresh().map_err(|error| Error::git("read the working copy's repository", error))?;
        tracing::debug!(subcluster, %want, time = ?start.elapsed(), "fetched");
        if odb.exists(want) { Ok(()) } else { Err(corrupt(format!("commit {want} is missing"))) }
    }

    /// Fetches one pack into the repository. The inner error describes a corrupt pack.
    fn fetch_pack(
        &mut self,
        subcluster: &str,
        repository: &Repository,
        odb: &Odb<'_>,
        want: Oid,
        have: &[Id],
        progress: &ProgressCallback<'_>,
    ) -> Result<Result<(), String>, Error> {
        let content =
            RequestContent::Memory(protocol::encode_fetch(&[Id::from(want)], have).into());
        let request = upload_pack_request(subcluster, content, SLOW_RESPONSE_TIMEOUT);
        let response = self.client.execute(&request, &mut |_| {})?;
        let address = response.address().clone();
        let reader = response.body_of_type(UPLOAD_PACK_RESULT)?;
        let mut bands =
            SidebandReader::for_pack(reader).map_err(|error| protocol_error(&address, error))?;

        // Without common history the pack must be self-contained, so skip local lookups.
        let known = (!have.is_empty()).then_some(odb);
        let mut incoming = IncomingPack::begin(repository, known, |received| {
            (progress.borrow_mut())(TransferProgress::Receiving {
                objects: received.received_objects(),
                total: received.total_objects(),
                bytes: received.received_bytes(),
            });
        })?;
        let written =
            write_pack(&mut bands, &mut incoming, progress).map_err(|error| match error {
                StreamError::Protocol(error) => protocol_error(&address, error),
                StreamError::Fatal(reason) => {
                    ServerRejectionKind::Failed { status: None }.server_error(&address, reason)
                }
            })?;
        match written.and_then(|()| incoming.finish()) {
            Ok(()) => Ok(Ok(())),
            Err(PackError::Corrupt(reason)) => Ok(Err(reason)),
            Err(PackError::Failed(error)) => Err(error),
        }
    }

    /// The latest commit on a branch such as `running`, or `None` if the branch does not exist.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the subcluster does not exist, or any other request error.
    pub fn branch(&mut self, subcluster: &str, branch: &str) -> Result<Option<Oid>, Error> {
        self.branch_and_revision(subcluster, branch).map(|(commit, _)| commit)
    }

    /// The latest commit on a branch, and the latest revision number of `boot`.
    pub(crate) fn branch_and_revision(
        &mut self,
        subcluster: &str,
        branch: &str,
    ) -> Result<(Option<Oid>, Option<u64>), Error> {
        let name = format!("refs/heads/{branch}");
        let content = RequestContent::Memory(protocol::encode_ls_refs(&[&name]).into());
        let request = upload_pack_request(subcluster, content, QUICK_RESPONSE_TIMEOUT);
        let response = self.client.execute(&request, &mut |_| {})?;
        let address = response.address().clone();
        let revision = response.revision();
        let reader = response.body_of_type(UPLOAD_PACK_RESULT)?;
        let refs = protocol::read_refs(reader.take(MAX_REPORT_BYTES))
            .map_err(|error| protocol_error(&address, error))?;
        let commit =
            refs.into_iter().find(|(found, _)| *found == name).map(|(_, id)| Oid::from(id));
        Ok((commit, revision))
    }
}

/// Why a fetch response could not be read completely.
enum StreamError {
    Protocol(protocol::Error),
    /// The server reported a fatal error.
    Fatal(String),
}

/// Copies the pack from the response to `incoming`. The inner error concerns the pack rather than the stream.
fn write_pack(
    bands: &mut SidebandReader<impl Read>,
    incoming: &mut IncomingPack<'_>,
    progress: &ProgressCallback<'_>,
) -> Result<Result<(), PackError>, StreamError> {
    while let Some((band, content)) = bands.packet().map_err(StreamError::Protocol)? {
        match band {
            Band::Data => {
                if let Err(pack_error) = incoming.write(content) {
                    return Ok(Err(pack_error));
                }
            }
            Band::Progress => {
                (progress.borrow_mut())(TransferProgress::Server(&sanitize(content)));
            }
            Band::Fatal => return Err(StreamError::Fatal(sanitize(content))),
        }
    }
    Ok(Ok(()))
}

pub(crate) const UPLOAD_PACK_RESULT: &str = "application/x-git-upload-pack-result";

const HEADERS: StaticHeaders =
    &[("content-type", "application/x-git-upload-pack-request"), ("git-protocol", "version=2")];

pub(crate) fn upload_pack_request(
    subcluster: &str,
    content: RequestContent,
    response_timeout: Duration,
) -> HttpRequest {
    HttpRequest {
        method: Method::POST,
        path: format!("/config/{}/git-upload-pack", percent_encode(subcluster)),
        headers: HEADERS,
        if_none_match: None,
        content,
        response_timeout,
        is_idempotent: true,
    }
}
