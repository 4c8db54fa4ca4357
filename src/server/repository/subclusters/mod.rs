//! This server's subclusters and their open repositories.
//!
//! [`Store`] lists, creates and opens subclusters. A [`Subcluster`] holds the snapshot for its readers and a pool of
//! repository handles. `maintenance` builds segments and repacks in the background to keep fetches fast.

pub(super) mod create;
pub(super) mod handles;
mod maintenance;
mod removed;
mod snapshot_hold;
pub(super) mod store;
mod subcluster;
mod subcluster_name;

pub use removed::RemovedRepository;
pub use snapshot_hold::SnapshotHold;
pub use store::Store;
pub use subcluster::Subcluster;
pub(crate) use subcluster::SubclusterWriter;
pub use subcluster_name::SubclusterName;
