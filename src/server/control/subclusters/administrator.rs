//! Proof that a caller has the administrator role.

use std::sync::Arc;

use ecconfigd_policy::PolicyRejection;
use ecconfigd_repository::{Applied, Quarantine, SubclusterName};
use ecconfigd_state::{Operation, SubclusterChange};

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;

/// A caller that is known to be an administrator.
#[derive(Clone)]
pub struct Administrator {
    pub(crate) app: Arc<App>,
    pub(crate) caller: Caller,
    /// Keeps other modules from building one without [`Self::check`].
    _checked: (),
}

impl Administrator {
    /// Checks the caller's role. This does not replace authorizing the request's action, which also applies the rules.
    pub fn check(app: &Arc<App>, caller: &Caller) -> Result<Self, Error> {
        if !caller.is_administrator() {
            let rejection = PolicyRejection::NotAnAdministrator {
                action: "change the configuration",
                account: caller.account().name.clone(),
                role: caller.role(),
            };
            return Err(rejection.into());
        }
        Ok(Self { app: app.clone(), caller: caller.clone(), _checked: () })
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
