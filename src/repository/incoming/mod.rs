//! Packs that come from clients and other members.
//!
//! A pack is checked while libgit2 indexes it (`pack_check`, `delta_check`) and then waits in a
//! [`Quarantine`] until its change is applied. A small one needs no files for that (`memory_index`).
//! In a cluster, packs that belong to entries of the
//! log are kept in the [`Inbox`], or stand in the entry itself if they are small ([`InlinePack`]).

mod delta_check;
mod inbox;
mod inline_pack;
mod limits;
pub(super) mod memory_index;
pub(super) mod pack_check;
pub(super) mod quarantine;

pub use inbox::Inbox;
pub use inline_pack::InlinePack;
pub use limits::{PackLimits, ReceiveOptions};
pub use quarantine::Quarantine;
