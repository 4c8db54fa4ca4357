//! `GET /audit`

use ecconfigd_api::AuditQuery;
use ecconfigd_control::AuditLog;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let query = AuditQuery::parse(call.query())?;
    let log = app.log.clone();
    let search = move || json::ok(&AuditLog::of(&log).query(&query));
    Ok(app.pools.views.run_for(caller, search).await?)
}
