//! Saves a file of this node at the server, which makes the commit.

use ecconfigd_git::protocol::Id;
use git2::Oid;
use hyper::{Method, StatusCode};
use serde::Deserialize;

use super::json::read_json;
use super::limits::SLOW_RESPONSE_TIMEOUT;
use super::object_ids::to_oid;
use super::request::{HttpRequest, percent_encode};
use super::request_body::RequestContent;
use super::status_error::not_an_ecconfigd;
use super::{Error, Remote};

/// What has become of a file.
pub enum SaveResult {
    /// The server had it already.
    Unchanged,
    /// It is in this commit.
    Committed(Oid),
}

#[derive(Deserialize)]
struct Answer {
    commit: Option<Id>,
}

impl Remote {
    /// Saves a file on the branch `running`. If the server has this content already, one short question is all that
    /// is sent.
    ///
    /// # Errors
    /// The error that the server reports.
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
            .map_err(|error| Error::Local(error.message().to_owned()))?;
        let question = HttpRequest {
            method: Method::HEAD,
            if_none_match: Some(format!("\"{id}\"")),
            ..HttpRequest::get(path)
        };
        if self.client.execute(&question, &mut |_| {})?.status() == StatusCode::NOT_MODIFIED {
            return Ok(SaveResult::Unchanged);
        }
        let request = HttpRequest {
            method: Method::PUT,
            if_none_match: None,
            content: RequestContent::Memory(content.to_vec().into()),
            response_timeout: SLOW_RESPONSE_TIMEOUT,
            ..question
        };
        let response = self.client.execute(&request, &mut |_| {})?;
        let answer = serde_json::from_slice(&read_json(response)?);
        let Answer { commit } = answer.map_err(|_| not_an_ecconfigd(self.address()))?;
        Ok(commit.map_or(SaveResult::Unchanged, |id| SaveResult::Committed(to_oid(id))))
    }
}
