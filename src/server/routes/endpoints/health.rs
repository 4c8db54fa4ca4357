//! `/livez` and `/readyz`, for monitoring. They need no authentication, so they reveal only the server's health.

use ecconfigd_control::App;
use ecconfigd_http::response::{Body, text};
use ecconfigd_settings::{SETTINGS_FILE, SettingsProblem};
use hyper::{Response, StatusCode};

/// `/livez`: the process is responding.
pub(crate) fn live(_: &App) -> Response<Body> {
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
    let mut warnings = Vec::new();
    if let Some(impairment) = app.log.impairment() {
        match app.log.health().behind_since() {
            Some(since) => warnings.push(format!("{since} ({impairment})")),
            None => {
                let lines = [vec![impairment.to_string()], app.log.alerts()].concat();
                return text(StatusCode::SERVICE_UNAVAILABLE, &lines.join("; "));
            }
        }
    }
    warnings.extend(app.log.alerts());
    warnings.extend(app.backup_warning().map(str::to_owned));
    if matches!(app.settings().problem, Some(SettingsProblem::Invalid { .. })) {
        warnings.push(format!("{SETTINGS_FILE} is invalid"));
    }
    if warnings.is_empty() {
        return text(StatusCode::OK, "ok");
    }
    text(StatusCode::OK, &format!("ok, but {}", warnings.join(", and ")))
}
