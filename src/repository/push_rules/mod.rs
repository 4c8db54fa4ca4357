//! What may be pushed. [`judge`] applies the rules to each reference of a push, after the pack
//! has been received in quarantine and before anything of it becomes part of the repository.
//!
//! | file | rule |
//! |---|---|
//! | `judge` | which references an account may write or delete, and which names they may have |
//! | `fast_forward` | `boot` and `running` only move forward |
//! | `commit_rules` | no rule: gathers the files and signatures by which [`ecconfigd_policy`] authorizes a change |
//! | `content` | what new commits bring; a new check of the content of pushed files belongs there |
//! | `attributes` | git must not convert files: `.gitattributes` |
//! | `headers` | the headers of commits and tags |
//! | `tree_rules` | modes and order of directory entries, and how large a tree may be |
//! | `file_names` | names of files and directories |
//! | `imported` | which of these rules hold for a history from Subversion |
//! | `others_revisions` | no rule: which revisions name another author than the account that pushes |
//!
//! Whether the mail server understands the new files, `checks` tells.
//! What no node can check out for another reason, `momentum::checkout_obstacle` tells both sides.

mod attributes;
mod changed_paths;
mod commit_rules;
mod content;
mod fast_forward;
mod file_names;
mod headers;
mod imported;
mod judge;
mod others_revisions;
mod tree_rules;

pub(super) use changed_paths::{changed_between, changed_paths};
pub(super) use imported::check_imported;
pub use imported::{is_ordinary_ref, refuse_entry};
pub use judge::{Judgement, Pusher, Verdict, judge};
pub use others_revisions::OthersRevisions;
pub(super) use tree_rules::MAX_DEPTH;
