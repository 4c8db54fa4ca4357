//! `/livez` and `/readyz`, for monitoring. They need no password, and tell nothing else.

use ecconfigd_control::App;
use ecconfigd_http::response::{Body, text};
use hyper::{Response, StatusCode};

/// `/livez`: the process answers.
pub(crate) fn live() -> Response<Body> {
    text(StatusCode::OK, "ok")
}

/// `/readyz`: whether the server answers reads that are of now, and can take changes or hand them on.
pub(crate) fn ready(app: &App) -> Response<Body> {
    if app.log.only_votes() {
        return text(StatusCode::SERVICE_UNAVAILABLE, "this server serves nobody");
    }
    let behind = app.log.behind_since();
    if let Some(impairment) = app.log.impairment().filter(|_| behind.is_none()) {
        return text(StatusCode::SERVICE_UNAVAILABLE, &impairment.to_string());
    }
    let broken = app.store.count_unreadable().max(app.log.count_damaged());
    match (app.store.names().len(), broken) {
        (0, _) => text(StatusCode::SERVICE_UNAVAILABLE, "there are no repositories"),
        (all, broken) if all == broken => {
            text(StatusCode::SERVICE_UNAVAILABLE, "no repository can be read")
        }
        (_, 0) => {
            text(StatusCode::OK, &behind.map_or("ok".into(), |since| format!("ok, but {since}")))
        }
        (_, broken) => {
            let behind = behind.map(|since| format!(", and {since}")).unwrap_or_default();
            text(StatusCode::OK, &format!("ok, but {broken} repositories cannot be read{behind}"))
        }
    }
}
