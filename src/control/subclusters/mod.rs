//! What administrators do with whole subclusters.

mod lifecycle;
mod overrides;

use std::sync::Arc;

use ecconfigd_repository::{Applied, Operation, Quarantine, SubclusterChange, SubclusterName};

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;

pub use self::lifecycle::{copy, create, delete, undelete};
pub use self::overrides::{enter_conflict, override_leader, resolve_conflict};

/// An administrator who changes subclusters.
#[derive(Clone)]
pub struct Administrator {
    /// The server that the request came to.
    pub app: Arc<App>,
    /// Always has the role of an administrator.
    pub caller: Caller,
}

impl Administrator {
    /// The caller, if it is an administrator.
    ///
    /// # Errors
    /// [`Error::Forbidden`] for everybody else.
    pub fn new(app: &Arc<App>, caller: &Caller) -> Result<Self, Error> {
        caller.require_administrator("only administrators may change subclusters")?;
        Ok(Self { app: app.clone(), caller: caller.clone() })
    }

    /// Does blocking work of this administrator in a place for pushes.
    ///
    /// # Errors
    /// Those of the work, and [`Error::Busy`] if there is no place in time.
    pub async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce(&Self) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (app, caller) = (self.app.clone(), self.caller.clone());
        app.pools.pushes.run_for(&caller, move || work(&self)).await?
    }

    /// Proposes a change, and returns when it is applied. Blocks.
    ///
    /// # Errors
    /// If the change is refused or could not be committed.
    pub(crate) fn propose(
        &self,
        name: &SubclusterName,
        change: Operation,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let author = self.caller.author();
        let entry = SubclusterChange { subcluster: name.to_string(), change, author };
        Ok(self.app.log.propose(&entry, quarantine)?)
    }
}

/// Takes `text` for the name of a new subcluster.
///
/// # Errors
/// [`Error::BadRequest`] if no subcluster can have this name.
pub(crate) fn new_name(text: &str) -> Result<SubclusterName, Error> {
    SubclusterName::new(text).ok_or_else(|| {
        Error::BadRequest(format!(
            "\"{}\" cannot be a subcluster's name: that is a lower-case letter, then up to 63 lower-case letters, digits, - and _",
            text.escape_default(),
        ))
    })
}
