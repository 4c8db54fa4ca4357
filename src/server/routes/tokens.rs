//! `/tokens…` and `/join-tokens…`: API tokens, and the tokens with which nodes register.

use std::sync::Arc;

use ecconfigd_api::Done;
use ecconfigd_api::query::decode;
use ecconfigd_control::{App, Caller, Error, join_token, tokens};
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
            Some(("tokens", id)) => Some(Self::One(decode(id)?)),
            Some(("join-tokens", node)) => Some(Self::JoinOf(decode(node)?)),
            _ => None,
        })
    }
}

/// Creates, lists or revokes tokens.
///
/// # Errors
/// Those of the functions in [`tokens`] and [`join_token`].
pub(crate) async fn handle(
    app: &Arc<App>,
    route: TokensRoute,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    Ok(match (route, request.method().clone()) {
        (TokensRoute::List, Method::POST) => {
            created(&tokens::create(app, caller, json::read(app, caller, request).await?).await?)
        }
        (TokensRoute::List, _) => ok(&tokens::list(app, caller).await),
        (TokensRoute::One(id), Method::DELETE) => ok(&tokens::revoke(app, caller, &id).await?),
        (TokensRoute::One(id), _) => ok(&tokens::find(app, caller, &id).await?),
        (TokensRoute::JoinList, Method::POST) => {
            let wanted = json::read(app, caller, request).await?;
            created(&join_token::create(app, caller, &wanted).await?)
        }
        (TokensRoute::JoinList, _) => ok(&join_token::list(app, caller).await),
        (TokensRoute::JoinOf(node), _) => {
            join_token::revoke(app, caller, &node).await?;
            ok(&Done {})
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
