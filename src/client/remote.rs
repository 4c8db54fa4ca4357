//! A connection to a trusted server, and requests to its JSON API.

use std::io::Read;

use ecconfigd_api::NodeStatus;
use ecconfigd_momentum::Address;
use ecconfigd_tls::Fingerprint;
use headers::Authorization;
use headers::authorization::Credentials as _;
use hyper::header::HeaderName;
use hyper::{Method, StatusCode};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::credentials::{Credentials, PasswordSource};
use crate::http::HttpClient;
use crate::http::problem::not_an_ecconfigd;
use crate::http::request::{HttpRequest, RequestContent, StaticHeaders, percent_encode};
use crate::http::response::{HttpResponse, interrupted};
use crate::limits::{MAX_JSON_BYTES, QUICK_RESPONSE_TIMEOUT, SLOW_RESPONSE_TIMEOUT};
use crate::{Error, sanitize};

/// A connection to a trusted server.
pub struct Remote {
    pub(crate) client: HttpClient,
    /// Whether the server is an older version that accepts [`HeadsQuery`] only by GET.
    pub(crate) is_get_only: bool,
    /// Git push options to send with each push.
    pub push_options: Vec<String>,
    /// Whether the server may rebase a pushed commit onto newer ones.
    pub may_rebase: bool,
}

impl Remote {
    /// Tries the addresses in order, for a few seconds each, and uses the first that is reachable and trusted by `tls`.
    /// If all fail and one refused the connection, it may be restarting, so all are retried for three seconds.
    ///
    /// # Errors
    /// [`Error::Certificate`] if a reachable server is not trusted, otherwise [`Error::Connection`].
    pub fn connect(addresses: &[Address], tls: ClientConfig) -> Result<Self, Error> {
        let addresses: Vec<Address> = addresses.iter().map(Address::with_default_port).collect();
        Ok(Self {
            client: HttpClient::connect(&addresses, tls)?,
            is_get_only: false,
            push_options: Vec::new(),
            may_rebase: false,
        })
    }

    /// Sends these credentials with all later requests.
    pub fn log_in(&mut self, credentials: &Credentials) {
        let authorization = match credentials.source {
            PasswordSource::NodeKey => None,
            PasswordSource::Token => {
                let bearer = Authorization::bearer(credentials.password()).ok();
                bearer.map(|Authorization(bearer)| bearer.encode())
            }
            _ => {
                let Authorization(basic) =
                    Authorization::basic(&credentials.name, credentials.password());
                Some(basic.encode())
            }
        };
        self.client.log_in(credentials, authorization);
    }

    /// Sets whether to retry when the server is busy (the default) or to fail immediately.
    pub fn set_waits_while_busy(&mut self, waits: bool) {
        self.client.waits_while_busy = waits;
    }

    /// Asks the server to include its member list in a response whenever the list's tag differs from `known`.
    pub fn track_members(&mut self, known: u64) {
        self.client.known_members = Some(known);
    }

    /// The member list, if the server has sent one since the last call.
    pub fn take_members(&mut self) -> Option<String> {
        self.client.new_members.take()
    }

    /// The address of the connected server.
    pub fn address(&self) -> &Address {
        &self.client.address
    }

    /// The certificate that the server presented.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.client.certificate
    }

    /// The fingerprint of [`Remote::certificate`].
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self.certificate())
    }

    /// Sends a GET request and decodes the JSON response. `path` must be percent-encoded.
    ///
    /// # Errors
    /// If the request fails or is rejected. [`Error::Connection`] if the response is malformed.
    pub fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Error> {
        self.call(Method::GET, path)
    }

    /// Sends a request without a body. `path` must be percent-encoded.
    ///
    /// # Errors
    /// Same as [`Remote::get`].
    pub fn call<T: DeserializeOwned>(&mut self, method: Method, path: &str) -> Result<T, Error> {
        self.request_json(method, path, RequestContent::empty())
    }

    /// Sends a request with a JSON body. `path` must be percent-encoded.
    ///
    /// # Errors
    /// Same as [`Remote::get`].
    pub fn send<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        let body = serde_json::to_vec(body).expect("request types serialize to JSON");
        self.request_json(method, path, RequestContent::Memory(body.into()))
    }

    fn request_json<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        content: RequestContent,
    ) -> Result<T, Error> {
        let headers: StaticHeaders = match content.len() {
            0 => &[],
            _ => &[("content-type", "application/json")],
        };
        // A mutating request may copy an entire subcluster.
        let response_timeout =
            if method.is_safe() { QUICK_RESPONSE_TIMEOUT } else { SLOW_RESPONSE_TIMEOUT };
        let request = HttpRequest {
            // Retrying a change that already succeeded would report a spurious failure.
            is_idempotent: method.is_safe(),
            method,
            path: path.to_owned(),
            headers,
            if_none_match: None,
            content,
            response_timeout,
        };
        read_json(self.client.execute(&request, &mut |_| {})?)
    }

    /// Lists all nodes, or the nodes of one subcluster.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the subcluster does not exist, or any other request error.
    pub fn nodes(&mut self, subcluster: Option<&str>) -> Result<NodeList, Error> {
        let query = subcluster.map(|name| format!("?subcluster={}", percent_encode(name)));
        let request = HttpRequest::get(format!("/nodes{}", query.unwrap_or_default()));
        let response = self.client.execute(&request, &mut |_| {})?;
        let silent = response.header(X_SILENT_MEMBERS).unwrap_or_default();
        let silent = silent.split(", ").filter(|name| !name.is_empty());
        let silent = silent.map(|name| sanitize(name.as_bytes())).collect();
        Ok(NodeList { rows: read_json(response)?, silent })
    }
}

/// Decodes a JSON response body. A 204 response decodes as `null`.
pub(crate) fn read_json<T: DeserializeOwned>(response: HttpResponse<'_>) -> Result<T, Error> {
    let address = response.address();
    let mut body = Vec::new();
    if response.status() == StatusCode::NO_CONTENT {
        body.extend(b"null");
    } else {
        let reader = response.body_of_type("application/json")?;
        let read = reader.take(MAX_JSON_BYTES).read_to_end(&mut body);
        read.map_err(|error| interrupted(address, error.kind()))?;
    }
    serde_json::from_slice(&body).map_err(|_| not_an_ecconfigd(address))
}

/// Lists the members that did not respond when the server collected node statuses.
const X_SILENT_MEMBERS: HeaderName = HeaderName::from_static("x-silent-members");

/// The node list, as described in docs/json.md.
pub struct NodeList {
    /// One row per node and subcluster.
    pub rows: Vec<NodeStatus>,
    /// The members whose reports are missing because they did not respond.
    pub silent: Vec<String>,
}
