//! Detects corrupt repositories and repairs them, either locally or with the objects and refs of another member.
//!
//! Backups read the files of a repository through [`RepositoryFiles`].

mod check;
pub(super) mod corruption;
pub(super) mod newest_intact;
mod offline;
pub(super) mod pack_indexes;
mod repository_files;
mod restore;
pub(super) mod startup_cleanup;
mod suspected_corruption;

pub use check::check;
pub use offline::{
    RepairedRefs, bring_online, find_missing_history, import_pack_offline, is_intact,
    is_unfinished, isolate_corrupt_files, take_offline,
};
pub use repository_files::{FileKind, RepositoryFiles, RepositoryState, file_kind, pack_ids};
pub use restore::{Ref, has_objects_for, haves_and_missing, import_pack, replace, restore};
pub use suspected_corruption::SuspectedCorruption;
