//! Authorizes requests by the key of their connection.

use std::sync::Once;

use ecconfigd_tls::KeyId;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use serde::de::DeserializeOwned;

use super::server::ErrorResponse;
use super::wire::{ANNOUNCE, APPEND, HOST, MAX_REQUEST_BYTES, PRE_VOTE, SNAPSHOT, SUCCESSOR, VOTE};
use crate::membership::{KeyRight, KeyRights};

/// Requests addressed to a specific log, whose ID is appended to the path.
const LOG_PATHS: [&str; 5] = [APPEND, PRE_VOTE, VOTE, SUCCESSOR, SNAPSHOT];

pub struct AuthorizedRequest<'a> {
    access: &'a KeyRights,
    key: KeyId,
    /// The path without the log ID.
    path: String,
}

impl<'a> AuthorizedRequest<'a> {
    /// Authorizes a request. `log` is this member's log ID.
    ///
    /// # Errors
    /// If the key lacks the right, or the request is addressed to another log.
    pub fn new(
        access: &'a KeyRights,
        log: u64,
        key: KeyId,
        request: &Request<Incoming>,
    ) -> Result<Self, ErrorResponse> {
        let full_path = request.uri().path();
        // For example, `…/vote/42` is the request `…/vote` for the log with the ID 42.
        let (path, target_log) = match full_path.rsplit_once('/') {
            Some((path, id)) if LOG_PATHS.contains(&path) => (path, Some(id)),
            _ => (full_path, None),
        };
        let authorized = Self { access, key, path: path.to_owned() };
        authorized.check()?;

        // A new log must not respond for the old one, whose votes and entries it does not have.
        if target_log.is_some_and(|id| id != log.to_string()) {
            let text = "the request is for a replication log that this member has since replaced";
            return Err((StatusCode::GONE, text.into()));
        }
        Ok(authorized)
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    /// Reads the body and authorizes the request again, because the key may have lost its right meanwhile.
    pub async fn json<T: DeserializeOwned>(
        &self,
        request: Request<Incoming>,
    ) -> Result<T, ErrorResponse> {
        let body = Limited::new(request.into_body(), MAX_REQUEST_BYTES).collect().await;
        let body = body.map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
        self.check()?;
        serde_json::from_slice(&body.to_bytes()).map_err(|error| {
            if error.is_data() && [APPEND, SNAPSHOT].contains(&self.path()) {
                log_newer_leader();
            }
            (StatusCode::BAD_REQUEST, format!("unsupported request format: {error}"))
        })
    }

    /// Fails unless the key currently has the right to make this request.
    pub fn check(&self) -> Result<(), ErrorResponse> {
        let Self { access, key, path } = self;
        if may_request(access.right(key), access.is_own(key), path) {
            return Ok(());
        }
        // The key may belong to a leader that this server does not know yet.
        access.record_rejection();
        Err((
            StatusCode::FORBIDDEN,
            "the client's key does not belong to a member of this cluster".into(),
        ))
    }
}

/// Logs only once, because the leader retries until this process is replaced. The parser's error is left out, because
/// it may quote a password hash.
fn log_newer_leader() {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(|| {
        tracing::error!(
            "cannot catch up with the leader because it runs a newer ecconfigd; upgrade this server"
        );
    });
}

fn may_request(right: KeyRight, is_own: bool, path: &str) -> bool {
    match right {
        // A subcommand's request acts as root on this host, so other members may not send one.
        KeyRight::Member => is_own || path != HOST,
        KeyRight::Command => path == HOST,
        KeyRight::Announce => path == ANNOUNCE,
        KeyRight::Nothing => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_right_allows_only_its_requests() {
        let allowed = |right, is_own| {
            let paths = [APPEND, ANNOUNCE, HOST].into_iter();
            paths.filter(|path| may_request(right, is_own, path)).collect::<Vec<_>>()
        };
        assert_eq!(allowed(KeyRight::Member, false), [APPEND, ANNOUNCE]);
        assert_eq!(allowed(KeyRight::Member, true), [APPEND, ANNOUNCE, HOST]);
        assert_eq!(allowed(KeyRight::Command, true), [HOST]);
        assert_eq!(allowed(KeyRight::Announce, false), [ANNOUNCE]);
        assert!(allowed(KeyRight::Nothing, false).is_empty());
    }
}
