//! `ecconfigd audit`, and audit logging for the other commands.

use std::fmt::Display;

use ecconfigd_base::audit::AuditNotes;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::{json, print, time};

use super::local_server;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

pub(crate) fn audit(args: &Args, count: usize) -> Result<(), Failure> {
    let records = local_server::client(args).audit()?;
    let first = records.len().saturating_sub(count);
    if json::is_requested() {
        json::print(&&records[first..]);
        return Ok(());
    }
    for record in &records[first..] {
        print::line(format_args!("{}  {record}", time::utc(record.when)));
    }
    Ok(())
}

/// Records a change: for the server to import into the audit log, and for `--format json`.
pub(crate) fn note(layout: &Layout, what: impl Display) {
    json::changed(true);
    if let Err(error) = AuditNotes::of(layout).add(what.to_string()) {
        print::warning(format_args!(
            "the change was made, but is missing from the audit log\ncannot write {}: {error}",
            layout.audit_notes().display(),
        ));
    }
}
