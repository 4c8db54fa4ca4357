//! Detects corrupt repositories and repairs them, with objects from the log or from another member.
//!
//! Backups read the files of a repository through [`RepositoryFiles`].

mod check;
pub(super) mod corruption;
mod offline;
pub(super) mod pack_indexes;
mod repository_files;
mod restore;
mod set_aside;
pub(super) mod startup_cleanup;
mod suspected_corruption;

pub use check::check;
pub use offline::{
    RepairedRefs, bring_online, find_corrupt_objects, find_missing_history, forget_if_absent,
    import_logged_packs, import_pack_offline, is_intact, isolate_corrupt_files, take_offline,
};
pub use repository_files::{FileKind, RepositoryFiles, RepositoryState, file_kind, pack_ids};
pub use restore::{Ref, has_objects_for, haves_and_missing, import_pack, replace, restore};
pub use set_aside::set_aside_unknown_commits;
pub use suspected_corruption::SuspectedCorruption;
