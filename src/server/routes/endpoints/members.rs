//! `/members`: lists, admits and removes cluster members.

use ecconfigd_api::{AdmitRequest, MemberList};
use ecconfigd_control::members;
use ecconfigd_git::protocol::{FAILOVER_HEADER, KNOWN_MEMBERS_HEADER};
use hyper::HeaderMap;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn list(call: Call<'_>) -> HandlerResult {
    let app = call.app;
    let members = app.log.members().statuses().await;
    let admitted = app.log.members().admitted();
    let format = app.log.state().format();
    Ok(json::ok(&MemberList { members, admitted, format }))
}

pub(crate) async fn admit(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, request, .. } = call;
    let AdmitRequest { name, key } = json::read(app, caller, request).await?;
    let introduction = members::admit(app, caller, name, &key).await?;
    Ok(json::ok(&introduction))
}

/// `DELETE /members/NAME`: removes a member.
pub(crate) async fn remove(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, name, .. } = call;
    members::remove(app, caller, name).await?;
    Ok(json::ok(&()))
}

/// The tag of the client's cached member list, or `None` if the client does not want the list.
pub(crate) fn known_list(headers: &HeaderMap) -> Option<u64> {
    headers.get(KNOWN_MEMBERS_HEADER)?.to_str().ok()?.parse().ok()
}

/// Whether the client would rather try another server than use an impaired one.
pub(crate) fn can_fail_over(headers: &HeaderMap) -> bool {
    headers.contains_key(FAILOVER_HEADER)
}
