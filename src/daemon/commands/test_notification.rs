//! `ecconfigd notify test NAME`. It uses this server's files and network, even if another member is the leader.

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::{audit, print};
use ecconfigd_changes::settings_on_disk;
use ecconfigd_notify::DeliveryFailure;
use ecconfigd_notify::new_event;
use ecconfigd_settings::SETTINGS_FILE;

use crate::daemon::failure::Failure;
use crate::daemon::start::cluster_name;

/// Sends a test notification to one receiver.
pub(crate) fn send(layout: &Layout, name: &str) -> Result<(), Failure> {
    let repositories = layout.repositories();
    let active = settings_on_disk(&repositories)
        .map_err(|error| Failure::repositories(&repositories, error))?;
    if let Some(problem) = &active.problem {
        print::warning(problem.to_string());
    }
    let receivers = active.settings.receivers;
    let receiver = receivers.iter().find(|receiver| receiver.name == name).ok_or_else(|| {
        let names: Vec<String> =
            receivers.iter().map(|receiver| format!("{:?}", receiver.name)).collect();
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        Failure::usage(
            Message::new(format!(
                "no webhook or mail stanza named {name:?} in the committed {SETTINGS_FILE}"
            ))
            .note(format!("configured receivers: {names}")),
        )
    })?;
    let server = cluster_name(layout);
    let event = new_event(
        "test",
        &server,
        &format!("Test notification from {} on {server}", audit::operator_name()),
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::system)?;
    let sent = runtime.block_on(ecconfigd_notify::send(receiver, &[], event, |_| String::new()));
    sent.map_err(|DeliveryFailure { reason, .. }| {
        Failure::unavailable(format!("cannot deliver the test notification to {name:?}: {reason}"))
    })?;
    print::line(format_args!("Delivered a test notification to {name:?}."));
    Ok(())
}
