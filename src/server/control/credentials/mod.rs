//! Creating, listing and ending accounts and tokens.
//!
//! Each operation is a blocking function of a [`CredentialPlanner`], and returns a [`CredentialPlan`] if it changes
//! anything. The server runs them with [`query`] and [`execute`]. `ecconfigd users` and `ecconfigd token` run the same
//! functions in their own process, so that they also work while the server is stopped.

pub mod accounts;
pub mod api_tokens;
mod impact;
pub mod join_tokens;

use std::path::Path;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_accounts::{Role, SubclusterScope};
use ecconfigd_base::time::DAY;
use ecconfigd_policy::access::{self, Action, Actor};
use ecconfigd_replication::CredentialLog;
use ecconfigd_repository as repository;
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{Command, Credential, State};
use sha2::{Digest, Sha256};

use crate::{App, Caller, Error};

/// Maximum number of subclusters that an account or a token can be limited to.
const MAX_SUBCLUSTERS: usize = 32;
/// The length of a token. It gives enough entropy for a fast hash to be safe.
const SECRET_BYTES: usize = 20;

/// Who makes a request, and everything that deciding about it depends on.
pub struct CredentialPlanner<'a> {
    /// The replicated state.
    pub state: &'a State,
    /// The cluster's time in Unix seconds.
    pub now: i64,
    /// The settings in the newest revision of `global`.
    pub settings: &'a ActiveSettings,
    /// The directory of the repositories.
    pub repositories: &'a Path,
    /// The sender as the policy sees it.
    pub actor: Actor<'a>,
    /// What the sender has authenticated with. It becomes the parent of a new token.
    pub credential: Credential,
    /// The sender's name in the audit log.
    pub label: String,
}

/// An authorized change, which its sender must submit. `T` is the response.
pub struct CredentialPlan<T> {
    /// `None` if there is nothing to change.
    pub command: Option<Command>,
    respond: Box<dyn FnOnce(Committed<'_>) -> T + Send>,
}

/// What is known about a change once it is committed.
pub struct Committed<'a> {
    /// A state that includes the change.
    pub state: &'a State,
    /// The members that did not confirm a [revocation](Command::is_revocation).
    pub missed: Vec<String>,
}

impl<T> CredentialPlan<T> {
    fn new(
        command: Option<Command>,
        respond: impl FnOnce(Committed<'_>) -> T + Send + 'static,
    ) -> Self {
        Self { command, respond: Box::new(respond) }
    }

    /// The response for the sender.
    pub fn finish(self, committed: Committed<'_>) -> T {
        (self.respond)(committed)
    }
}

impl CredentialPlanner<'_> {
    fn authorize(&self, action: Action<'_>) -> Result<(), Error> {
        Ok(access::authorize(self.actor, action, self.settings)?)
    }

    /// The sender's account; `None` for root.
    fn account(&self) -> Option<&str> {
        self.state.account_of(&self.credential)
    }

    fn require_subcluster(&self, name: &str) -> Result<(), Error> {
        self.authorize(Action::SeeSubcluster(name))?;
        if !self.state.has_subcluster(name) {
            return Err(repository::Error::NoSubcluster(name.to_owned()).into());
        }
        Ok(())
    }

    /// The scope for a list of subclusters, which must exist: a later one of the same name would inherit the grant.
    fn scope(&self, names: Vec<String>) -> Result<SubclusterScope, Error> {
        if names.len() > MAX_SUBCLUSTERS {
            let text = format!(
                "an account or a token can be limited to at most {MAX_SUBCLUSTERS} subclusters"
            );
            return Err(Error::BadRequest(text.into()));
        }
        names.iter().try_for_each(|name| self.require_subcluster(name))?;
        Ok(SubclusterScope::from_list(names))
    }
}

/// Runs a function that only reads. Without a quorum, its result may be out of date.
///
/// # Errors
/// Those of `work`, or if the caller's credential has ended.
pub async fn query<T: Send + 'static>(
    app: &Arc<App>,
    caller: &Caller,
    work: impl FnOnce(&CredentialPlanner<'_>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    // Another member may have created a token a moment ago.
    let _ = app.log.catch_up().await;
    with_planner(app, caller, work).await
}

/// Plans a change and commits it. It is in effect on this server when this returns, and a revocation also on all
/// members that the response does not name.
///
/// # Errors
/// Those of `plan`, or if the change is rejected or cannot be committed.
pub async fn execute<T: Send + 'static>(
    app: &Arc<App>,
    caller: &Caller,
    plan: impl FnOnce(&CredentialPlanner<'_>) -> Result<CredentialPlan<T>, Error> + Send + 'static,
) -> Result<T, Error> {
    let mut plan = with_planner(app, caller, plan).await?;
    let mut missed = Vec::new();
    match plan.command.take() {
        None => {}
        Some(command) if command.is_revocation() => {
            let log = CredentialLog::of(&app.log);
            log.submit(caller.submission(), command).await?;
            missed = log.propagate().await;
        }
        Some(command) => caller.submit(app, command).await?,
    }
    Ok(plan.finish(Committed { state: &app.log.state(), missed }))
}

async fn with_planner<T: Send + 'static>(
    app: &Arc<App>,
    caller: &Caller,
    work: impl FnOnce(&CredentialPlanner<'_>) -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let settings = caller.settings(app).await?;
    let worker = app.clone();
    let sender = caller.clone();
    let run = move || {
        let state = worker.log.state();
        sender.check_revocation(&worker)?;
        work(&CredentialPlanner {
            state: &state,
            now: worker.now(),
            settings: &settings,
            repositories: &worker.repositories_dir,
            actor: sender.actor(),
            credential: sender.credential(),
            label: sender.label(),
        })
    };
    app.pools.reads.run_for(caller, run).await?
}

/// Generates the secret of a token, in hexadecimal.
fn generate_secret() -> Result<String, Error> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|error| repository::Error::Io(std::io::Error::other(error)))?;
    Ok(HEXLOWER.encode(&bytes))
}

/// The hexadecimal SHA-256 of a token, as stored in the log.
pub(crate) fn hash_secret(token: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(token))
}

/// Checks a requested lifetime in seconds.
fn lifetime(seconds: u64, max_days: u64) -> Result<i64, Error> {
    if !(1..=max_days * DAY).contains(&seconds) {
        let text =
            format!("the lifetime of this token must be between 1 second and {max_days} days");
        return Err(Error::BadRequest(text.into()));
    }
    Ok(seconds.cast_signed())
}

fn parse_role(text: &str) -> Result<Role, Error> {
    // The error quotes the text, where a line break could add a line.
    text.escape_default()
        .to_string()
        .parse()
        .map_err(|reason: String| Error::BadRequest(reason.into()))
}
