//! A subcluster's leader and followers, and the override that pins the leader.

use std::collections::BTreeMap;

use ecconfigd_api::{Followers, Impairment, Leader, OverrideRequest};
use ecconfigd_control::subclusters::{self, Administrator};
use ecconfigd_control::{App, Error};
use ecconfigd_state::Operation;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// `GET /subclusters/NAME/leader`
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, subcluster: name, .. } = call;
    Ok(json::ok(&leader_of(app, name).await?))
}

async fn leader_of(app: &App, name: String) -> Result<Leader, Error> {
    let subcluster = app.store.get(&name)?;
    let pinned = subcluster.snapshot().overrides.master.clone();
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
pub(crate) async fn followers(call: Call<'_>) -> HandlerResult {
    let Call { app, subcluster: name, .. } = call;
    let Leader { leader, .. } = leader_of(app, name).await?;
    let behind: BTreeMap<String, u64> =
        app.log.members().followers(&leader).await.into_iter().collect();
    let followers = behind.keys().cloned().collect();
    Ok(json::ok(&Followers { followers, behind }))
}

pub(crate) async fn pin(call: Call<'_>) -> HandlerResult {
    change_override(call, |node| Operation::Pin { node }).await
}

pub(crate) async fn unpin(call: Call<'_>) -> HandlerResult {
    change_override(call, |node| Operation::Resume { node }).await
}

/// `change` builds the operation from the member's name.
async fn change_override(call: Call<'_>, change: fn(String) -> Operation) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let OverrideRequest { node } = json::read(app, caller, request).await?;
    subclusters::override_leader(Administrator::check(app, caller)?, name.clone(), &node, change)
        .await?;
    Ok(json::ok(&leader_of(app, name).await?))
}
