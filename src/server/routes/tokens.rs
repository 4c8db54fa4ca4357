//! `/tokens…` and `/join-tokens…`: API tokens, and the tokens with which nodes register.

use std::sync::Arc;

use ecconfigd_api::REVOKE_NODES;
use ecconfigd_api::query::{decode, flag};
use ecconfigd_control::credentials::{api_tokens, execute, join_tokens, query};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use serde::Serialize;

use crate::request::json;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TokensRoute {
    /// `/tokens`
    List,
    /// `/tokens/ID`
    One(String),
    /// `/tokens/ID/impact`
    Impact(String),
    /// `/join-tokens`
    JoinList,
    /// `/join-tokens/NODE`
    JoinOf(String),
}

impl TokensRoute {
    /// Parses a percent-encoded path. `None` if it is not about tokens.
    pub(super) fn parse(path: &str) -> Result<Option<Self>, Error> {
        let path = path.strip_prefix('/').unwrap_or_default();
        Ok(match path.split_once('/') {
            None if path == "tokens" => Some(Self::List),
            None if path == "join-tokens" => Some(Self::JoinList),
            Some(("tokens", below)) => Some(match below.strip_suffix("/impact") {
                Some(id) => Self::Impact(decode(id)?),
                None => Self::One(decode(below)?),
            }),
            Some(("join-tokens", node)) => Some(Self::JoinOf(decode(node)?)),
            _ => None,
        })
    }
}

/// Creates, lists or revokes tokens.
///
/// # Errors
/// Those of the functions in [`api_tokens`] and [`join_tokens`].
pub(crate) async fn handle(
    app: &Arc<App>,
    route: TokensRoute,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    Ok(match (route, request.method().clone()) {
        (TokensRoute::List, Method::POST) => {
            let wanted = json::read(app, caller, request).await?;
            created(&execute(app, caller, |planner| api_tokens::create(planner, wanted)).await?)
        }
        (TokensRoute::List, _) => {
            ok(&query(app, caller, |planner| Ok(api_tokens::list(planner))).await?)
        }
        (TokensRoute::One(id), Method::DELETE) => {
            let revokes_nodes = flag(request.uri().query(), REVOKE_NODES)?;
            ok(&execute(app, caller, move |planner| {
                api_tokens::revoke(planner, &id, revokes_nodes)
            })
            .await?)
        }
        (TokensRoute::One(id), _) => ok(&api_tokens::look_up(app, caller, id).await?),
        (TokensRoute::Impact(id), _) => {
            ok(&query(app, caller, move |planner| api_tokens::impact(planner, &id)).await?)
        }
        (TokensRoute::JoinList, Method::POST) => {
            let wanted = json::read(app, caller, request).await?;
            created(&join_tokens::create_for(app, caller, wanted).await?)
        }
        (TokensRoute::JoinList, _) => {
            ok(&query(app, caller, |planner| Ok(join_tokens::list(planner))).await?)
        }
        (TokensRoute::JoinOf(node), _) => {
            ok(&execute(app, caller, move |planner| join_tokens::revoke(planner, &node)).await?)
        }
    })
}

fn ok(content: &impl Serialize) -> Response<Body> {
    json::respond(StatusCode::OK, content)
}

/// A response that holds a secret.
fn created(content: &impl Serialize) -> Response<Body> {
    let mut response = json::respond(StatusCode::CREATED, content);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
