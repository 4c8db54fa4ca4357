//! Requests to the server's API, with JSON in both directions.

use std::io::Read;

use hyper::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::limits::{MAX_JSON_BYTES, QUICK_RESPONSE_TIMEOUT, SLOW_RESPONSE_TIMEOUT};
use super::request::{HttpRequest, StaticHeaders};
use super::request_body::RequestContent;
use super::response::{HttpResponse, interrupted};
use super::status_error::not_an_ecconfigd;
use super::{Error, Remote};

impl Remote {
    /// Gets the resource at this path, which must be percent-encoded.
    ///
    /// # Errors
    /// The error that the server reports; [`Error::Connection`] if the response has another form.
    pub fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Error> {
        let answer = self.request_json(Method::GET, path, RequestContent::empty())?;
        serde_json::from_slice(&answer).map_err(|_| not_an_ecconfigd(self.address()))
    }

    /// Sends any other request. `path` must be percent-encoded.
    ///
    /// # Errors
    /// The error that the server reports; [`Error::Connection`] if the response is not JSON.
    pub fn call(
        &mut self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, Error> {
        let content = match body {
            None => RequestContent::empty(),
            Some(value) => RequestContent::Memory(value.to_string().into()),
        };
        let answer = self.request_json(method, path, content)?;
        serde_json::from_slice(&answer).map_err(|_| not_an_ecconfigd(self.address()))
    }

    fn request_json(
        &mut self,
        method: Method,
        path: &str,
        content: RequestContent,
    ) -> Result<Vec<u8>, Error> {
        let headers: StaticHeaders = match content.len() {
            0 => &[],
            _ => &[("content-type", "application/json")],
        };
        // A request that changes something may copy a whole subcluster.
        let response_timeout =
            if method.is_safe() { QUICK_RESPONSE_TIMEOUT } else { SLOW_RESPONSE_TIMEOUT };
        let request = HttpRequest {
            // The second answer to a change that was made would say that it is not possible any more.
            is_idempotent: method.is_safe(),
            method,
            path: path.to_owned(),
            headers,
            if_none_match: None,
            content,
            response_timeout,
        };
        let response = self.client.execute(&request, &mut |_| {})?;
        match response.status() {
            StatusCode::NO_CONTENT => Ok(b"null".to_vec()),
            _ => read_json(response),
        }
    }
}

/// The body of a response in JSON.
pub(super) fn read_json(response: HttpResponse<'_>) -> Result<Vec<u8>, Error> {
    let address = response.address();
    let mut body = Vec::new();
    let reader = response.body_of_type("application/json")?;
    let read = reader.take(MAX_JSON_BYTES).read_to_end(&mut body);
    read.map_err(|error| interrupted(address, error.kind()))?;
    Ok(body)
}
