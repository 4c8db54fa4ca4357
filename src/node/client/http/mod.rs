//! Sends sequential requests to one server over a persistent connection, reconnecting as needed.

mod connection;
pub mod dial;
pub mod local;
pub mod problem;
pub mod request;
pub mod response;

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use ecconfigd_git::protocol::{
    AGENT, FAILOVER_HEADER, KNOWN_MEMBERS_HEADER, MEMBERS_HEADER, member_list_tag,
};
use ecconfigd_momentum::Address;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, AUTHORIZATION, HOST, HeaderName, HeaderValue, IF_NONE_MATCH, RETRY_AFTER, USER_AGENT,
};
use hyper::{Request, Response, StatusCode};
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use tokio::runtime::Runtime;
use tokio::time::sleep;

use self::connection::HttpConnection;
use self::dial::dial_any;
use self::request::{HttpRequest, RequestError, RequestStream, SendError};
use self::response::HttpResponse;
use crate::limits::{MAX_BUSY_RETRIES, MAX_RETRY_AFTER, RESTART_RETRY_DELAYS};
use crate::{ConnectionError, Credentials, Error};

pub(crate) struct HttpClient {
    /// `None` only during drop.
    runtime: Option<Runtime>,
    tls: Arc<ClientConfig>,
    pub(crate) address: Address,
    pub(crate) certificate: CertificateDer<'static>,
    /// Whether this node's key was presented to the server.
    pub(crate) presents_key: bool,
    /// Distinguishes this machine from a clone with the same key.
    machine: Option<HeaderValue>,
    authorization: Option<HeaderValue>,
    pub(crate) credentials: Option<Credentials>,
    connection: Option<HttpConnection>,
    /// Whether to retry when the server is busy.
    pub(crate) waits_while_busy: bool,
    /// Whether the next request asks to be rejected if the server is impaired.
    pub(crate) requires_health: bool,
    /// The tag of the known member list. If set, the server sends its own list whenever the tags differ.
    pub(crate) known_members: Option<u64>,
    /// Whether the known list has members, so that a standalone server must be on an old disk or have left.
    pub(crate) requires_cluster: bool,
    /// A member list from the server that the caller has not taken yet.
    pub(crate) new_members: Option<String>,
}

