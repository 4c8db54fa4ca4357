//! `ecconfigd audit`, and the notes that other commands leave for it.

use std::fmt::Display;

use ecconfigd_base::audit::AuditNotes;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::{print, time};
use ecconfigd_replication as replication;

use super::{local_server, members};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// Lists who changed what, the newest last.
///
/// # Errors
/// If the server does not answer.
pub(crate) fn audit(args: &Args, count: usize) -> Result<(), Failure> {
    let address = local_server::address(args);
    let answer = replication::ask_audit(&args.layout(), address);
    let no_answer = |error| members::no_answer(address, &error);
    let records = answer.map_err(no_answer)?;
    let newest = records.len().saturating_sub(count);
    for record in &records[newest..] {
        print::line(format_args!("{}  {record}", time::utc(record.when)));
    }
    Ok(())
}

/// Notes what the caller of this command has changed. The server logs it.
pub(crate) fn note(layout: &Layout, what: impl Display) {
    if let Err(error) = AuditNotes::of(layout).add(what.to_string()) {
        print::stderr_line(format_args!(
            "ecconfigd: it is done, but who did it cannot be written to {}: {error}",
            layout.audit_notes().display(),
        ));
    }
}
