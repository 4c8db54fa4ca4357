//! `ecconfigd restore-settings`.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::print;

use super::local_server::{LocalLog, lock_if_stopped};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

pub(super) fn run(args: &Args, revision: u64) -> Result<ChangeFlag, Failure> {
    let log = LocalLog::open(args, lock_if_stopped(args)?)?;
    let committed = log.client.restore_settings(revision)?;
    match committed {
        Some(new) => print::line(format_args!(
            "Committed revision {new} of global. The settings of revision {revision} apply again."
        )),
        None => print::line(format_args!("The settings of revision {revision} already apply.")),
    }
    Ok(ChangeFlag::new(committed.is_some()))
}
