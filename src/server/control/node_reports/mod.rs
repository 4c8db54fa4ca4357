//! The reports that nodes send with their polls: which commits they have, and whether the mail server accepted the
//! latest one. Each member stores the latest report it received from each node, in memory and in a file, and
//! `collector` merges the reports of all members for display. The planner gets only the changes (`unsent`).

mod budget;
mod clock;
mod collector;
mod exchange;
mod received;
mod registry;
pub(crate) mod shared_keys;
mod unsent;

pub use clock::now;
pub use collector::{AllReports, NodeReports};
pub use received::ReceivedReport;
pub use registry::NodeRegistry;
pub(crate) use unsent::ReportBatch;
