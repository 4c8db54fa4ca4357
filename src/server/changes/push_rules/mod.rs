//! The push rules. [`validate_push`] applies them to each ref while the pack is in quarantine, before any object enters
//! the repository.
//!
//! | file | rule |
//! |---|---|
//! | `validate` | which refs an account may update or delete, and which names are allowed |
//! | `fast_forward` | `boot` and `running` accept only fast-forwards |
//! | `commit_rules` | no rule: collects the paths and revisions that [`ecconfigd_policy`] authorizes |
//! | `content` | fsck and connectivity of new commits; add new content checks here |
//! | `clear_text` | no commit adds a private key or a password in clear text |
//! | `attributes` | git must not convert files: `.gitattributes` |
//! | `headers` | commit and tag headers |
//! | `tree_rules` | modes and order of tree entries |
//! | `tree_size` | the number, depth and length of the paths in a commit |
//! | `imported` | the rules that apply to a history imported from Subversion |
//! | `running_size` | no rule: measures what a change adds to `running` |
//! | `other_authors` | no rule: finds revisions whose author is not the pushing account |
//!
//! `checks` validates the mail server's configuration, and `secrets` checks the encrypted files.
//! The rules for names and paths are in `common/momentum/checkout.rs`, because `eccfg` applies them too.

mod attributes;
mod clear_text;
mod commit_rules;
mod content;
mod fast_forward;
mod headers;
mod imported;
mod other_authors;
mod running_size;
mod tree_rules;
mod tree_size;
mod validate;

pub use commit_rules::authorize_creation;
pub(super) use imported::check_imported;
pub use imported::{entry_rejection_reason, is_ordinary_ref};
pub use other_authors::OtherAuthorRevisions;
pub use running_size::measure_running;
pub use tree_size::MAX_TREE_SIZE_CACHE_BYTES;
pub(super) use tree_size::TreeSizeCache;
pub use validate::{PushPart, PushValidation, Pusher, Verdict, targets_live_config, validate_push};
