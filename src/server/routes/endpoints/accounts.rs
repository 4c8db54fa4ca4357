//! `/accounts` and `/password`: lists, creates, changes and removes accounts.

use ecconfigd_api::query::flag;
use ecconfigd_api::{Done, NewAccountRequest, PasswordRequest, PasswordResetRequest, REVOKE_NODES};
use ecconfigd_control::credentials::accounts::{self, NewPassword};
use ecconfigd_control::credentials::{execute, query};
use hyper::StatusCode;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn list(call: Call<'_>) -> HandlerResult {
    Ok(json::ok(&accounts::list(call.app)))
}

pub(crate) async fn create(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let wanted: NewAccountRequest = json::read(app, caller, request).await?;
    let password = match &wanted.password {
        Some(password) => Some(NewPassword::received(app, caller, &wanted.name, password).await?),
        None => None,
    };
    let update =
        execute(app, caller, move |planner| accounts::create(planner, wanted, password)).await?;
    Ok(json::respond(StatusCode::CREATED, &update))
}

pub(crate) async fn remove(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, request, .. } = call;
    let revokes_nodes = flag(request.uri().query(), REVOKE_NODES)?;
    let update =
        execute(app, caller, move |planner| accounts::remove(planner, &name, revokes_nodes))
            .await?;
    Ok(json::ok(&update))
}

pub(crate) async fn impact(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, .. } = call;
    let impact = query(app, caller, move |planner| accounts::impact(planner, &name)).await?;
    Ok(json::ok(&impact))
}

pub(crate) async fn set_role(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, request, .. } = call;
    let wanted = json::read(app, caller, request).await?;
    let update =
        execute(app, caller, move |planner| accounts::set_role(planner, &name, wanted)).await?;
    Ok(json::ok(&update))
}

pub(crate) async fn set_password(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, request, .. } = call;
    let wanted: PasswordResetRequest = json::read(app, caller, request).await?;
    let password = NewPassword::received(app, caller, &name, &wanted.password).await?;
    let update = execute(app, caller, move |planner| {
        accounts::set_password(planner, &name, &wanted, password)
    })
    .await?;
    Ok(json::ok(&update))
}

/// The new password is in effect by the time the response is sent.
pub(crate) async fn change_own_password(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let PasswordRequest { password } = json::read(app, caller, request).await?;
    accounts::change_own_password(app, caller, &password).await?;
    Ok(json::ok(&Done {}))
}
