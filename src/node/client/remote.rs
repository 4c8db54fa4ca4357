//! A connection to a trusted server, and requests for its JSON API and for individual files.

use std::io::Read;

use ecconfigd_api::{IndexEntry, IndexKind, NodeStatus, SavedCommit, X_SILENT_MEMBERS};
use ecconfigd_momentum::Address;
use ecconfigd_momentum::include_path::IncludeTarget;
use ecconfigd_tls::Fingerprint;
use git2::Oid;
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
use crate::http::request::{
    HttpRequest, RequestContent, RequestError, StaticHeaders, percent_encode,
};
use crate::http::response::{HttpResponse, interrupted};
use crate::limits::{
    MAX_JSON_BYTES, QUICK_RESPONSE_TIMEOUT, RESTART_RETRY_DELAYS, SLOW_RESPONSE_TIMEOUT,
};
use crate::redaction::RedactedFile;
use crate::{ConnectionError, Error, sanitize};

/// A connection to a trusted server.
pub struct Remote {
    pub(crate) client: HttpClient,
    /// Git push options to send with each push.
    pub push_options: Vec<String>,
    /// How the server was chosen.
    pub options: ConnectOptions,
}

/// What a client that has alternatives expects of a server.
#[derive(Clone, Copy, Default)]
pub struct ConnectOptions {
    /// Whether the first request and all long polls fail if the server is impaired; see [`Error::impairment`]. Other
    /// requests continue, so that a command is not cut short after it has changed something.
    pub avoids_impaired: bool,
    /// Whether to give up at once on a server that refuses connections, instead of waiting for its restart.
    pub skips_restarting: bool,
}

impl ConnectOptions {
    /// [`Remote::connect`] with these options.
    ///
    /// # Errors
    /// Same as [`Remote::connect`].
    pub fn connect(self, addresses: &[Address], tls: ClientConfig) -> Result<Remote, Error> {
        let addresses: Vec<Address> = addresses.iter().map(Address::with_default_port).collect();
        let retry_delays = if self.skips_restarting { &[][..] } else { &RESTART_RETRY_DELAYS };
        let mut client = HttpClient::connect(&addresses, tls, retry_delays)?;
        client.requires_health = self.avoids_impaired;
        Ok(Remote { client, push_options: Vec::new(), options: self })
    }
}

impl Remote {
    /// Tries the addresses in order, for a few seconds each, and uses the first that is reachable and trusted by `tls`.
    /// If all fail and one refused the connection, it may be restarting, so all are retried for three seconds.
    ///
    /// # Errors
    /// [`Error::Certificate`] if a reachable server is not trusted, otherwise [`Error::Connection`].
    pub fn connect(addresses: &[Address], tls: ClientConfig) -> Result<Self, Error> {
        ConnectOptions::default().connect(addresses, tls)
    }

