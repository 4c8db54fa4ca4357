//! Administrative operations on subclusters, the list of the changes that wait in them, and their search.

pub mod accepted;
mod administrator;
pub mod change_list;
mod lifecycle;
mod overrides;
mod promotion;
pub mod search;

use ecconfigd_repository::SubclusterName;

use crate::error::Error;

pub use self::administrator::Administrator;
pub(crate) use self::lifecycle::overlaid_files;
pub use self::lifecycle::{InitialContent, copy, create, delete, undelete};
pub use self::overrides::{enter_conflict, override_leader, resolve_conflict};
pub(crate) use self::promotion::{PickPurpose, cherry_pick, require_not_stopped};

/// Parses the name of a new subcluster.
///
/// # Errors
/// [`Error::BadRequest`] if the name is invalid.
pub(crate) fn new_name(text: &str) -> Result<SubclusterName, Error> {
    SubclusterName::new(text).ok_or_else(|| {
        Error::BadRequest(
            format!(
                "invalid subcluster name \"{}\": use up to 64 lower-case letters, digits, - and \
                 _, starting with a letter",
                text.escape_default(),
            )
            .into(),
        )
    })
}
