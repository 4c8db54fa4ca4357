//! `GET /audit`

use std::sync::Arc;

use ecconfigd_api::AuditQuery;
use ecconfigd_control::{App, AuditLog, Caller, Error};
use ecconfigd_http::response::Body;
use hyper::{Response, StatusCode};

use crate::request::json;

pub(crate) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let query = AuditQuery::parse(query)?;
    let log = app.log.clone();
    let search = move || json::respond(StatusCode::OK, &AuditLog::of(&log).query(&query));
    Ok(app.pools.views.run_for(caller, search).await?)
}
