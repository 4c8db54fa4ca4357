//! `/changes`: everything that waits, and for what.

use ecconfigd_api::query::parameter;
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::change_list::{self, ChangeQuery};

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(super) fn parse(query: Option<&str>) -> Result<ChangeQuery, Error> {
    Ok(ChangeQuery { subcluster: parameter(query, "subcluster")?, id: parameter(query, "id")? })
}

pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let query = parse(call.query())?;
    Ok(json::ok(&change_list::list(app, caller, query).await?))
}
