//! Console authentication, by HTTP Basic or by the session cookie from the login form. The same throttling covers both.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use ecconfigd_base::message::Message;
use ecconfigd_control::{App, Caller, Error, login};
use ecconfigd_http::response::Body;
use ecconfigd_http::{RequestBody, request_bytes};
use ecconfigd_policy::access::Action;
use headers::authorization::Basic;
use headers::{Authorization, Cookie, HeaderMapExt};
use hyper::header::{AUTHORIZATION, HeaderValue, SET_COOKIE};
use hyper::{Method, Request, Response, StatusCode, Uri};
use subtle::ConstantTimeEq;

use crate::html::{ButtonStyle, FieldKind, HtmlForm, Page, see_other};
use crate::parameters::{Parameters, url};
use crate::state::Activity;
use crate::{Console, is_page};

/// The prefix makes browsers accept the cookie from this host only (RFC 6265bis, section 4.1.3.2).
const COOKIE: &str = "__Host-ecconfigd";
/// The header that marks the script's automatic refreshes.
const REFRESH: &str = "ecconfigd-refresh";
/// Maximum size of the login form, in bytes.
const MAX_FORM: usize = 8 << 10;

/// An authenticated console user.
#[derive(Clone)]
pub(crate) struct Visitor {
    pub(crate) caller: Caller,
    /// The CSRF token that every form must include.
    pub(crate) token: String,
    /// The session cookie; `None` with HTTP Basic. Private, so that only this module can build a visitor.
    cookie: Option<String>,
}

impl Visitor {
    pub(crate) fn has_session(&self) -> bool {
        self.cookie.is_some()
    }

    /// Authenticates a request. Node keys are not accepted.
    ///
    /// # Errors
    /// Same as [`login::log_in`].
    pub(crate) async fn of(
        Console { app, state, .. }: &Console,
        client: IpAddr,
        request: &Request<RequestBody>,
        activity: Activity,
    ) -> Result<Self, Error> {
        let headers = request.headers();
        let cookie =
            headers.typed_get::<Cookie>().and_then(|all| all.get(COOKIE).map(str::to_owned));
        let Some(cookie) = cookie.filter(|_| !headers.contains_key(AUTHORIZATION)) else {
            let basic = headers.typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
            let caller = login::log_in(app, basic.username(), basic.password(), client, || {
                request_bytes(request)
            })
            .await?;
            return Ok(Self {
                token: state.tag("basic", &caller.account().name),
                caller,
                cookie: None,
            });
        };

        let activity = if headers.contains_key(REFRESH) { Activity::Automatic } else { activity };
        let session =
            state.session(&cookie, activity, Instant::now()).ok_or(Error::Unauthorized)?;
        // Without the stamp, a session would outlive a change of the password.
        let stored =
            app.accounts.get(&session.account).filter(|stored| stored.stamp() == session.stamp);
        let account = stored.ok_or(Error::Unauthorized)?.authenticated(&session.account);
        let caller = login::admit(app, account, client)?;
        Ok(Self { caller, token: state.tag("form", &cookie), cookie: Some(cookie) })
    }

    /// # Errors
    /// [`Error::Forbidden`] if `token` is not the visitor's CSRF token.
    pub(crate) fn check_token(&self, token: &str) -> Result<(), Error> {
        if self.token.as_bytes().ct_eq(token.as_bytes()).into() {
            Ok(())
        } else {
            Err(Error::Forbidden(
                Message::new("this form belongs to another session")
                    .note("nothing was changed")
                    .hint("reload the form and try again"),
            ))
        }
    }

    /// Whether this is the visitor's password. A wrong one counts as a failed login, unless it is empty.
    ///
    /// # Errors
    /// If the password cannot be checked now.
    pub(crate) async fn has_password(&self, app: &Arc<App>, password: &str) -> Result<bool, Error> {
        if password.is_empty() {
            return Ok(false);
        }
        let account = self.caller.account();
        match login::log_in(app, &account.name, password, self.caller.client, || 0).await {
            Err(Error::Unauthorized) => Ok(false),
            result => result.map(|_| true),
        }
    }

    pub(crate) fn log_out(&self, console: &Console) -> Response<Body> {
        if let Some(cookie) = &self.cookie {
            console.state.end(cookie);
        }
        with_cookie(see_other(&url("login", &[])), "; Max-Age=0")
    }
}

/// Shows or processes the login form.
///
/// # Errors
/// If the form times out or is too large.
pub(crate) async fn handle(
    console: &Console,
    client: IpAddr,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    if request.method() != Method::POST {
        return Ok(page(&Parameters::of_query(request.uri()), None));
    }
    let _share = console.app.quotas.requests.take(client, request_bytes(&request))?;
    let form = Parameters::of_form(&mut request, MAX_FORM).await?;
    Ok(match begin_session(console, client, &form).await {
        Ok(cookie) => with_cookie(see_other(&next_page(form.get("next"))), &cookie),
        Err(Error::Unauthorized) => {
            page(&form, Some((StatusCode::FORBIDDEN, "Incorrect username or password.".into())))
        }
        Err(error) => page(&form, Some((error.status(), error.public()))),
    })
}

async fn begin_session(
    Console { app, state, .. }: &Console,
    client: IpAddr,
    form: &Parameters,
) -> Result<String, Error> {
    let caller =
        login::log_in(app, form.get("account"), form.get("password"), client, || 0).await?;
    caller.authorize(app, Action::UseConsole).await?;
    let stamp = app.accounts.unchanged(caller.account())?.stamp();
    Ok(state.begin(form.get("account"), &stamp, Instant::now()))
}

/// The page to show after login. Only console pages are allowed, to prevent open redirects.
fn next_page(wanted: &str) -> String {
    match wanted.parse::<Uri>() {
        Ok(uri) if uri.authority().is_none() && is_page(uri.path()) => uri.to_string(),
        _ => "/".to_owned(),
    }
}

fn page(form: &Parameters, failure: Option<(StatusCode, Message)>) -> Response<Body> {
    let mut page = Page::new("Log in");
    page.subtitle = "Use the same account as for eccfg.".into();
    if let Some((status, message)) = failure {
        page.fail(status, message);
    }
    let fields = HtmlForm::post("login", "").hidden("next", form.get("next"));
    page.section(
        "",
        fields
            .field(FieldKind::Text, "account", "Account", form.get("account"))
            .full_width()
            .field(FieldKind::Password, "password", "Password", "")
            .full_width()
            .button(ButtonStyle::Primary, "login", "Log in"),
    );
    page.respond(None)
}

fn with_cookie(mut response: Response<Body>, value: &str) -> Response<Body> {
    let cookie = format!("{COOKIE}={value}; Path=/; Secure; HttpOnly; SameSite=Strict");
    response
        .headers_mut()
        .insert(SET_COOKIE, HeaderValue::from_str(&cookie).expect("base64 is ASCII"));
    response
}