    /// The name that this connection has logged in with. For an API token, it may be a placeholder.
    pub fn account(&self) -> Option<&str> {
        self.client.credentials.as_ref().map(|credentials| credentials.name.as_str())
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

    /// Fails each request if the server says that it is standalone. It needs [`Self::track_members`].
    pub fn require_cluster(&mut self) {
        self.client.requires_cluster = true;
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
        request_json(&mut self.client, &json_request(method, path, RequestContent::empty()))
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
        request_json(&mut self.client, &json_request(method, path, json_content(body)))
    }

    /// Like [`Remote::send`], for a POST request that changes nothing.
    ///
    /// # Errors
    /// Same as [`Remote::get`].
    pub fn query<T: DeserializeOwned>(
        &mut self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Error> {
        let request = json_request(Method::POST, path, json_content(body));
        request_json(&mut self.client, &HttpRequest { is_idempotent: true, ..request })
    }

    /// The requests about API tokens and join tokens.
    pub fn tokens(&mut self) -> crate::TokenClient<'_> {
        crate::TokenClient(self)
    }

    /// Lists all nodes, or the nodes of one subcluster.
    ///
    /// # Errors
    /// [`Error::NotFound`] if the subcluster does not exist, or any other request error.
    pub fn nodes(&mut self, subcluster: Option<&str>) -> Result<NodeList, Error> {
        let query = subcluster.map(|name| format!("?subcluster={}", percent_encode(name)));
        let request = HttpRequest::get(format!("/nodes{}", query.unwrap_or_default()));
        let response = self.client.execute(&request, &mut |_| {})?;
        let silent = response.header(HeaderName::from_static(X_SILENT_MEMBERS)).unwrap_or_default();
        let silent = silent.split(", ").filter(|name| !name.is_empty());
        let silent = silent.map(|name| sanitize(name.as_bytes())).collect();
        Ok(NodeList { rows: read_json(response)?, silent })
    }

    /// Saves a file on the `running` branch. If the server already has this content, only a HEAD request is sent.
    pub fn save_file(
        &mut self,
        subcluster: &str,
        path: &str,
        file: &RedactedFile,
        message: Option<&str>,
    ) -> Result<SaveResult, Error> {
        let content = file.as_bytes();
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
        let query = message.map(|message| format!("?message={}", percent_encode(message)));
        let request = HttpRequest {
            method: Method::PUT,
            path: format!("{}{}", probe.path, query.unwrap_or_default()),
            if_none_match: None,
            content: RequestContent::Memory(content.to_vec().into()),
            response_timeout: SLOW_RESPONSE_TIMEOUT,
            ..probe
        };
        let response = self.client.execute(&request, &mut |_| {})?;
        let SavedCommit { commit } = read_json(response)?;
        Ok(commit.map_or(SaveResult::Unchanged, |id| SaveResult::Committed(Oid::from(id))))
    }

    /// Reads `SUBCLUSTER/BRANCH/PATH` at the given commit, or the latest. Returns `None` if the file does not exist.
    pub fn read_path(
        &mut self,
        path: &str,
        commit: Option<&str>,
    ) -> Result<Option<IncludeTarget>, Error> {
        let path: String =
            path.split('/').map(|part| format!("/{}", percent_encode(part))).collect();
        let query = commit.map_or(String::new(), |commit| format!("?r={}", percent_encode(commit)));
        if path.ends_with('/') {
            return self.list(format!("/config{path}{query}")).map(Some);
        }
        let response =
            self.client.execute(&HttpRequest::get(format!("/config{path}{query}")), &mut |_| {})?;
        if response.status().is_redirection() {
            return self.list(format!("/config{path}/{query}")).map(Some);
        }
        let address = response.address();
        let mut content = Vec::new();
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
        let name = |entry: IndexEntry| match entry.kind {
            IndexKind::Directory => entry.name + "/",
            _ => entry.name,
        };
        Ok(IncludeTarget::Directory(list.into_iter().map(name).collect()))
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

/// If the response to a change is lost, the error says that its outcome is unknown.
pub(crate) fn request_json<T: DeserializeOwned>(
    client: &mut HttpClient,
    request: &HttpRequest,
) -> Result<T, Error> {
    let lost = |cause: Error| {
        if request.is_idempotent { cause } else { ConnectionError::Unconfirmed(cause).into() }
    };
    match client.execute(request, &mut |_| {}) {
        Ok(response) if response.status().is_success() => read_json(response).map_err(lost),
        Ok(rejection) => read_json(rejection),
        Err(RequestError::NotExecuted(error)) => Err(error),
        Err(RequestError::ConnectionLost(cause) | RequestError::TimedOut(cause)) => {
            Err(lost(cause))
        }
    }
}

fn json_request(method: Method, path: &str, content: RequestContent) -> HttpRequest {
    let headers: StaticHeaders = match content.len() {
        0 => &[],
        _ => &[("content-type", "application/json")],
    };
    // A mutating request may copy an entire subcluster.
    let response_timeout =
        if method.is_safe() { QUICK_RESPONSE_TIMEOUT } else { SLOW_RESPONSE_TIMEOUT };
    HttpRequest {
        // Retrying a change that already succeeded would report a spurious failure.
        is_idempotent: method.is_safe(),
        method,
        path: path.to_owned(),
        headers,
        if_none_match: None,
        content,
        response_timeout,
    }
}

fn json_content(body: &impl Serialize) -> RequestContent {
    let body = serde_json::to_vec(body).expect("request types serialize to JSON");
    RequestContent::Memory(body.into())
}

/// The node list, as described in docs/json.md.
pub struct NodeList {
    /// One row per node and subcluster.
    pub rows: Vec<NodeStatus>,
    /// The members whose reports are missing because they did not respond.
    pub silent: Vec<String>,
}

/// The result of [`Remote::save_file`].
pub enum SaveResult {
    /// The server already had this content.
    Unchanged,
    /// The file was saved in this commit.
    Committed(Oid),
}
