//! Fetches references and objects from the server.

use std::cell::RefCell;
use std::io::Read;
use std::time::{Duration, Instant};

use ecconfigd_git::protocol::{self, Band, Id, SidebandReader};
use git2::{Odb, Oid, Repository};
use hyper::Method;

use super::arrival::{Arrival, Misfit};
use crate::http::request::{HttpRequest, RequestContent, StaticHeaders, percent_encode};
use crate::http::response::protocol_error;
use crate::limits::{MAX_REPORT_BYTES, QUICK_RESPONSE_TIMEOUT, SLOW_RESPONSE_TIMEOUT};
use crate::sanitize::sanitize;
use crate::{ConnectionError, Error, Remote, ServerRefusalKind, TransferProgress};

/// The function that is told about progress. The pack's indexer and the reader of the answer both
/// call it.
type ProgressCallback<'a> = RefCell<&'a mut dyn FnMut(TransferProgress<'_>)>;

impl Remote {
    /// Fetches the commit `want` with everything that it needs and that `have` does not have, with
    /// one request. Commits of `have` that are not in `repository` are ignored. Afterwards the
    /// objects are durable, and no reference leads to them. An interrupted fetch leaves nothing
    /// that is visible.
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
        let odb = repository.odb().map_err(|e| Error::git("reading the working copy", e))?;
        let have: Vec<Id> =
            have.iter().filter(|oid| odb.exists(**oid)).map(|&oid| Id::from(oid)).collect();
        let progress = RefCell::new(progress);
        let mut taken = self.fetch_pack(subcluster, repository, &odb, want, &have, &progress)?;
        if let (Err(why), false) = (&taken, have.is_empty()) {
            // The pack builds on objects that the repository should have. Fetching the whole
            // history repairs it.
            tracing::warn!("the working copy's repository is damaged ({why}): fetching all of it");
            taken = self.fetch_pack(subcluster, repository, &odb, want, &[], &progress)?;
        }
        let damaged = |why| {
            let (server, subcluster) = (self.address().clone(), subcluster.to_owned());
            Error::from(ConnectionError::DamagedPack { server, subcluster, why })
        };
        taken.map_err(damaged)?;
        odb.refresh().map_err(|e| Error::git("reading the working copy", e))?;
        tracing::debug!(subcluster, %want, time = ?start.elapsed(), "fetched");
        match odb.exists(want) {
            true => Ok(()),
            false => Err(damaged(format!("it lacks {want}"))),
        }
    }

    /// Fetches one pack into the repository. The inner error tells what is wrong with the pack.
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
            SidebandReader::of_pack(reader).map_err(|error| protocol_error(&address, error))?;
        // Without common history the pack must hold every object, and none is looked up here.
        let known = (!have.is_empty()).then_some(odb);
        let mut arrival = Arrival::begin(repository, known, |received| {
            (progress.borrow_mut())(TransferProgress::Receiving {
                objects: received.received_objects(),
                total: received.total_objects(),
                bytes: received.received_bytes(),
            });
        })?;
        let written =
            write_pack(&mut bands, &mut arrival, progress).map_err(|error| match error {
                StreamError::Protocol(error) => protocol_error(&address, error),
                StreamError::Fatal(why) => {
                    ServerRefusalKind::Failed { status: None }.failure_of(&address, why)
                }
            })?;
        match written.and_then(|()| arrival.take_in()) {
            Ok(()) => Ok(Ok(())),
            Err(Misfit::Damaged(why)) => Ok(Err(why)),
            Err(Misfit::Failed(error)) => Err(error),
        }
    }

    /// The newest commit of a branch such as `running`; `None` if there is no such branch.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn branch(&mut self, subcluster: &str, branch: &str) -> Result<Option<Oid>, Error> {
        self.branch_and_revision(subcluster, branch).map(|(commit, _)| commit)
    }

    /// The newest commit of a branch, and the number of the newest revision of `boot`.
    pub(crate) fn branch_and_revision(
        &mut self,
        subcluster: &str,
        branch: &str,
    ) -> Result<(Option<Oid>, Option<u64>), Error> {
        let name = format!("refs/heads/{branch}");
        let content = RequestContent::Memory(protocol::encode_ls_refs(&[&name]).into());
        let request = upload_pack_request(subcluster, content, QUICK_RESPONSE_TIMEOUT);
        let response = self.client.execute(&request, &mut |_| {})?;
        let (address, revision) = (response.address().clone(), response.revision());
        let reader = response.body_of_type(UPLOAD_PACK_RESULT)?;
        let refs = protocol::read_refs(reader.take(MAX_REPORT_BYTES))
            .map_err(|error| protocol_error(&address, error))?;
        let commit =
            refs.into_iter().find(|(found, _)| *found == name).map(|(_, id)| Oid::from(id));
        Ok((commit, revision))
    }
}

/// Why the answer to a fetch cannot be read to its end.
enum StreamError {
    Protocol(protocol::Error),
    /// The server reports that it has failed.
    Fatal(String),
}

/// Writes the pack in the server's answer to `arrival`. The inner error is that of the pack.
fn write_pack(
    bands: &mut SidebandReader<impl Read>,
    arrival: &mut Arrival<'_>,
    progress: &ProgressCallback<'_>,
) -> Result<Result<(), Misfit>, StreamError> {
    while let Some((band, content)) = bands.packet().map_err(StreamError::Protocol)? {
        match band {
            Band::Data => {
                if let Err(misfit) = arrival.write(content) {
                    return Ok(Err(misfit));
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

/// The content type of the answers.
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
