//! Receives packs from clients and other members.
//!
//! A pack is checked while libgit2 indexes it (`pack_check`, `delta_check`), and then stays in a [`Quarantine`] until
//! its change is applied. The pack of a log entry is stored in the [`Inbox`], or embedded in the entry if it is small
//! ([`InlinePack`]).

mod delta_check;
mod inbox;
mod inline_pack;
mod limits;
pub mod new_objects;
pub(super) mod pack_check;
pub(super) mod quarantine;

pub use inbox::Inbox;
pub use inline_pack::InlinePack;
pub use limits::{PackLimits, ReceiveOptions};
pub use quarantine::Quarantine;
