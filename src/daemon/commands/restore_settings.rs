//! `ecconfigd restore-settings`.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::print;
use ecconfigd_eccfg::Output;

use super::local_server::{LocalLog, lock_if_stopped};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

pub(super) fn run(args: &Args, revision: u64) -> Result<ChangeFlag, Failure> {
    // The lock is released in between, because the server must be able to start while the question is open.
    let open = || LocalLog::open(args, lock_if_stopped(args)?);
    let diff = open()?.client.diff_settings(revision)?;
    if !diff.is_empty() {
        print::text(&diff);
        Output::new(false).confirm_on_terminal("Commit these changes?")?;
    }
    let committed = open()?.client.restore_settings(revision)?;
    match committed {
        Some(new) => print::line(format_args!(
            "Committed revision {new} of global. The settings of revision {revision} apply again."
        )),
        None => print::line(format_args!("The settings of revision {revision} already apply.")),
    }
    Ok(ChangeFlag::new(committed.is_some()))
}
