//! Which member has the MASTER of a subcluster, which have SLAVES, and the override by which an
//! administrator chooses the MASTER.

use std::collections::BTreeMap;
use std::sync::Arc;

use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository::Operation;
use hyper::{Request, Response, StatusCode};
use serde::{Deserialize, Serialize};

use crate::request::json;

/// The body of a request for an override: the member that is meant.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with \"node\"")]
struct OverrideRequest {
    node: String,
}

#[derive(Serialize)]
struct Master {
    master: String,
    /// Whether an administrator has chosen it.
    #[serde(rename = "override")]
    is_pinned: bool,
}

#[derive(Serialize)]
struct Slaves {
    /// Those that can be reached.
    slaves: Vec<String>,
    /// How many entries of the cluster's log each of them lacks.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    behind: BTreeMap<String, u64>,
}

/// `GET /subclusters/NAME/master`
///
/// # Errors
/// If there is no such subcluster, or it cannot be read.
pub(super) async fn master(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    Ok(json::respond(StatusCode::OK, &master_of(app, caller, name).await?))
}

async fn master_of(app: &Arc<App>, caller: &Caller, name: String) -> Result<Master, Error> {
    let subcluster = app.subcluster(caller, name).await?;
    let pinned = subcluster.snapshot().overrides.master.clone();
    let pinned = pinned.and_then(|node| app.log.member(&node));
    let is_pinned = pinned.is_some();
    let master = pinned.unwrap_or_else(|| app.log.master());
    Ok(Master { master, is_pinned })
}

/// `GET /subclusters/NAME/slaves`
///
/// # Errors
/// As [`master`].
pub(super) async fn slaves(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    let Master { master, .. } = master_of(app, caller, name).await?;
    let behind: BTreeMap<String, u64> = app.log.slaves(&master).await.into_iter().collect();
    let slaves = behind.keys().cloned().collect();
    Ok(json::respond(StatusCode::OK, &Slaves { slaves, behind }))
}

/// `PUT /subclusters/NAME/override`
///
/// # Errors
/// If the subcluster or the member does not exist, or the change could not be committed.
pub(super) async fn begin_override(
    administrator: Administrator,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    change(administrator, name, request, |node| Operation::Pin { node }).await
}

/// `DELETE /subclusters/NAME/override`
///
/// # Errors
/// As [`begin_override`].
pub(super) async fn end_override(
    administrator: Administrator,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    change(administrator, name, request, |node| Operation::Resume { node }).await
}

async fn change(
    administrator: Administrator,
    name: String,
    request: Request<RequestBody>,
    change: fn(String) -> Operation,
) -> Result<Response<Body>, Error> {
    let (app, caller) = (administrator.app.clone(), administrator.caller.clone());
    let OverrideRequest { node } = json::read(&app, &caller, request).await?;
    let node = app.log.member(&node).ok_or_else(|| no_member(&app, &node))?;
    let change = change(node);
    let next_leader = match &change {
        Operation::Resume { node } => Some(node.clone()),
        _ => None,
    };
    let subcluster = name.clone();
    administrator.run(move |administrator| propose(administrator, &subcluster, change)).await?;
    if let Some(node) = next_leader {
        app.log.lead(&node).await;
    }
    master(&app, &caller, name).await
}

fn no_member(app: &App, node: &str) -> Error {
    let (node, members) = (node.escape_default(), app.log.members().join(", "));
    Error::NoMember(format!("{node} is no member of the cluster: the members are {members}"))
}

fn propose(administrator: &Administrator, name: &str, change: Operation) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if administrator.propose(name, change.clone(), caller.author(), None)?.unchanged {
        return Ok(());
    }
    let (who, client) = (&caller.account.name, caller.client);
    match change {
        Operation::Pin { node } => tracing::info!(
            account = who,
            %client,
            subcluster = %name,
            node,
            "{who} made {node} the MASTER of subcluster {name} from {client}, until `eccfg subcluster resume`",
        ),
        Operation::Resume { node } => tracing::info!(
            account = who,
            %client,
            subcluster = %name,
            node,
            "{who} ended the override of subcluster {name} from {client}; {node} is its MASTER for now",
        ),
        _ => {}
    }
    Ok(())
}
