//! Authentication: HTTP Basic, checked against the accounts. A node with a key needs no password.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::{Account, MAX_PASSWORD, Role, SERVICE};
use headers::HeaderMapExt;
use headers::authorization::{Authorization, Basic};
use hyper::{HeaderMap, Request};

use super::app::App;
use super::caller::Caller;
use super::error::Error;
use super::node_identity::ProvenNode;
use super::password_check::{self, OfferedCredentials};
use super::request_body::{RequestBody, request_bytes};

/// The longest name, in bytes, that is looked up.
const MAX_NAME: usize = 64;

/// The caller whose name and password the request brings; without them the node with this `key`, which the
/// connection has proved.
///
/// # Errors
/// [`Error::Unauthorized`] and [`Error::UnknownKey`] if there is neither, or the password is wrong;
/// [`Error::Forbidden`] if the key was revoked, or the nodes' shared password is switched off;
/// [`Error::TooManyLogins`] and [`Error::Busy`] if the password could not be checked.
pub(super) async fn authenticate(
    app: &Arc<App>,
    request: &Request<RequestBody>,
    client: IpAddr,
    key: Option<&Arc<str>>,
) -> Result<Caller, Error> {
    let Some(Authorization(basic)) = request.headers().typed_get::<Authorization<Basic>>() else {
        return ProvenNode::caller(app, key.ok_or(Error::Unauthorized)?, client);
    };
    log_in(app, &basic, client, || request_bytes(request)).await
}

/// The caller with this name and password, from a header or a form. `bytes` tells what the request takes in memory
/// while it waits.
///
/// # Errors
/// Like [`authenticate`].
pub(super) async fn log_in(
    app: &Arc<App>,
    basic: &Basic,
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    if basic.username().len() > MAX_NAME || basic.password().len() > MAX_PASSWORD {
        let tag = app.accounts.load().tag(basic.username(), basic.password());
        return Err(password_check::refuse(app, "?", client, tag).into());
    }
    let recalled = app.accounts.load().recall(basic.username(), basic.password());
    if let Some(account) = recalled
        && app.throttle.lets_pass(client, &account.name)
    {
        return admit(app, account, client);
    }
    let _share = app.requests.take(client, bytes())?;
    // Boxed, as every request would have room for this future otherwise.
    let account = Box::pin(check(app, basic, client)).await?;
    admit(app, account, client)
}

/// Admits an account whose password is right, unless it is that of all nodes and these have keys of their own.
pub(super) fn admit(app: &App, account: Account, client: IpAddr) -> Result<Caller, Error> {
    let is_shared = account.name == SERVICE && account.role == Role::Service;
    if is_shared && !app.access.load().allows_shared_password {
        return Err(Error::Forbidden(
            "here each node needs a key of its own, which eccfg register gives it (shared_node_password = off in global/ecconfigd.conf)".into(),
        ));
    }
    app.logins.note(&account.name, client);
    Ok(Caller { account, client, node: None })
}

/// Checks once more that the caller has the rights with which a request began: its body may come many
/// minutes after its head, and the account may have been deleted or changed meanwhile.
///
/// # Errors
/// Like [`authenticate`].
pub(super) async fn confirm(
    app: &Arc<App>,
    headers: &HeaderMap,
    caller: &Caller,
) -> Result<(), Error> {
    if let Some(node) = &caller.node {
        return node.check(app);
    }
    let Authorization(basic) =
        headers.typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
    let recalled = app.accounts.load().recall(basic.username(), basic.password());
    let account = match recalled {
        Some(account) => account,
        None => Box::pin(check(app, &basic, caller.client)).await?,
    };
    match account.role == caller.role() {
        true => admit(app, account, caller.client).map(drop),
        false => Err(Error::Unauthorized),
    }
}

/// Has a password checked that has not been verified before.
async fn check(app: &Arc<App>, basic: &Basic, client: IpAddr) -> Result<Account, Error> {
    let (name, password) = (basic.username(), basic.password());
    let tag = app.accounts.load().tag(name, password);
    if app.throttle.was_refused(client, &tag) {
        return Err(Error::Unauthorized);
    }
    let (pending, attempt) = app.login_attempts.join(client, tag)?;
    if let Some(attempt) = attempt {
        let credentials = OfferedCredentials {
            name: name.to_owned(),
            password: password.to_owned(),
            client,
            tag,
        };
        let app = app.clone();
        tokio::spawn(async move { attempt.finish(credentials.check(&app).await) });
    }
    pending.result().await
}
