//! `GET /search`: the lines of committed files that match a pattern.

use ecconfigd_api::query::{flag, parameter, parameters};
use ecconfigd_control::Error;
use ecconfigd_control::subclusters::search::{SearchQuery, search};
use ecconfigd_http::request_bytes;
use ecconfigd_repository::browse::{PatternOptions, SearchMode};

use crate::endpoints::{Call, HandlerResult};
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

pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let query = parse(call.query())?;
    let _share = app.quotas.requests.take_for(caller, request_bytes(&call.request))?;
    let worker = app.clone();
    let reader = caller.clone();
    let respond = move || Ok(json::ok(&search(&worker, &reader, &query)?));
    app.pools.views.run_for(caller, respond).await?
}
