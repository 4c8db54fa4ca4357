//! `ecconfigd notify test NAME`: with the files and the network of this server, whichever member leads.

use ecconfigd_base::layout::Layout;
use ecconfigd_base::{audit, print};
use ecconfigd_notify::new_event;
use ecconfigd_repository::settings_on_disk;
use ecconfigd_settings::SETTINGS_FILE;

use crate::daemon::failure::Failure;
use crate::daemon::start::cluster_name;

/// Sends a test to one receiver.
///
/// # Errors
/// If there is no such receiver, or it does not take the test.
pub(crate) fn send(layout: &Layout, name: &str) -> Result<(), Failure> {
    let repositories = layout.repositories();
    let active = settings_on_disk(&repositories)
        .map_err(|error| Failure::repositories(&repositories, error))?;
    if let Some(problem) = &active.problem {
        print::stderr_line(format_args!("warning: {problem}"));
    }
    let receivers = active.settings.receivers;
    let receiver = receivers.iter().find(|receiver| receiver.name == name).ok_or_else(|| {
        let names: String =
            receivers.iter().map(|it| format!("; there is {:?}", it.name)).collect();
        Failure::usage(format!(
            "the committed {SETTINGS_FILE} has no webhook or mail {name:?}{names}"
        ))
    })?;
    let server = cluster_name(layout);
    let event = new_event(
        "test",
        &server,
        &format!("This is a test by {} on {server}", audit::operator_name()),
    );
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let sent =
        runtime
            .map_err(Failure::system)?
            .block_on(ecconfigd_notify::send(receiver, event, |_| String::new()));
    sent.map_err(|why| Failure::unavailable(format!("{name} has not taken the test: {why}")))?;
    print::line(format_args!("{name} has taken the test."));
    Ok(())
}
