//! The pack and index formats (gitformat-pack(5)), used by both the server and the nodes. This code copies entries
//! unchanged, whereas libgit2 inflates and recompresses every object that it moves to another pack.

mod entry;
mod index;
mod merge;
mod writer;

pub use entry::{EntryHeader, MAX_HEADER, OFS_DELTA, REF_DELTA};
pub use index::PackIndex;
pub use merge::merge;
pub use writer::{HASH, HEADER, IndexedPack, pack_header, undeltified_entry, verified};
