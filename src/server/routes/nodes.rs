//! `/nodes`: which commits the nodes have.

use std::sync::Arc;

use ecconfigd_api::query::parameter;
use ecconfigd_control::node_reports::AllReports;
use ecconfigd_control::{App, Caller, Error, node_keys};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::{Body, JSON, answer, full};
use hyper::header::{HeaderName, HeaderValue};
use hyper::{Request, Response, StatusCode};

use super::node_list;
use crate::request::{json, require_method};

/// The header that names the members that did not tell what nodes have reported to them.
const X_SILENT_MEMBERS: HeaderName = HeaderName::from_static("x-silent-members");

/// A question for the nodes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NodesQuery {
    /// The subcluster whose nodes are meant; all if none is named.
    subcluster: Option<String>,
    /// Whether what this member has been told itself is enough.
    is_local: bool,
}

impl NodesQuery {
    /// Reads `subcluster=` and `local`.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed.
    pub(crate) fn parse(query: Option<&str>) -> Result<Self, Error> {
        let is_local = query.is_some_and(|query| query.split('&').any(|word| word == "local"));
        Ok(Self { subcluster: parameter(query, "subcluster")?, is_local })
    }
}

/// Answers with all nodes, or with those of one subcluster.
///
/// # Errors
/// If there is no such subcluster, or no place for reading in time.
pub(crate) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    query: NodesQuery,
) -> Result<Response<Body>, Error> {
    if let Some(name) = &query.subcluster
        && let Some(Err(error)) = app.store.get_if_open(name)
    {
        return Err(error.into());
    }
    let all = match query.is_local {
        true => AllReports { reports: app.nodes.local.all(), silent: Vec::new() }.into(),
        false => app.nodes.collect().await,
    };
    let silent = HeaderValue::from_str(&all.silent.join(", ")).ok();
    let worker = app.clone();
    // The numbers of revisions may have to be read from the disk.
    let list = move || node_list::write(&worker, &all.reports, query.subcluster.as_deref());
    let list = app.pools.reads.run_for(caller, list).await?;
    let mut response = answer(StatusCode::OK, JSON, full(list));
    if let Some(silent) = silent.filter(|silent| !silent.is_empty()) {
        response.headers_mut().insert(X_SILENT_MEMBERS, silent);
    }
    Ok(response)
}

/// `DELETE /nodes/NAME`: forgets what a node has said, at all members. Answers whether this one knew it, and
/// which others could not be told.
///
/// # Errors
/// [`Error::BadMethod`], and [`Error::Forbidden`] for all but administrators.
pub(crate) async fn forget(
    app: &Arc<App>,
    node: &str,
    caller: &Caller,
    request: &Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    require_method(request, "DELETE")?;
    Ok(json::respond(StatusCode::OK, &node_keys::remove_node(app, node, caller).await?))
}
