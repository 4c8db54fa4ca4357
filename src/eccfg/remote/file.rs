//! Reads single files at the server, of subclusters that this node need not have.

use std::io::Read;

use ecconfigd_momentum::IncludeTarget;
use serde_json::Value;

use super::json::read_json;
use super::limits::MAX_JSON_BYTES;
use super::request::{HttpRequest, percent_encode};
use super::response::interrupted;
use super::status_error::not_an_ecconfigd;
use super::{Error, Remote};

impl Remote {
    /// What is at `SUBCLUSTER/BRANCH/PATH`, in this commit or in the newest one. None if nothing is.
    ///
    /// # Errors
    /// The error that the server reports.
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
        let list = read_json(self.client.execute(&request, &mut |_| {})?)?;
        let list: Vec<Value> =
            serde_json::from_slice(&list).map_err(|_| not_an_ecconfigd(self.address()))?;
        let files = list.iter().filter(|entry| entry["kind"] != "directory");
        Ok(IncludeTarget::Directory(
            files.filter_map(|file| Some(file["name"].as_str()?.to_owned())).collect(),
        ))
    }
}
