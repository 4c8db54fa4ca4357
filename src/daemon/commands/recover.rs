//! `ecconfigd recover`

use ecconfigd_api::output::RecoverResult;
use ecconfigd_base::files::check_movable;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_replication::{self as replication, Cut, Recovered, RecoveryError};

use super::{audit, local_server};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;
use crate::daemon::start::{lock, system_limits};

/// Shows what a recovery would keep and lose and, if `is_confirmed`, carries it out.
pub(crate) fn recover(args: &Args, is_confirmed: bool) -> Result<RecoverResult, Failure> {
    let layout = &args.layout();
    system_limits::set_umask();
    if replication::is_new_installation(layout) {
        print::line("No server has run here. Nothing to do.");
        return Ok(RecoverResult { changed: false, not_applied: None });
    }
    if !is_confirmed {
        print_plan(layout, local_server::cut(args)?)?;
        return Err(Failure::usage(Message::new("nothing was changed").hint(
            "to go ahead, run `systemctl stop ecconfigd.socket ecconfigd.service`, and then \
             `ecconfigd recover --force-new-cluster`",
        )));
    }

    let _lock = lock::acquire(layout)?;
    check_movable(&layout.cluster()).map_err(Failure::config)?;
    replication::check_log_is_readable(layout).map_err(Failure::config)?;
    print_plan(layout, Cut::of_stopped(layout).map_err(Failure::data)?)?;
    let recovered =
        replication::recover(layout).map_err(|error| recovery_failure(layout, &error))?;
    audit::note(layout, "began a new log from this server's disk (recover --force-new-cluster)");
    print_result(&recovered);
    Ok(RecoverResult { changed: true, not_applied: Some(recovered.not_applied) })
}

/// `cut` is `None` if the log is lost.
fn print_plan(layout: &Layout, cut: Option<Cut>) -> Result<(), Failure> {
    // A member that has received nothing has an empty state.
    let state = cut.map(|cut| cut.state).filter(|state| !state.accounts.is_empty());
    let subclusters =
        replication::describe_recovery(layout, state.as_ref()).map_err(Failure::system)?;
    print::line("Recovery makes this server standalone, with the repositories on its disk:");
    for (name, outcome) in &subclusters {
        print::line(format_args!("  {name}: {outcome}"));
    }
    if subclusters.is_empty() {
        print::line("  none, so it starts with the sample configuration");
    }
    if state.is_none() {
        print::line(
            "The log is missing or damaged. Accounts, tokens and keys come from their copies, which may lack the \
             last changes. Proposals and scheduled changes have to be submitted again.",
        );
    }
    if replication::is_clustered(layout) {
        print::line(
            "Changes that only other servers have are lost. If those servers come back with their disks, they form \
             a second cluster.",
        );
    }
    print::line(
        "Rollouts in waves stop until you retry or undo them, and scheduled changes are cancelled. Nodes revert the \
         changes that are lost.",
    );
    Ok(())
}

fn print_result(recovered: &Recovered) {
    print::line("\nThis server is now standalone, with its current repositories.");
    if let Some(old_log) = &recovered.old_log {
        print::line(format_args!("The replication log was saved in {}.", old_log.display()));
    }
    match recovered.not_applied {
        Some(0) => {}
        None => print::line(
            "The last entries of the log may be lost. Check that the repositories contain the latest commits.",
        ),
        Some(count) => print::line(format_args!(
            "The last {count} log entries are lost, because this server lacks their data. Check that the \
             repositories contain the latest commits."
        )),
    }
    print::line(
        "Next, run `systemctl start ecconfigd`. To add other servers again, run `eccfg join HOST` on each.",
    );
}

fn recovery_failure(layout: &Layout, error: &RecoveryError) -> Failure {
    let outcome = match error {
        RecoveryError::Entry { is_undone: true, .. } => "nothing was changed",
        _ => "nothing was lost, and this server still has its log",
    };
    Failure::system(
        Message::new(format!("cannot recover {}", layout.cluster().display()))
            .because(error)
            .note(outcome)
            .hint("fix the cause, then run `ecconfigd recover --force-new-cluster` again")
            .hint(format!(
                "to give up a damaged repository or pack, first move it out of {}",
                layout.repositories().display()
            )),
    )
}
