//! `GET /subclusters/NAME/eval` and `GET /subclusters/NAME/files`: effective values, and the files that nodes read.

use ecconfigd_api::query::{parameter, parameters};
use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_changes::{InspectionRequest, known_nodes};
use ecconfigd_control::Error;
use ecconfigd_evaluate::OptionQuery;
use ecconfigd_http::response::{JSON, full, new_response};
use ecconfigd_validation::{InspectionError, SiteQuery};
use hyper::StatusCode;

use crate::endpoints::url::has_word;
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// The query has `word=` once for each argument of `eccfg eval`.
pub(crate) async fn values(call: Call<'_>) -> HandlerResult {
    let words: Vec<String> = parameters(call.query(), "word").collect::<Result<_, _>>()?;
    let query = OptionQuery::parse(&words).map_err(|error| problem(error.into()))?;
    inspect(call, SiteQuery::Values(Box::new(query))).await
}

pub(crate) async fn files(call: Call<'_>) -> HandlerResult {
    let wants_unused = has_word(call.query(), "unused") || has_word(call.query(), "unused=1");
    inspect(call, if wants_unused { SiteQuery::Unused } else { SiteQuery::Files }).await
}

async fn inspect(call: Call<'_>, query: SiteQuery) -> HandlerResult {
    let Call { app, caller, subcluster: name, .. } = call;
    let url_query = call.request.uri().query();
    let number = |key| {
        let invalid = |_| Error::BadRequest(format!("{key}= must be a revision number").into());
        parameter(url_query, key)?.map(|text| text.parse().map_err(invalid)).transpose()
    };
    let revision = number("r")?;
    let global_revision = number("global_r")?;
    let mut request =
        InspectionRequest { query, node: parameter(url_query, "node")?, revision, global_revision };
    app.store.get(&name)?;
    let shared = app.clone();
    let reports = app.nodes.recent().await;
    let work = move || -> Result<_, Error> {
        let nodes = known_nodes(reports.most_trusted_first(), &name);
        let other_files = request.follow_node(&shared.store, &name, reports.most_trusted_first());
        let mut inspection = request.run(&shared.store, &name, &nodes)?.map_err(problem)?;
        inspection.warnings.splice(..0, other_files);
        let silent = reports.silent.iter();
        inspection.warnings.extend(
            silent.map(|member| format!("server {member} did not respond; its nodes are missing")),
        );
        Ok(json::line(&inspection))
    };
    // A large configuration needs as much memory as a large file.
    let body = app.pools.large_reads.run_for(caller, work).await??;
    Ok(new_response(StatusCode::OK, JSON, full(body)))
}

fn problem(error: InspectionError) -> Problem {
    let code = match &error {
        InspectionError::Query(error) if error.is_not_found() => ErrorCode::NotFound,
        InspectionError::UnknownNode(_) => ErrorCode::NotFound,
        _ => ErrorCode::InvalidRequest,
    };
    Problem::new(code, error)
}
