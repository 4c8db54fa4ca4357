//! Who asks for a page: by HTTP Basic, or by the cookie that the form gives. Both are counted and slowed alike.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use headers::{Authorization, Cookie, HeaderMapExt};
use hyper::header::{AUTHORIZATION, HeaderValue, SET_COOKIE};
use hyper::{Method, Request, Response, StatusCode, Uri};
use subtle::ConstantTimeEq;

use super::html::{HtmlForm, Page, see_other};
use super::is_page;
use super::parameters::{Parameters, address};
use crate::app::App;
use crate::auth;
use crate::caller::Caller;
use crate::error::Error;
use crate::request_body::{RequestBody, request_bytes};
use crate::response::Body;

/// With this prefix browsers take the cookie from this host only (RFC 6265bis, section 4.1.3.2).
const COOKIE: &str = "__Host-ecconfigd";
/// The header with which the script asks for a page again.
const REFRESH: &str = "ecconfigd-refresh";
/// Maximum number of bytes of the form.
const MAX_FORM: usize = 8 << 10;

/// Somebody who may see pages.
#[derive(Clone)]
pub(super) struct Visitor {
    pub(super) caller: Caller,
    /// What each form must bring back: a page of another site cannot know it.
    pub(super) token: String,
    /// That of the session, unless the request has brought a password.
    pub(super) cookie: Option<String>,
}

impl Visitor {
    /// The key of a node opens no page.
    ///
    /// # Errors
    /// Those of [`auth::authenticate`].
    pub(super) async fn of(
        app: &Arc<App>,
        client: IpAddr,
        request: &Request<RequestBody>,
        is_use: bool,
    ) -> Result<Self, Error> {
        let headers = request.headers();
        let cookie =
            headers.typed_get::<Cookie>().and_then(|all| all.get(COOKIE).map(str::to_owned));
        let Some(cookie) = cookie.filter(|_| !headers.contains_key(AUTHORIZATION)) else {
            let caller = auth::authenticate(app, request, client, None).await?;
            return Ok(Self {
                token: app.console.tag("basic", &caller.account.name),
                caller,
                cookie: None,
            });
        };
        let session =
            app.console.session(&cookie, is_use && !headers.contains_key(REFRESH), Instant::now());
        let accounts = app.accounts.load();
        let known = session.and_then(|it| {
            accounts.with_stamp(&it.account).filter(|(_, stamp)| *stamp == it.stamp)
        });
        let caller = auth::admit(app, known.ok_or(Error::Unauthorized)?.0, client)?;
        Ok(Self { caller, token: app.console.tag("form", &cookie), cookie: Some(cookie) })
    }

    /// # Errors
    /// [`Error::Forbidden`] if this is not the token of the visitor's forms.
    pub(super) fn check_token(&self, token: &str) -> Result<(), Error> {
        match self.token.as_bytes().ct_eq(token.as_bytes()).into() {
            true => Ok(()),
            false => Err(Error::Forbidden(
                "nothing was changed, because the form is not of this login: load its page again"
                    .into(),
            )),
        }
    }

    pub(super) fn log_out(&self, app: &App) -> Response<Body> {
        self.cookie.iter().for_each(|cookie| app.console.end(cookie));
        with_cookie(see_other(&address("login", &[])), "; Max-Age=0")
    }
}

/// Shows the form, or takes it.
///
/// # Errors
/// If the form does not come in time, or is too large.
pub(super) async fn answer(
    app: &Arc<App>,
    client: IpAddr,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    if request.method() != Method::POST {
        return Ok(page(&Parameters::of_query(request.uri()), None));
    }
    let _share = app.requests.take(client, request_bytes(&request))?;
    let form = Parameters::of_form(&mut request, MAX_FORM).await?;
    Ok(match begin_session(app, client, &form).await {
        Ok(cookie) => with_cookie(see_other(&next_page(form.get("next"))), &cookie),
        Err(Error::Unauthorized) => {
            page(&form, Some((StatusCode::FORBIDDEN, "The name or the password is wrong.".into())))
        }
        Err(error) => page(&form, Some((error.status(), error.public()))),
    })
}

async fn begin_session(app: &Arc<App>, client: IpAddr, form: &Parameters) -> Result<String, Error> {
    let (name, password) = (form.get("account").to_owned(), form.get("password").to_owned());
    auth::log_in(app, &Authorization::basic(&name, &password).0, client, || 0).await?;
    let worker = app.clone();
    let begin = move || {
        // The accounts may be others by now, as after the first login with a password of the original.
        let accounts = worker.fresh_accounts();
        accounts.recall(&name, &password).or_else(|| Some(accounts.verify(&name, &password)?.0))?;
        Some(worker.console.begin(&name, accounts.with_stamp(&name)?.1, Instant::now()))
    };
    app.hashes.run(client, begin).await?.ok_or(Error::Unauthorized)
}

/// A link to the form must not lead to another site afterwards.
fn next_page(wanted: &str) -> String {
    let wanted =
        wanted.parse::<Uri>().ok().filter(|it| it.authority().is_none() && is_page(it.path()));
    wanted.map_or("/".to_owned(), |it| it.to_string())
}

fn page(form: &Parameters, failure: Option<(StatusCode, String)>) -> Response<Body> {
    let mut page = Page::new("Log in");
    if let Some((status, sentence)) = failure {
        page.fail(status, &sentence);
    }
    let fields = HtmlForm::post("login", "").hidden("next", form.get("next"));
    page.add(
        fields
            .field("text", "account", "Account", form.get("account"))
            .field("password", "password", "Password", "")
            .button("login", "Log in"),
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
