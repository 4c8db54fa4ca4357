//! The pages about nodes.

pub(super) mod actions;
mod configuration;
pub(super) mod detail;
mod drift;
pub(super) mod list;

use ecconfigd_base::print::printable;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::FleetRow;

use crate::visit::Visit;

/// The node that the parameters name.
///
/// # Errors
/// `not-found` if it has not reported.
fn named_node(visit: &Visit) -> Result<FleetRow<'_>, Error> {
    let name = visit.parameters.get("name");
    visit.fleet().into_iter().find(|row| row.node().eq_ignore_ascii_case(name)).ok_or_else(|| {
        let message = format!("node \"{}\" has not reported yet", printable(name.as_bytes()));
        Error::NotFound(message.into())
    })
}
