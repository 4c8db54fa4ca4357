//! `/changes`: everything that waits, and for what.

use std::sync::Arc;

use ecconfigd_control::subclusters::change_list::{self, ChangeQuery};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::Body;
use hyper::{Response, StatusCode};

use crate::request::json;

pub(crate) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    query: ChangeQuery,
) -> Result<Response<Body>, Error> {
    Ok(json::respond(StatusCode::OK, &change_list::list(app, caller, query).await?))
}
