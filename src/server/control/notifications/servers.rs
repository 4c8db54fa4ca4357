//! Detects lost members, and servers that have lost data. All functions in this module block.

use ecconfigd_replication::{OutboxChange, describe_presence};
use ecconfigd_settings::EventKind;

use super::observer::Observer;
use crate::rollouts::{state_of, went_back};

const KIND: EventKind = EventKind::Server;

/// Reports `text` if the value for `what` has changed.
fn report(
    observer: &Observer,
    what: &str,
    value: Option<String>,
    text: &str,
) -> Option<OutboxChange> {
    let observation = observer.observe(KIND, what, value)?;
    Some(observer.notice(KIND, vec![observation], vec![observer.event(KIND, text, None)]))
}

/// The alerts about this server's own data, which only it knows.
pub(super) fn own_alerts(observer: &Observer) -> Option<OutboxChange> {
    let name = observer.app.log.members().own_name();
    let alerts = Some(observer.app.log.alerts().join(", and ")).filter(|alerts| !alerts.is_empty());
    let text = match &alerts {
        Some(alerts) => format!("On server {name}, {alerts}."),
        None => format!("Server {name} no longer reports a problem with its data."),
    };
    report(observer, &format!("data/{name}"), alerts, &text)
}

/// What the leader reports for the whole cluster.
pub(super) fn detect(observer: &Observer) -> Vec<OutboxChange> {
    let members = observer.app.log.members();
    let mut presence = members.presence();
    // The leader may itself be the member that was lost.
    presence.insert(members.own_name().to_owned(), true);
    let mut changes = Vec::new();
    for (name, is_present) in presence {
        let text = describe_presence(&name, is_present);
        changes.extend(report(
            observer,
            &format!("lost/{name}"),
            (!is_present).then(String::new),
            &text,
        ));
    }
    let is_removed =
        |what: &str| what.strip_prefix("lost/").is_some_and(|name| members.find(name).is_none());
    changes.extend(observer.clear(KIND, is_removed));

    for name in observer.app.store.names() {
        let Some(state) = state_of(&observer.app, name.as_str()) else { continue };
        let Some(node) = &state.epoch.reported_by else { continue };
        let value = Some(state.epoch.number().to_string());
        changes.extend(report(
            observer,
            &format!("epoch/{name}"),
            value,
            &went_back(name.as_str(), node),
        ));
    }
    changes
}
