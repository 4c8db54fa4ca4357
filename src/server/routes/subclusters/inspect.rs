//! `GET /subclusters/NAME/eval` and `GET /subclusters/NAME/files`: effective values, and the files that nodes read.

use std::sync::Arc;

use ecconfigd_api::query::{parameter, parameters};
use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_changes::{InspectionRequest, known_nodes};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_evaluate::OptionQuery;
use ecconfigd_http::response::{Body, JSON, full, new_response};
use ecconfigd_validation::{InspectionError, SiteQuery};
use hyper::{Response, StatusCode};

use crate::request::json;

/// Parses `word=`, once for each argument of `eccfg eval`.
///
/// # Errors
/// `invalid-request` if the words are not a query.
pub(super) fn values(query: Option<&str>) -> Result<SiteQuery, Error> {
    let words: Vec<String> = parameters(query, "word").collect::<Result<_, _>>()?;
    let query = OptionQuery::parse(&words).map_err(|error| problem(error.into()))?;
    Ok(SiteQuery::Values(Box::new(query)))
}

/// Parses `unused`.
pub(super) fn files(query: Option<&str>) -> SiteQuery {
    if query.unwrap_or_default().split('&').any(|it| matches!(it, "unused" | "unused=1")) {
        SiteQuery::Unused
    } else {
        SiteQuery::Files
    }
}

/// Responds with the result of the query.
///
/// # Errors
/// If a parameter is invalid or names something that does not exist, or no worker becomes free in time.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    query: SiteQuery,
    parameters: Option<&str>,
) -> Result<Response<Body>, Error> {
    let number = |key| {
        let invalid = |_| Error::BadRequest(format!("{key}= must be a revision number"));
        parameter(parameters, key)?.map(|text| text.parse().map_err(invalid)).transpose()
    };
    let revision = number("r")?;
    let global_revision = number("global_r")?;
    let request = InspectionRequest {
        query,
        node: parameter(parameters, "node")?,
        revision,
        global_revision,
    };
    app.subcluster(caller, name.clone()).await?;
    let shared = app.clone();
    let reports = app.nodes.recent().await;
    let work = move || -> Result<_, Error> {
        let nodes = known_nodes(reports.most_trusted_first(), &name);
        let mut inspection = request.run(&shared.store, &name, &nodes)?.map_err(problem)?;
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
    Problem::new(code, error.to_string())
}
