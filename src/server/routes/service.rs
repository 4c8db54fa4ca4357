//! Takes each request up to its authentication, and turns errors into responses.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::SystemTime;

use ecconfigd_accounts::REALM;
use ecconfigd_api::PROBLEM_JSON;
use ecconfigd_base::message::Label;
use ecconfigd_console::{self as console, Console};
use ecconfigd_control::{App, Caller, Error, limits};
use ecconfigd_git::protocol::MEMBERS_HEADER;
use ecconfigd_http::response::{Body, JSON, empty, full, new_response, text};
use ecconfigd_http::{ConnectionSlot, Handler, RequestBody, Requester, ResponseQuota};
use ecconfigd_repository::{self as repository, Subcluster};
use ecconfigd_tls::KeyId;
use headers::{ContentRange, HeaderMapExt};
use hyper::header::{ALLOW, CONNECTION, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{Request, Response};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tracing::Instrument;

use crate::auth::{authenticate, cross_site};
use crate::endpoints::files::FileService;
use crate::endpoints::files::conditional::X_CONFIG_REVISION;
use crate::endpoints::{self, dispatch, members, node_keys, subclusters};
use crate::metrics;
use crate::request::{accepts, require_known, require_one_host};
use crate::request_log::RequestLog;

/// The API and the console of one server, with the state that only they need.
pub struct Server {
    pub(crate) app: Arc<App>,
    pub(crate) started: SystemTime,
    pub(crate) response_quota: ResponseQuota,
    pub(crate) files: FileService,
    console: Console,
}

impl Server {
    /// Creates the server and starts its background tasks on the current runtime.
    pub fn start(app: Arc<App>) -> Self {
        let console = Console::new(app.clone(), subclusters::all_events);
        let files = FileService::default();
        files.start_tasks();
        Self {
            app,
            started: SystemTime::now(),
            response_quota: ResponseQuota::default(),
            files,
            console,
        }
    }

    /// The response for an error. If the response quota is exhausted, this is a 503 without a body.
    fn failure(
        &self,
        error: &Error,
        format: ErrorFormat,
        requester: &dyn Requester,
    ) -> Response<Body> {
        let counted = self.response_quota.count(error_response(error, format), requester);
        counted
            .unwrap_or_else(|busy| error_response(&busy.into(), ErrorFormat::Text).map(|_| empty()))
    }
}

impl Handler for Server {
    fn member_tls(&self) -> Arc<ServerConfig> {
        self.app.log.tls()
    }

    async fn serve_member(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        key: KeyId,
        from: IpAddr,
    ) {
        self.app.log.serve(stream, key, from).await;
    }

    async fn serve(
        &self,
        client: IpAddr,
        slot: &ConnectionSlot,
        request: Box<Request<RequestBody>>,
    ) -> Response<Body> {
        slot.client().record_activity();
        let log = RequestLog::new(client, &request);
        let format = error_format(&request);
        let known_members = members::known_list(request.headers());

        let mut progress = Progress::default();
        let result =
            respond(self, client, slot, request, &mut progress).instrument(log.span()).await;
        let requester: &dyn Requester = match &progress.caller {
            Some(caller) => caller,
            None => &client,
        };
        let result =
            result.and_then(|response| Ok(self.response_quota.count(response, requester)?));
        let mut response = result.unwrap_or_else(|error| {
            log.failed(&error);
            self.failure(&error, format, requester)
        });

        if !response.headers().contains_key(X_CONFIG_REVISION)
            && let Some(subcluster) = progress.subcluster
            && let Some(newest) = subcluster.snapshot().head
        {
            response.headers_mut().insert(X_CONFIG_REVISION, newest.revision.into());
        }
        // Only authenticated clients may learn the members.
        if progress.caller.is_some()
            && let Some(known) = known_members
            && let Some(list) = self.app.member_list.update(known)
            && let Ok(list) = list.parse()
        {
            response.headers_mut().insert(MEMBERS_HEADER, list);
        }
        log.completed(progress.caller.as_ref(), &mut response);
        response
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ErrorFormat {
    /// RFC 9457 problem details.
    Problem,
    Text,
}

/// The format that the client can show. git prints the body of an error only if it is plain text, and
/// browsers may offer other types as a download.
fn error_format<B>(request: &Request<B>) -> ErrorFormat {
    let accepts = |media_type| accepts(request.headers(), media_type);
    let is_api = request.uri().path().split('/').nth(1) != Some("config");
    let has_no_preference = || accepts("*/*") && !accepts("text/plain") && !accepts("text/html");
    if accepts(PROBLEM_JSON) || accepts(JSON) || (is_api && has_no_preference()) {
        ErrorFormat::Problem
    } else {
        ErrorFormat::Text
    }
}

fn require_serving<B>(app: &App, request: &Request<B>) -> Result<(), Error> {
    // A joining server does not have the accounts yet, so it cannot authenticate anyone.
    if app.log.is_joining() {
        return Err(Error::Joining);
    }
    if app.log.is_removed() {
        return Err(Error::Removed);
    }
    // Before authentication, because an impaired server may not know a new password or key.
    if members::can_fail_over(request.headers())
        && let Some(impairment) = app.log.health().poll_rejection(true)
    {
        return Err(Error::Impaired(impairment));
    }
    Ok(())
}

/// The information gathered while a request is handled, which is needed whether it succeeds or fails.
#[derive(Default)]
struct Progress {
    /// Set after authentication.
    caller: Option<Caller>,
    /// Set after the subcluster has been looked up.
    subcluster: Option<Arc<Subcluster>>,
}

async fn respond(
    server: &Server,
    client: IpAddr,
    slot: &ConnectionSlot,
    request: Box<Request<RequestBody>>,
    progress: &mut Progress,
) -> Result<Response<Body>, Error> {
    let app = &server.app;
    require_known(&request)?;
    require_one_host(&request)?;
    match dispatch::public_handler(app, client, request.uri().path()) {
        Some(endpoints::RouteHandler::Health(handle)) => return Ok(handle(app)),
        Some(endpoints::RouteHandler::Metrics) => {
            cross_site::check(&request)?;
            // Boxed, like the handlers below, to keep the future of every request small.
            return Box::pin(metrics::get(server, client, *request)).await;
        }
        _ => cross_site::check(&request)?,
    }

    require_serving(app, &request)?;

    if let Some(token) = node_keys::bearer_token(request.headers()) {
        if app.log.is_witness() {
            return Err(Error::Witness);
        }
        return Box::pin(node_keys::register_with_token(
            app,
            &token,
            slot.client(),
            client,
            &request,
        ))
        .await;
    }
    if console::is_page(request.uri().path()) && !app.log.is_witness() {
        let admitted = |caller: &Caller| {
            progress.caller = Some(caller.clone());
            slot.authenticated();
        };
        return Box::pin(console::handle(&server.console, client, *request, admitted)).await;
    }

    let caller = progress.caller.insert(authenticate(app, &request, client, slot.client()).await?);
    slot.authenticated();
    // The URL is parsed only now, so that anonymous clients cannot probe which URLs exist.
    dispatch::respond(server, caller, slot.client(), request, &mut progress.subcluster).await
}

/// The response for an error: RFC 9457 problem details, or the rendered message as plain text.
fn error_response(error: &Error, format: ErrorFormat) -> Response<Body> {
    let mut response = if format == ErrorFormat::Problem {
        let document = serde_json::to_string(&error.problem().document()).unwrap_or_default();
        new_response(error.status(), PROBLEM_JSON, full(document + "\n"))
    } else {
        text(error.status(), &error.public().render(Label::Error, false))
    };
    let headers = response.headers_mut();
    match error {
        Error::Unauthorized | Error::InvalidToken | Error::UnknownKey => {
            let challenge = format!("Basic realm=\"{REALM}\", charset=\"UTF-8\"");
            let challenge = HeaderValue::from_str(&challenge).expect("the realm is ASCII");
            headers.insert(WWW_AUTHENTICATE, challenge);
        }
        Error::BadMethod(allowed) => {
            let allowed = HeaderValue::from_str(allowed).expect("method names are ASCII");
            headers.insert(ALLOW, allowed);
        }
        Error::TooManyLogins
        | Error::Busy
        | Error::Joining
        | Error::Repository(repository::Error::Unreadable { .. }) => {
            headers.insert(RETRY_AFTER, limits::RETRY_AFTER.into());
        }
        Error::BadRange { length } => {
            headers.typed_insert(ContentRange::unsatisfied_bytes(*length));
        }
        // Stops the client from sending the rest of the body.
        Error::TooLarge(_) | Error::TooSlow => {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        _ => {}
    }
    response
}
