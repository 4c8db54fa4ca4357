//! The web console, at `/` and below `/console/`. Every page works without JavaScript.
//!
//! | module | purpose |
//! |---|---|
//! | `state`, `login` | sessions, CSRF tokens and authentication |
//! | `visit`, `parameters`, `date_filter` | the request as a page sees it, and page URLs |
//! | `html` | the design system, and all markup: templates that escape their input |
//! | `error_page` | the page for a failed request |
//! | `placeholders` | keeps keys and passwords out of the editor |
//! | `pages` | the content of each page. To add a page, write a function and list it in `pages::PAGES` |
//!
//! Invariant: the console changes nothing except through the functions of `control` that the API uses, and all text
//! reaches a page through a template that escapes it.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod date_filter;
mod error_page;
mod html;
mod login;
mod pages;
mod parameters;
mod placeholders;
mod state;
mod visit;

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_base::message::Message;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::{self, Body, full};
use ecconfigd_http::{RequestBody, request_bytes};
use ecconfigd_policy::access::{Action, Actor};
use hyper::header::{ACCEPT, AUTHORIZATION};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};

use self::html::{Page, Preformatted, Sidebar, see_other};
use self::login::Visitor;
use self::pages::FormEntry;
use self::parameters::{Parameters, url};
use self::state::{Activity, ConsoleState};
use self::visit::Visit;

/// The URL prefix of every page except the overview.
const PREFIX: &str = "/console/";
/// Maximum size of a form, in bytes: enough for the largest editable file with every byte percent-encoded.
const MAX_FORM: usize = 1 << 20;

fn session_expired() -> Message {
    Message::new("your session has expired")
        .note("nothing was changed")
        .hint("to recover your text, log in from another tab and then reload this page")
}

/// Responds with server-sent events for the changes of all subclusters.
pub type EventStream = fn(&Arc<App>, &Caller, &HeaderMap) -> Result<Response<Body>, Error>;

/// The console of one server. Sessions are not replicated.
pub struct Console {
    app: Arc<App>,
    state: Arc<ConsoleState>,
    events: EventStream,
}

impl Console {
    /// Creates the console. Live pages reload themselves whenever `events` sends an event.
    pub fn new(app: Arc<App>, events: EventStream) -> Self {
        Self { app, state: ConsoleState::new().into(), events }
    }
}

/// Whether a path belongs to the console.
pub fn is_page(path: &str) -> bool {
    path == "/" || path.starts_with(PREFIX)
}

/// Handles a console request. `admitted` is called after authentication.
///
/// # Errors
/// [`Error::Unauthorized`] for non-browser clients without a password, and server errors. Other errors become pages.
pub async fn handle(
    console: &Console,
    client: IpAddr,
    request: Request<RequestBody>,
    admitted: impl FnOnce(&Caller),
) -> Result<Response<Body>, Error> {
    let name = request.uri().path().strip_prefix(PREFIX).unwrap_or_default().to_owned();
    let asset = |kind, content: &'static str| {
        console.app.authorize(Actor::Anonymous(client), Action::ReadPublic)?;
        Ok(response::new_response(StatusCode::OK, kind, full(content)))
    };
    match &*name {
        "style.css" => return asset("text/css", include_str!("html/style.css")),
        "live.js" => return asset("text/javascript", include_str!("html/live.js")),
        "time.js" => return asset("text/javascript", include_str!("html/time.js")),
        "editor.js" => return asset("text/javascript", include_str!("html/editor.js")),
        "login" => return login::handle(console, client, request).await,
        _ => {}
    }

    let activity = if name == "events" { Activity::Automatic } else { Activity::User };
    let visitor = match Visitor::of(console, client, &request, activity).await {
        // A 401 would make the browser prompt for a password. A 403 makes it stop reconnecting.
        Err(Error::Unauthorized) if name == "events" => {
            return Err(Error::Forbidden("the session has expired".into()));
        }
        // Do not redirect: the browser only preserves the submitted text while it stays at this URL.
        Err(Error::Unauthorized)
            if matches!(&*name, "edit" | "create")
                && request.method() == Method::POST
                && is_from_browser(&request) =>
        {
            return Ok(Page::of_error(&Error::Forbidden(session_expired())).respond(None));
        }
        Err(Error::Unauthorized) if is_from_browser(&request) => {
            // After the login, the browser fetches this with GET, so a form cannot be repeated.
            let next = match request.uri().path_and_query() {
                Some(wanted) if request.method().is_safe() => wanted.as_str(),
                _ => "/",
            };
            return Ok(see_other(&url("login", &[("next", &next)])));
        }
        visitor => visitor?,
    };
    admitted(&visitor.caller);
    let previous = error_page::previous_page(&request);
    match handle_visitor(console, &name, visitor.clone(), request).await {
        Err(error) if !error.is_unexpected() => {
            Ok(error_page::with_way_back(&error, previous).respond(Some(Sidebar::plain(&visitor))))
        }
        result => result,
    }
}

