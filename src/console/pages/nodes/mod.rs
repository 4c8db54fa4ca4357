//! The pages about nodes.

pub(super) mod actions;
mod configuration;
pub(super) mod detail;
mod drift;
pub(super) mod list;

use ecconfigd_base::print::printable;
use ecconfigd_control::Error;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_repository as repository;

use crate::visit::Visit;

/// The machines that report under the name in the parameters, and at least one. The one with the key comes first.
///
/// # Errors
/// `not-found` if there is none.
fn named_node(visit: &Visit) -> Result<Vec<FleetRow<'_>>, Error> {
    let name = visit.parameters.get("name");
    let mut rows = visit.fleet();
    rows.retain(|row| row.node().eq_ignore_ascii_case(name));
    if rows.is_empty() {
        let message = format!("node \"{}\" has not reported yet", printable(name.as_bytes()));
        return Err(repository::Error::NotFound(message).into());
    }
    rows.sort_by_key(|row| std::cmp::Reverse((row.received.has_key, row.received.seen)));
    Ok(rows)
}
