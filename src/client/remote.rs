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

/// A server that was reached and is trusted.
pub struct Remote {
    pub(crate) client: HttpClient,
    /// Whether the server is known to take [`HeadsQuery`] by GET only, because it is an older one.
    pub(crate) is_get_only: bool,
    /// What is sent with each push.
    pub push_options: Vec<String>,
    /// Whether the server may put a pushed commit on top of newer ones.
    pub may_rebase: bool,
}

impl Remote {
    /// Tries the addresses in order, each for a few seconds, and keeps the first that can be
    /// reached and that `tls` trusts. If none can be used and one of them refuses connections, it
    /// may be restarting, and all are tried again for three seconds.
    ///
    /// # Errors
    /// [`Error::Certificate`] if a server was reached that is not trusted, else
    /// [`Error::Connection`].
    pub fn connect(addresses: &[Address], tls: ClientConfig) -> Result<Self, Error> {
        let addresses: Vec<Address> = addresses.iter().map(Address::with_default_port).collect();
        Ok(Self {
            client: HttpClient::connect(&addresses, tls)?,
            is_get_only: false,
            push_options: Vec::new(),
            may_rebase: false,
        })
    }

    /// Sends these credentials with all further requests.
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

    /// Whether to wait for a busy server and ask it again, as is done unless this is called. If not, its
    /// refusal is returned at once.
    pub fn set_waits_while_busy(&mut self, waits: bool) {
        self.client.waits_while_busy = waits;
    }

    /// Asks the server to send its member list with any response, unless that has this tag.
    pub fn track_members(&mut self, known: u64) {
        self.client.known_members = Some(known);
    }

    /// The member list, if the server has sent one since the last call.
    pub fn take_members(&mut self) -> Option<String> {
        self.client.new_members.take()
    }

    /// The address of the server.
    pub fn address(&self) -> &Address {
        &self.client.address
    }

    /// The certificate that the server has presented.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.client.certificate
    }

    /// The fingerprint of [`Remote::certificate`].
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self.certificate())
    }

    /// Gets the resource at this path, which must be percent-encoded.
    ///
    /// # Errors
    /// The error that the server reports; [`Error::Connection`] if the response has another form.
    pub fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Error> {
        self.call(Method::GET, path)
    }

    /// Sends a request without a body. `path` must be percent-encoded.
    ///
    /// # Errors
    /// As [`Remote::get`].
    pub fn call<T: DeserializeOwned>(&mut self, method: Method, path: &str) -> Result<T, Error> {
        self.request_json(method, path, RequestContent::empty())
    }

    /// Sends a request with a JSON body. `path` must be percent-encoded.
    ///
    /// # Errors
    /// As [`Remote::get`].
    pub fn send<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        let body = serde_json::to_vec(body).expect("requests can be written as JSON");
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
        read_json(self.client.execute(&request, &mut |_| {})?)
    }

    /// All nodes, or those of one subcluster.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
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

/// Decodes the JSON body of a response. No content is `null`.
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

/// The header that names the servers that did not tell the asked one what they know.
const X_SILENT_MEMBERS: HeaderName = HeaderName::from_static("x-silent-members");

/// The nodes, as docs/json.md describes them.
pub struct NodeList {
    /// One for each subcluster of each node.
    pub rows: Vec<NodeStatus>,
    /// The servers that have not told what they know.
    pub silent: Vec<String>,
}
