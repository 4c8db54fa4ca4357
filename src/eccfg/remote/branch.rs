//! The newest commit of one branch at the server.

use std::io::Read;

use ecconfigd_git::protocol;
use git2::Oid;

use super::limits::{MAX_REPORT_BYTES, QUICK_RESPONSE_TIMEOUT};
use super::object_ids::to_oid;
use super::request_body::RequestContent;
use super::response::protocol_error;
use super::upload_pack::{UPLOAD_PACK_RESULT, upload_pack_request};
use super::{Error, Remote};

impl Remote {
    /// The newest commit of a branch such as `running`; `None` if there is no such branch.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn branch(&mut self, subcluster: &str, branch: &str) -> Result<Option<Oid>, Error> {
        self.branch_and_revision(subcluster, branch).map(|(commit, _)| commit)
    }

    /// The newest commit of a branch, and the number of the newest revision of `boot`.
    pub(super) fn branch_and_revision(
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
        let commit = refs.into_iter().find(|(found, _)| *found == name).map(|(_, id)| to_oid(id));
        Ok((commit, revision))
    }
}
