//! What nodes report of themselves when they ask whether there is anything new: which commits they
//! have, and whether their mail server took the last one. The last report of each is kept in
//! memory, and in a file over restarts. Each member keeps what it has been told itself, and
//! `collector` puts together what all of them have.

mod clock;
mod collector;
mod deliveries;
mod exchange;
mod received;
mod registry;

pub use clock::now;
pub use collector::{AllReports, NodeReports};
pub use deliveries::RevisionDelivery;
pub use received::ReceivedReport;
pub use registry::NodeRegistry;
