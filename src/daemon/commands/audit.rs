//! `ecconfigd audit`, and audit logging for the other commands.

use std::fmt::Display;

use ecconfigd_base::audit::AuditNotes;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_eccfg::{AuditOptions, Printer};

use super::local_server;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

pub(crate) fn audit(
    args: &Args,
    options: &AuditOptions,
    subcluster: Option<String>,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let client = local_server::client(args);
    options.show(subcluster, printer, |query| Ok(client.audit(query)?))
}

/// Records a change that is not a log entry, for the server to import into the audit log.
pub(crate) fn note(layout: &Layout, what: impl Display) {
    if let Err(error) = AuditNotes::of(layout).add(what.to_string()) {
        print::warning(format_args!(
            "the change was made, but is missing from the audit log\ncannot write {}: {error}",
            layout.audit_notes().display(),
        ));
    }
}
