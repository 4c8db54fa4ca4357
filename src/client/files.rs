//! Reads and saves individual files on the server, without a local repository.

use std::io::Read;

use ecconfigd_api::{IndexEntry, IndexKind, SavedCommit};
use ecconfigd_momentum::IncludeTarget;
use git2::Oid;
use hyper::{Method, StatusCode};

use crate::http::request::{HttpRequest, RequestContent, percent_encode};
use crate::http::response::interrupted;
use crate::limits::{MAX_JSON_BYTES, SLOW_RESPONSE_TIMEOUT};
use crate::remote::read_json;
use crate::{Error, Remote};

/// The result of [`Remote::save_file`].
pub enum SaveResult {
    /// The server already had this content.
    Unchanged,
    /// The file was saved in this commit.
    Committed(Oid),
}

impl Remote {
    /// Saves a file on the `running` branch. If the server already has this content, only a HEAD request is sent.
    ///
    /// # Errors
    /// If the request fails or the server rejects it.
    pub fn save_file(
        &mut self,
        subcluster: &str,
        path: &str,
        content: &[u8],
    ) -> Result<SaveResult, Error> {
        let parts = ["running"].into_iter().chain(path.split('/')).map(percent_encode);
        let path = parts.collect::<Vec<_>>().join("/");
        let path = format!("/config/{}/{path}", percent_encode(subcluster));
        let id = Oid::hash_object(git2::ObjectType::Blob, content)
            .map_err(|error| Error::git("hash the file", error))?;
        let probe = HttpRequest {
            method: Method::HEAD,
            if_none_match: Some(format!("\"{id}\"")),
            ..HttpRequest::get(path)
        };
        if self.client.execute(&probe, &mut |_| {})?.status() == StatusCode::NOT_MODIFIED {
            return Ok(SaveResult::Unchanged);
        }
        let request = HttpRequest {
            method: Method::PUT,
            if_none_match: None,
            content: RequestContent::Memory(content.to_vec().into()),
            response_timeout: SLOW_RESPONSE_TIMEOUT,
            ..probe
        };
        let response = self.client.execute(&request, &mut |_| {})?;
        let SavedCommit { commit } = read_json(response)?;
        Ok(commit.map_or(SaveResult::Unchanged, |id| SaveResult::Committed(Oid::from(id))))
    }

    /// Reads `SUBCLUSTER/BRANCH/PATH` at the given commit, or the latest. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// If the request fails or the server rejects it.
    pub fn read_path(
        &mut self,
        path: &str,
        commit: Option<&str>,
    ) -> Result<Option<IncludeTarget>, Error> {
        let path: String =
            path.split('/').map(|part| format!("/{}", percent_encode(part))).collect();
        let query = commit.map_or(String::new(), |commit| format!("?r={}", percent_encode(commit)));
        let response =
            self.client.execute(&HttpRequest::get(format!("/config{path}{query}")), &mut |_| {})?;
        if response.status().is_redirection() {
            return self.list(format!("/config{path}/{query}")).map(Some);
        }
        let (address, mut content) = (response.address(), Vec::new());
        let read = match response.any_body() {
            Err(Error::NotFound(_)) => return Ok(None),
            body => body?.take(MAX_JSON_BYTES).read_to_end(&mut content),
        };
        read.map_err(|error| interrupted(address, error.kind()))?;
        Ok(Some(IncludeTarget::File(content)))
    }

    fn list(&mut self, path: String) -> Result<IncludeTarget, Error> {
        let request =
            HttpRequest { headers: &[("accept", "application/json")], ..HttpRequest::get(path) };
        let list: Vec<IndexEntry> = read_json(self.client.execute(&request, &mut |_| {})?)?;
        let files = list.into_iter().filter(|entry| entry.kind != IndexKind::Directory);
        Ok(IncludeTarget::Directory(files.map(|file| file.name).collect()))
    }
}
