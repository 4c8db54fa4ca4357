//! A subcluster's leader and followers, and the override that pins the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use ecconfigd_api::{Followers, Impairment, Leader, OverrideRequest};
use ecconfigd_changes::SnapshotOverrides;
use ecconfigd_control::subclusters::{self, Administrator};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_state::Operation;
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// `GET /subclusters/NAME/leader`
///
/// # Errors
/// If the subcluster does not exist or cannot be read, or there is no leader.
pub(super) async fn leader(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    Ok(json::respond(StatusCode::OK, &leader_of(app, caller, name).await?))
}

async fn leader_of(app: &Arc<App>, caller: &Caller, name: String) -> Result<Leader, Error> {
    let subcluster = app.subcluster(caller, name).await?;
    let pinned = subcluster.snapshot().overrides().master.clone();
    let pinned = pinned.and_then(|node| app.log.members().find(&node));
    let is_pinned = pinned.is_some();
    // An election may be under way.
    if !is_pinned && app.log.members().leader().is_none() {
        let _ = app.log.catch_up().await;
    }
    let leader = pinned
        .or_else(|| app.log.members().leader())
        .ok_or(Error::Impaired(Impairment::NoLeader))?;
    Ok(Leader { leader, r#override: is_pinned })
}

/// `GET /subclusters/NAME/followers`
///
/// # Errors
/// Same as [`leader`].
pub(super) async fn followers(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    let Leader { leader, .. } = leader_of(app, caller, name).await?;
    let behind: BTreeMap<String, u64> =
        app.log.members().followers(&leader).await.into_iter().collect();
    let followers = behind.keys().cloned().collect();
    Ok(json::respond(StatusCode::OK, &Followers { followers, behind }))
}

/// `PUT` and `DELETE /subclusters/NAME/override`. `change` builds the operation from the member's name.
///
/// # Errors
/// If the subcluster or the member does not exist, or the change cannot be committed.
pub(super) async fn change(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    request: Request<RequestBody>,
    change: fn(String) -> Operation,
) -> Result<Response<Body>, Error> {
    let administrator = Administrator::check(app, caller)?;
    let OverrideRequest { node } = json::read(app, caller, request).await?;
    subclusters::override_leader(administrator, name.clone(), &node, change).await?;
    leader(app, caller, name).await
}
