//! The subclusters of this server, and the open repository of each.
//!
//! [`Store`] knows which subclusters there are, creates new ones and hands out the open ones. A
//! [`Subcluster`] holds what its readers see in memory and lends handles of its repository. In the
//! background, `upkeep` keeps answers to fetches fast.

pub(super) mod create;
pub(super) mod handles;
mod removed;
pub(super) mod store;
mod subcluster;
mod subcluster_name;
mod upkeep;

pub use removed::DAYS_KEPT;
pub use store::Store;
pub use subcluster::Subcluster;
pub(crate) use subcluster::SubclusterWriter;
pub use subcluster_name::SubclusterName;
