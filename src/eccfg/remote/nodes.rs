//! What the servers know of the nodes.

use hyper::header::HeaderName;
use serde_json::Value;

use super::json::read_json;
use super::request::{HttpRequest, percent_encode};
use super::status_error::not_an_ecconfigd;
use super::{Error, Remote, sanitize};

/// The header that names the servers that did not tell the asked one what they know.
const X_SILENT_MEMBERS: HeaderName = HeaderName::from_static("x-silent-members");

/// The nodes, as docs/json.md describes them.
pub struct NodeList {
    /// One for each subcluster of each node.
    pub rows: Vec<Value>,
    /// The servers that have not told what they know.
    pub silent: Vec<String>,
}

impl Remote {
    /// All nodes, or those of one subcluster.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn nodes(&mut self, subcluster: Option<&str>) -> Result<NodeList, Error> {
        let query = subcluster.map(|name| format!("?subcluster={}", percent_encode(name)));
        let request = HttpRequest::get(format!("/nodes{}", query.unwrap_or_default()));
        let response = self.client.execute(&request, &mut |_| {})?;
        let address = response.address();
        let silent = response.header(X_SILENT_MEMBERS).unwrap_or_default();
        let silent = silent.split(", ").filter(|name| !name.is_empty());
        let silent = silent.map(|name| sanitize(name.as_bytes())).collect();
        let rows = serde_json::from_slice(&read_json(response)?);
        Ok(NodeList { rows: rows.map_err(|_| not_an_ecconfigd(address))?, silent })
    }
}
