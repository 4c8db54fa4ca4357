//! Loads the mail server that reads the working copy, with what Momentum needs before and after that.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_momentum::answers::{Product, is_console_error};
use ecconfigd_momentum::assumptions::{CONSOLE_PROGRAM, RELOAD_REQUEST, RELOAD_SUCCEEDED};

use super::daemons::Daemons;
use super::loaded::PendingLoad;
use super::shell::{NodeCommand, has_succeeded};
use super::{console, duravip};
use crate::{AgentEvent, Context};

/// How long a port may stay closed after the second reload, and how often that is checked.
const REOPEN_TIMEOUT: Duration = Duration::from_secs(5);
const REOPEN_INTERVAL: Duration = Duration::from_millis(50);

pub fn restart(
    context: Context<'_>,
    run_commands: impl FnOnce() -> Result<(), Box<NodeFailure>>,
) -> Result<(), Box<NodeFailure>> {
    let pending = PendingLoad::begin(context, false);
    console::forget_reload(context);
    run_commands()?;
    finish(context, pending);
    Ok(())
}

/// Reloads the mail server, and waits until its ports are open. Reloads twice if a listener may have moved between one
/// address and the wildcard, because it then stays closed after the first reload.
pub fn reload(
    daemons: &Daemons<'_>,
    commands: &[NodeCommand],
    time_limit: Duration,
) -> Result<(), Box<NodeFailure>> {
    let context = daemons.context;
    let is_mail_server = console::known_product(context) == Some(Product::MailServer);
    let pending =
        PendingLoad::begin(context, is_mail_server && commands.iter().any(is_console_reload));
    let reload =
        || commands.iter().try_for_each(|command| run_reload(daemons, command, time_limit));
    let mut result = reload();
    let reloads_again = match &result {
        Ok(()) => pending.follow_ups.reloads_again || pending.has_closed_socket(),
        // The first reload may report the port as in use, so the second one decides. One that hangs is not repeated.
        Err(failure) => pending.follow_ups.reloads_again && failure.timeout.is_none(),
    };
    if reloads_again {
        context.emit(AgentEvent::ReloadingAgain);
        result = reload();
    }
    result?;
    wait_for_ports(&pending, time_limit.min(REOPEN_TIMEOUT))?;
    finish(context, pending);
    Ok(())
}

fn finish(context: Context<'_>, pending: PendingLoad<'_>) {
    if pending.follow_ups.announces_duravip
        && let Err(failure) = duravip::announce(context)
    {
        // This does not fail the release, because a revert would need the same command.
        context.emit(AgentEvent::DuravipNotAnnounced(&failure));
    }
    pending.finish();
}

/// Runs a reload command once. If it is the console's, its response is recorded and decides the result.
fn run_reload(
    daemons: &Daemons<'_>,
    command: &NodeCommand,
    time_limit: Duration,
) -> Result<(), Box<NodeFailure>> {
    let context = daemons.context;
    let is_console = is_console_reload(command);
    let result = command.shell(context, time_limit).run(|output| {
        if is_console {
            console::record_reload(context, output, || daemons.identify())
        } else {
            has_succeeded(output)
        }
    });
    result.map(drop).map_err(|failure| {
        let mut failure = failure.at_stage(FailureStage::Reload);
        if is_console
            && failure.exit_status == Some(0)
            && !is_console_error(&failure.output.join("\n"))
        {
            failure
                .notes
                .push(format!("expected \"{RELOAD_SUCCEEDED}\", as after earlier reloads"));
        }
        failure
    })
}

/// Whether this is the console's own reload, whose answer and timing the manuals describe.
fn is_console_reload(NodeCommand { line, .. }: &NodeCommand) -> bool {
    line.contains(CONSOLE_PROGRAM) && line.trim_end().ends_with(RELOAD_REQUEST)
}

/// Fails if a port stays closed that was open before the reload, and that the files still have.
fn wait_for_ports(pending: &PendingLoad<'_>, time_limit: Duration) -> Result<(), Box<NodeFailure>> {
    let start = Instant::now();
    while let Some(port) = pending.lost_port() {
        if start.elapsed() >= time_limit {
            let output = vec![format!(
                "port {port} is closed after two reloads, but the files still have a listener on it"
            )];
            let stage = FailureStage::Reload;
            return Err(Box::new(NodeFailure { stage, output, ..NodeFailure::default() }));
        }
        sleep(REOPEN_INTERVAL);
    }
    Ok(())
}