async fn handle_visitor(
    console: &Console,
    name: &str,
    visitor: Visitor,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    visitor.caller.authorize(&console.app, Action::UseConsole).await?;
    if request.method() == Method::POST {
        return handle_form(console, name, visitor, request).await;
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Err(Error::BadMethod("GET, HEAD".into()));
    }
    let app = &console.app;
    if name == "events" {
        return (console.events)(app, &visitor.caller, request.headers());
    }

    let page = pages::find(name).ok_or(Error::NoRoute)?;
    visitor.caller.authorize(app, page.action).await?;
    let mut visit = Visit { section: page.section, ..Visit::new(console, visitor, &request) };
    let _share = app.quotas.requests.take_for(&visit.visitor.caller, request_bytes(&request))?;
    drop(request);
    visit.fetch_from_members(page.needs).await;
    let caller = visit.visitor.caller.clone();
    app.pools.views.run_for(&caller, move || Ok(visit.respond(&(page.render)(&visit)?))).await?
}

async fn handle_form(
    console: &Console,
    name: &str,
    visitor: Visitor,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let app = &console.app;
    let _share = app.quotas.bodies.take_for(&visitor.caller, 2 * MAX_FORM)?;
    let form = Parameters::of_form(&mut request, MAX_FORM).await?;
    // The account may have changed while the form was being received.
    let visitor = Visitor::of(console, visitor.caller.client, &request, Activity::User).await?;
    // An error page repeats the editor's text, so that the visitor does not lose it. Browsers end lines with CRLF.
    let typed = form.get("content").replace("\r\n", "\n");
    let visit = Visit { parameters: form, ..Visit::new(console, visitor.clone(), &request) };
    match submit_form(console, name, visit).await {
        Err(error) if !typed.is_empty() && !error.is_unexpected() => {
            let mut page = Page::of_error(&error);
            page.section("Your text", Preformatted { text: typed.into() });
            Ok(page.respond(Some(Sidebar::plain(&visitor))))
        }
        result => result,
    }
}

async fn submit_form(
    console: &Console,
    name: &str,
    mut visit: Visit,
) -> Result<Response<Body>, Error> {
    let visitor = &visit.visitor;
    visitor.check_token(visit.parameters.get("token"))?;
    if name == "logout" {
        return Ok(visitor.log_out(console));
    }
    let &FormEntry { action, submit, .. } = pages::find_form(name).ok_or(Error::NoRoute)?;
    visit.section = pages::find(name).and_then(|page| page.section);
    // A commit names the revision that it is based on, and its preview needs no quorum.
    if !matches!(action, Action::Commit) {
        visit.visitor.caller.catch_up(&console.app).await?;
    }
    let visitor = &visit.visitor;
    let caller = visitor.caller.clone();
    caller.authorize(&console.app, action).await?;
    // Checked before a worker is taken, because the response to a wrong password is delayed.
    visit.is_password_confirmed =
        visitor.has_password(&console.app, visit.parameters.get("password")).await?;
    console.app.pools.pushes.run_for(&caller, move || submit(&visit)).await?
}

/// Whether the request comes from a browser that sent no password.
fn is_from_browser(request: &Request<RequestBody>) -> bool {
    let accepted = request.headers().get(ACCEPT).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|types| types.contains("text/html"))
        && !request.headers().contains_key(AUTHORIZATION)
}
