//! `/tokens…` and `/join-tokens…`: API tokens, and the tokens with which nodes register.

use ecconfigd_api::REVOKE_NODES;
use ecconfigd_api::query::flag;
use ecconfigd_control::credentials::{api_tokens, execute, join_tokens, query};
use ecconfigd_http::response::Body;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn list(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let tokens = query(app, caller, |planner| Ok(api_tokens::list(planner))).await?;
    Ok(json::ok(&tokens))
}

pub(crate) async fn create(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let wanted = json::read(app, caller, request).await?;
    let token = execute(app, caller, move |planner| api_tokens::create(planner, wanted)).await?;
    Ok(created(&token))
}

pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let status = api_tokens::look_up(call.app, call.caller, call.name).await?;
    Ok(json::ok(&status))
}

pub(crate) async fn revoke(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name: id, request, .. } = call;
    let revokes_nodes = flag(request.uri().query(), REVOKE_NODES)?;
    let revocation =
        execute(app, caller, move |planner| api_tokens::revoke(planner, &id, revokes_nodes))
            .await?;
    Ok(json::ok(&revocation))
}

pub(crate) async fn impact(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name: id, .. } = call;
    let impact = query(app, caller, move |planner| api_tokens::impact(planner, &id)).await?;
    Ok(json::ok(&impact))
}

pub(crate) async fn list_for_nodes(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let tokens = query(app, caller, |planner| Ok(join_tokens::list(planner))).await?;
    Ok(json::ok(&tokens))
}

pub(crate) async fn create_for_node(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let wanted = json::read(app, caller, request).await?;
    let token = join_tokens::create_for(app, caller, wanted).await?;
    Ok(created(&token))
}

pub(crate) async fn revoke_for_node(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name: node, .. } = call;
    let done = execute(app, caller, move |planner| join_tokens::revoke(planner, &node)).await?;
    Ok(json::ok(&done))
}

/// A response that holds a secret.
fn created(content: &impl Serialize) -> Response<Body> {
    let mut response = json::respond(StatusCode::CREATED, content);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
