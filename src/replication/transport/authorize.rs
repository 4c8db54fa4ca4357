//! What the key of a connection may request.

use std::sync::Once;

use ecconfigd_tls::KeyId;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use serde::de::DeserializeOwned;

use super::server::ErrorResponse;
use super::wire::{
    ADMITTED, ANNOUNCE, APPEND, AUDIT, IMPORT, MAX_QUESTION, MEMBERS, NODE_KEY, OF_FORMAT_1,
    REVOKE, SNAPSHOT, TRY_ADDRESS, VOTE,
};
use crate::membership::{KeyRight, KeyRights};

/// Requests to one log, whose number follows the path.
const TO_LOG: [&str; 3] = [APPEND, VOTE, SNAPSHOT];
/// Requests of commands on this host.
const OF_COMMANDS: [&str; 7] = [AUDIT, IMPORT, MEMBERS, ADMITTED, REVOKE, TRY_ADDRESS, NODE_KEY];
/// Requests that no other member may make: an administrator on this host does.
const OF_COMMANDS_ONLY: [&str; 4] = [IMPORT, REVOKE, TRY_ADDRESS, NODE_KEY];

/// A request whose key may make it.
pub struct AuthorizedRequest<'a> {
    access: &'a KeyRights,
    key: KeyId,
    /// The path without the number of a log.
    pub path: String,
}

impl<'a> AuthorizedRequest<'a> {
    /// `log` is the number of this member's log.
    ///
    /// # Errors
    /// If the key has not the right, or another log is meant.
    pub fn new(
        access: &'a KeyRights,
        log: u64,
        key: KeyId,
        request: &Request<Incoming>,
    ) -> Result<Self, ErrorResponse> {
        let path = request.uri().path();
        let is_outdated = path.split('/').nth(1).is_some_and(|it| OF_FORMAT_1.contains(&it));
        if is_outdated && access.right(&key) != KeyRight::Nothing {
            return Err(reject_outdated(key));
        }
        let to_log = path.rsplit_once('/').filter(|(path, _)| TO_LOG.contains(path));
        let path = to_log.map_or(path, |(path, _)| path).to_owned();
        let authorized = Self { access, key, path };
        authorized.check()?;
        match to_log {
            Some((_, number)) if number != log.to_string() => {
                Err((StatusCode::GONE, "this server has begun another log".into()))
            }
            _ => Ok(authorized),
        }
    }

    /// Reads the body. The right may have been lost while it was on its way.
    pub async fn json<T: DeserializeOwned>(
        &self,
        request: Request<Incoming>,
    ) -> Result<T, ErrorResponse> {
        let body = Limited::new(request.into_body(), MAX_QUESTION).collect().await;
        let body = body.map_err(|e| (StatusCode::BAD_REQUEST, e.to_string()))?;
        self.check()?;
        serde_json::from_slice(&body.to_bytes()).map_err(|e| {
            (StatusCode::BAD_REQUEST, format!("the request is of another version: {e}"))
        })
    }

    /// Fails if the key has not the right to make this request, or not any more.
    pub fn check(&self) -> Result<(), ErrorResponse> {
        let Self { access, key, path } = self;
        if may_request(access.right(key), access.is_own(key), path) {
            return Ok(());
        }
        // The key may be that of a leader of which this server has not heard.
        access.refused();
        Err((StatusCode::FORBIDDEN, "you are no member of this cluster, or not any more".into()))
    }
}

fn reject_outdated(key: KeyId) -> ErrorResponse {
    // Such a server asks again every second.
    static WARNING: Once = Once::new();
    let text = format!(
        "the server with the key {key} runs ecconfigd 4.2 or older and cannot be a member of this cluster until it is upgraded"
    );
    WARNING.call_once(|| tracing::warn!("{text}"));
    (StatusCode::UPGRADE_REQUIRED, text)
}

fn may_request(right: KeyRight, is_own: bool, path: &str) -> bool {
    match right {
        KeyRight::Member => is_own || !OF_COMMANDS_ONLY.contains(&path),
        KeyRight::Command => OF_COMMANDS.contains(&path),
        KeyRight::Announce => path == ANNOUNCE,
        KeyRight::Nothing => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_right_allows_its_own_requests() {
        let allowed = |right, is_own| {
            let paths = [APPEND, ANNOUNCE, MEMBERS, REVOKE].into_iter();
            paths.filter(|path| may_request(right, is_own, path)).collect::<Vec<_>>()
        };
        assert_eq!(allowed(KeyRight::Member, false), [APPEND, ANNOUNCE, MEMBERS]);
        assert_eq!(allowed(KeyRight::Member, true), [APPEND, ANNOUNCE, MEMBERS, REVOKE]);
        assert_eq!(allowed(KeyRight::Command, true), [MEMBERS, REVOKE]);
        assert_eq!(allowed(KeyRight::Announce, false), [ANNOUNCE]);
        assert!(allowed(KeyRight::Nothing, false).is_empty());
    }
}
