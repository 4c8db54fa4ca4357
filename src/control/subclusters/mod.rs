//! Administrative operations on subclusters, the list of the changes that wait in them, and their search.

pub mod change_list;
mod lifecycle;
mod overrides;
mod promotion;
pub mod search;

use std::sync::Arc;

use ecconfigd_repository::{Applied, Quarantine, SubclusterName};
use ecconfigd_state::{Operation, SubclusterChange};

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;

pub(crate) use self::lifecycle::overlaid_files;
pub use self::lifecycle::{InitialContent, copy, create, delete, undelete};
pub use self::overrides::{enter_conflict, override_leader, resolve_conflict};
pub use self::promotion::{PickPurpose, cherry_pick};

/// A caller that is known to be an administrator.
#[derive(Clone)]
pub struct Administrator {
    /// The server that received the request.
    pub app: Arc<App>,
    /// The caller, which always has the administrator role.
    pub caller: Caller,
}

impl Administrator {
    /// The caller's request must have been authorized for an action that only administrators may perform.
    pub fn new(app: &Arc<App>, caller: &Caller) -> Self {
        debug_assert!(caller.is_administrator());
        Self { app: app.clone(), caller: caller.clone() }
    }

    /// Runs blocking work on the push pool.
    ///
    /// # Errors
    /// The error from `work`, or [`Error::Busy`] if no worker becomes free in time.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let app = self.app.clone();
        let caller = self.caller.clone();
        app.pools.pushes.run_for(&caller, move || work(&self)).await?
    }

    /// Proposes a change and waits until it is applied. Blocks.
    ///
    /// # Errors
    /// If the change is rejected or cannot be committed.
    pub(crate) fn propose(
        &self,
        name: &SubclusterName,
        change: Operation,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let author = self.caller.submitter();
        let entry = SubclusterChange { subcluster: name.to_string(), change, author };
        Ok(self.app.log.propose(self.caller.submission(), &entry, quarantine)?)
    }
}

/// Parses the name of a new subcluster.
///
/// # Errors
/// [`Error::BadRequest`] if the name is invalid.
pub(crate) fn new_name(text: &str) -> Result<SubclusterName, Error> {
    SubclusterName::new(text).ok_or_else(|| {
        Error::BadRequest(format!(
            "invalid subcluster name \"{}\": use up to 64 lower-case letters, digits, - and _, starting \
             with a letter",
            text.escape_default(),
        ))
    })
}
