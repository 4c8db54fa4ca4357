//! `GET /subclusters/NAME/access?account=NAME&path=PATH`: whether an account may change a file, and why.

use std::sync::Arc;

use ecconfigd_api::query::parameter;
use ecconfigd_changes::active_settings;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::explain;
use hyper::{Response, StatusCode};

use crate::request::json;

/// Responds with the explanation.
///
/// # Errors
/// If a parameter is missing or invalid, the subcluster does not exist, or the caller may not see the account's role.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let (Some(account), Some(path)) = (parameter(query, "account")?, parameter(query, "path")?)
    else {
        return Err(Error::BadRequest("the parameters account and path are required".into()));
    };
    if path.split('/').any(|part| matches!(part, "" | "." | "..")) {
        return Err(Error::BadRequest("the path must be relative to the subcluster".into()));
    }
    if account != caller.account.name {
        caller.authorize(app, Action::ReadAccounts).await?;
    }
    app.subcluster(caller, name.clone()).await?;
    let shared = app.clone();
    let work = move || {
        let rights = shared.accounts.get(&account).map(|account| account.rights);
        active_settings(&shared.store)
            .map(|active| explain(&active, &account, rights.as_ref(), &name, &path))
    };
    Ok(json::respond(StatusCode::OK, &app.pools.reads.run_for(caller, work).await??))
}
