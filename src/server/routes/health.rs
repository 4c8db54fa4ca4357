//! `/livez` and `/readyz`, for monitoring. They need no authentication, so they reveal only the server's health.

use ecconfigd_control::App;
use ecconfigd_http::response::{Body, text};
use ecconfigd_settings::{SETTINGS_FILE, SettingsProblem};
use hyper::{Response, StatusCode};

/// `/livez`: the process is responding.
pub(crate) fn live() -> Response<Body> {
    text(StatusCode::OK, "ok")
}

/// `/readyz`: whether the server can serve up-to-date reads, and accept or forward changes.
pub(crate) fn ready(app: &App) -> Response<Body> {
    if app.log.is_witness() {
        return text(
            StatusCode::SERVICE_UNAVAILABLE,
            "this server is a witness and does not serve clients",
        );
    }
    let behind = app.log.behind_since();
    if let Some(impairment) = app.log.impairment().filter(|_| behind.is_none()) {
        return text(StatusCode::SERVICE_UNAVAILABLE, &impairment.to_string());
    }
    let unreadable_count = app.store.count_unreadable().max(app.log.count_damaged());
    match (app.store.names().len(), unreadable_count) {
        (0, _) => text(StatusCode::SERVICE_UNAVAILABLE, "this server has no repositories"),
        (all, unreadable_count) if all == unreadable_count => {
            text(StatusCode::SERVICE_UNAVAILABLE, "no repository can be read")
        }
        _ => {
            let noun = if unreadable_count == 1 { "repository" } else { "repositories" };
            let unreadable =
                (unreadable_count > 0).then(|| format!("{unreadable_count} {noun} cannot be read"));
            let is_invalid =
                matches!(app.settings().problem, Some(SettingsProblem::Invalid { .. }));
            let invalid = is_invalid.then(|| format!("{SETTINGS_FILE} is invalid"));
            let warnings = [unreadable, invalid, behind.map(|since| since.to_string())];
            match warnings.into_iter().flatten().collect::<Vec<_>>().join(", and ").as_str() {
                "" => text(StatusCode::OK, "ok"),
                warnings => text(StatusCode::OK, &format!("ok, but {warnings}")),
            }
        }
    }
}
