//! Packs and their indexes as bytes (gitformat-pack(5)), on the server and on a node. libgit2 unpacks and compresses
//! every object that it moves into another pack; here entries are copied as they are.

mod entry;
mod index;
mod merge;
mod writer;

pub use entry::{EntryHeader, MAX_HEADER, OFS_DELTA, REF_DELTA};
pub use index::PackIndex;
pub use merge::merge;
pub use writer::{HASH, IndexedPack, PackWriter, verified, whole_entry};
