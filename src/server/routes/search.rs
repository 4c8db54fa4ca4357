//! `GET /search`: the lines of committed files that match a pattern.

use std::sync::Arc;

use ecconfigd_api::query::{flag, parameter, parameters};
use ecconfigd_control::subclusters::search::{SearchQuery, search};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::response::Body;
use ecconfigd_repository::browse::{PatternOptions, SearchMode};
use hyper::{Response, StatusCode};

use crate::request::json;

pub(super) fn parse(query: Option<&str>) -> Result<SearchQuery, Error> {
    Ok(SearchQuery {
        pattern: parameter(query, "pattern")?.unwrap_or_default(),
        options: PatternOptions { is_fixed: flag(query, "fixed")?, is_word: flag(query, "word")? },
        mode: if flag(query, "files")? { SearchMode::Files } else { SearchMode::Lines },
        paths: parameters(query, "path").collect::<Result<_, _>>()?,
        subcluster: parameter(query, "subcluster")?,
        revision: None,
    })
}

pub(crate) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    query: Box<SearchQuery>,
) -> Result<Response<Body>, Error> {
    let worker = app.clone();
    let reader = caller.clone();
    let respond = move || Ok(json::respond(StatusCode::OK, &search(&worker, &reader, &query)?));
    app.pools.views.run_for(caller, respond).await?
}