impl HttpClient {
    /// Connects to the first address that is reachable and trusted. See [`dial_any`] for `retry_delays`.
    pub(crate) fn connect(
        addresses: &[Address],
        tls: ClientConfig,
        retry_delays: &[Duration],
    ) -> Result<Self, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Error::io("set up the connection", error))?;
        let tls = Arc::new(tls);
        let (address, dialed) = runtime.block_on(dial_any(addresses, &tls, retry_delays))?;
        let address = address.clone();
        let certificate = dialed.certificate.clone();
        let presents_key = dialed.presents_key;
        let connection = Some(runtime.block_on(HttpConnection::open(&address, dialed))?);
        let runtime = Some(runtime);
        Ok(Self {
            runtime,
            tls,
            address,
            certificate,
            presents_key,
            machine: machine_name(),
            authorization: None,
            credentials: None,
            connection,
            waits_while_busy: true,
            requires_health: false,
            known_members: None,
            requires_cluster: false,
            new_members: None,
        })
    }

    /// Sets the `Authorization` header for later requests, and the credentials that errors refer to.
    pub(crate) fn log_in(&mut self, credentials: &Credentials, authorization: Option<HeaderValue>) {
        self.credentials = Some(credentials.clone());
        self.authorization = authorization;
    }

    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("the runtime is only taken on drop")
    }

    /// Sends a request, retrying briefly if the server is busy or restarting. `on_sent` is called periodically with the
    /// number of bytes sent so far.
    pub(crate) fn execute(
        &mut self,
        request: &HttpRequest,
        on_sent: &mut dyn FnMut(u64),
    ) -> Result<HttpResponse<'_>, RequestError> {
        let mut retries = 0;
        let response = loop {
            let response = self.execute_once(request, on_sent)?;
            match retry_delay(&response) {
                Some(delay) if self.waits_while_busy && retries < MAX_BUSY_RETRIES => {
                    retries += 1;
                    tracing::debug!(?delay, status = %response.status(), "the server is busy");
                    drop(response);
                    self.runtime().block_on(async { sleep(delay).await });
                }
                _ => break response,
            }
        };

        self.requires_health = false;
        let members = response.headers().get(MEMBERS_HEADER).and_then(|list| list.to_str().ok());
        if self.requires_cluster && members == Some("") {
            let error = ConnectionError::Standalone(self.address.clone());
            return Err(RequestError::NotExecuted(error.into()));
        }
        if let Some(list) = members
            && let Some(known) = &mut self.known_members
        {
            *known = member_list_tag(list);
            self.new_members = Some(list.to_owned());
        }
        Ok(HttpResponse::new(self.runtime(), &self.address, self.credentials.as_ref(), response))
    }

    /// Sends a request. If the connection was lost, reconnects and retries once, unless it could execute twice.
    fn execute_once(
        &mut self,
        request: &HttpRequest,
        on_sent: &mut dyn FnMut(u64),
    ) -> Result<Response<Incoming>, RequestError> {
        let mut is_retry = false;
        loop {
            self.ensure_connected().map_err(RequestError::NotExecuted)?;
            let start = Instant::now();
            match self.send(request, on_sent) {
                Ok(response) => {
                    let method = &request.method;
                    let path = &request.path;
                    let status = response.status();
                    tracing::debug!(%method, path, %status, time = ?start.elapsed(), "received response");
                    return Ok(response);
                }
                Err(error) => {
                    self.connection = None;
                    let may_retry = match &error {
                        SendError::NotSent(_) => true,
                        SendError::ConnectionLost(_) => request.is_idempotent,
                        SendError::TimedOut => false,
                    };
                    if is_retry || !may_retry {
                        let timeout = request.response_timeout;
                        return Err(error.into_request_error(&self.address, timeout));
                    }
                    tracing::debug!("connection lost; retrying on a new one");
                    is_retry = true;
                }
            }
        }
    }

    /// Reconnects if the connection is known to be closed.
    fn ensure_connected(&mut self) -> Result<(), Error> {
        let connection = self.connection.take();
        let runtime = self.runtime();
        let mut certificate = None;
        let connection = runtime.block_on(async {
            if let Some(connection) = connection
                && let Some(connection) = connection.if_open().await
            {
                return Ok(connection);
            }
            let addresses = std::slice::from_ref(&self.address);
            let (address, dialed) = dial_any(addresses, &self.tls, &RESTART_RETRY_DELAYS).await?;
            certificate = Some(dialed.certificate.clone());
            HttpConnection::open(address, dialed).await
        })?;
        // Another trusted server may have taken over the address, and its member list must be attributed to its key.
        if let Some(certificate) = certificate {
            self.certificate = certificate;
        }
        self.connection = Some(connection);
        Ok(())
    }

    fn send(
        &mut self,
        request: &HttpRequest,
        on_sent: &mut dyn FnMut(u64),
    ) -> Result<Response<Incoming>, SendError> {
        let message = self.message(request);
        let mut connection = self.connection.take().expect("ensure_connected has been called");
        let timeout = request.response_timeout;
        let response = self.runtime().block_on(connection.send(message, timeout, on_sent))?;
        self.connection = Some(connection);
        Ok(response)
    }

    fn message(&self, request: &HttpRequest) -> Request<RequestStream> {
        let mut message = Request::new(request.content.stream());
        *message.method_mut() = request.method.clone();
        *message.uri_mut() = request.path.parse().expect("callers percent-encode paths");
        let headers = message.headers_mut();
        let host = HeaderValue::from_str(&self.address.to_string());
        headers.insert(HOST, host.expect("addresses are ASCII"));
        headers.insert(USER_AGENT, HeaderValue::from_static(AGENT));
        headers.insert(ACCEPT, HeaderValue::from_static("application/problem+json, */*"));
        for &(name, value) in request.headers {
            headers.insert(name, HeaderValue::from_static(value));
        }
        if let Some(etag) = request.if_none_match.as_ref().and_then(|etag| etag.parse().ok()) {
            headers.insert(IF_NONE_MATCH, etag);
        }
        if self.requires_health {
            headers.insert(FAILOVER_HEADER, HeaderValue::from_static("1"));
        }
        if let Some(tag) = self.known_members {
            headers.insert(KNOWN_MEMBERS_HEADER, tag.into());
        }
        if self.presents_key
            && let Some(machine) = &self.machine
        {
            headers.insert(MACHINE, machine.clone());
        }
        if let Some(authorization) = &self.authorization {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        message
    }
}

impl Drop for HttpClient {
    /// Does not wait for a pending DNS lookup, which would block the program from exiting.
    fn drop(&mut self) {
        let Some(runtime) = self.runtime.take() else { return };
        if let Some(connection) = self.connection.take() {
            runtime.block_on(connection.close());
        }
        runtime.shutdown_background();
    }
}

/// A busy server's `Retry-After` delay, if it is short enough to wait for.
fn retry_delay(response: &Response<Incoming>) -> Option<Duration> {
    if !matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE)
    {
        return None;
    }
    let seconds = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let delay = Duration::from_secs(seconds?.parse().ok()?);
    (delay <= MAX_RETRY_AFTER).then_some(delay)
}

/// The header that carries [`machine_name`].
pub(crate) const MACHINE: HeaderName = HeaderName::from_static("ecconfigd-machine");

/// Number of hash bytes in a machine name.
const MACHINE_NAME_BYTES: usize = 8;

/// Identifies this machine until it reboots, or `None` without a boot ID. The host name is included because containers
/// on one host share a boot ID.
pub(crate) fn machine_name() -> Option<HeaderValue> {
    let boot = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
    let host = nix::unistd::gethostname().ok()?;
    let hash = Sha256::new().chain_update(boot).chain_update(host.as_encoded_bytes()).finalize();
    let name = HEXLOWER.encode(&hash[..MACHINE_NAME_BYTES]);
    HeaderValue::from_str(&name).ok()
}
