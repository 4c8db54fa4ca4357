//! The accounts: this member's file of them is a copy of what the log has led to. What somebody changes
//! on this server (`ecconfigd passwd`) is noted beside the file, and the others are told of that alone:
//! whatever happens to the file itself, it is written again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_accounts::{self as accounts, AccountChange, ClusterAccounts, StoredAccounts};
use ecconfigd_repository::Error;
use ecconfigd_state::{Command, Rejection};
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;
use crate::proposal::submit::submit;
use crate::state_machine::AppliedState;

/// How soon what could not be done is tried again.
const PAUSE: Duration = Duration::from_secs(1);

/// The accounts that the cluster has, and what has been changed here since. None while nothing is
/// known of the cluster. Blocks.
pub(crate) fn of_cluster(local: &Member) -> Option<ClusterAccounts> {
    let state = local.machine.state.now();
    let noted = local.machine.accounts.pending_changes().unwrap_or_default();
    (!state.accounts.is_empty()).then(|| ClusterAccounts {
        accounts: with_local_changes(&state, &noted),
        htdigest_names: local.machine.state.old_names(),
    })
}

/// Keeps the file what it should be and tells the others of what is noted, for as long as this
/// server runs.
pub(crate) async fn sync_loop(local: Arc<Member>) {
    let mut moved = local.machine.state.watch_accounts();
    let mut changed_here = local.accounts_changed.subscribe();
    let mut told = false;
    // One that has just been admitted has a file of its own.
    let mut copied = match local.machine.state.now().applied {
        None => local.machine.accounts.read().ok(),
        Some(_) => None,
    };
    loop {
        match sync_once(&local, &mut copied).await {
            Ok(()) => told = false,
            Err(error) if !std::mem::replace(&mut told, true) => tracing::warn!(
                "the accounts of this server and those of the cluster are not the same, until this can be fixed: {error}",
            ),
            Err(_) => {}
        }
        match told {
            true => sleep(PAUSE).await,
            false => tokio::select! {
                _ = changed_here.changed() => {}
                _ = moved.changed() => {}
            },
        }
    }
}

async fn sync_once(local: &Member, copied: &mut Option<StoredAccounts>) -> Result<(), Error> {
    let state = local.machine.state.now();
    if state.accounts.is_empty() {
        return Ok(());
    }
    let (file, before) = (local.machine.accounts.clone(), copied.take());
    let store = local.machine.state.clone();
    let written = task::spawn_blocking(move || {
        if let Err(error) = store.store_old_names(Default::default()) {
            tracing::warn!("what is known of the original's accounts cannot be kept: {error}");
        }
        write_copy(&file, &state, before)
    });
    let (now, noted) = written.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
    *copied = Some(now);
    if noted.is_empty() {
        return Ok(());
    }
    for change in noted.iter().filter(|change| !change.is_empty()).cloned() {
        submit_change(local, change).await?;
    }
    let (file, state) = (local.machine.accounts.clone(), local.machine.state.now());
    let accounts: StoredAccounts = state.accounts.clone().into();
    let (later, told): (Vec<_>, Vec<_>) =
        noted.into_iter().partition(|noted| !noted.is_empty() && noted.applies_to(&accounts));
    let forget = move || {
        told.iter().for_each(|noted| warn_of_other(noted, &state));
        file.lock()?.remove_changes(&told)
    };
    let forgotten = task::spawn_blocking(forget).await.map_err(io::Error::other)?;
    forgotten.map_err(io::Error::other)?;
    // What is noted no longer may have been refused.
    local.accounts_changed.send_replace(());
    match later.is_empty() {
        true => Ok(()),
        false => Err(Error::Unreplicated("a change of them has not been made here yet".into())),
    }
}

/// Submits a change of an account. It is no error that the account has been changed elsewhere first: that one counts.
pub(super) async fn submit_change(local: &Member, change: AccountChange) -> Result<(), Error> {
    match submit(local, Command::ChangeAccount(change)).await {
        Err(Error::RejectedCommand(Rejection::StaleAccount(_))) => Ok(()),
        result => result,
    }
}

/// The accounts of the cluster with what has been changed here since.
pub(crate) fn with_local_changes(state: &AppliedState, noted: &[AccountChange]) -> StoredAccounts {
    let before: StoredAccounts = state.accounts.clone().into();
    let mut accounts = before.clone();
    let applicable = noted.iter().filter(|noted| noted.applies_to(&before));
    applicable.for_each(|noted| noted.apply(&mut accounts));
    accounts
}

/// Makes the file what it should be. `before` is what it was when it was looked at last. Returns what
/// it holds, and what the others are to be told of. Blocks.
fn write_copy(
    file: &accounts::AccountsFile,
    state: &AppliedState,
    before: Option<StoredAccounts>,
) -> Result<(StoredAccounts, Vec<AccountChange>), accounts::Error> {
    let locked = file.lock()?;
    let noted = file.pending_changes()?;
    let now = with_local_changes(state, &noted);
    let here = file.read();
    if here.as_ref().ok() != Some(&now) {
        // Changed by nobody but the log, or by `passwd` while the log has moved on.
        let as_left = |here: &StoredAccounts| {
            let Some(mut left) = before else { return false };
            let is_left = *here == left;
            noted.iter().for_each(|noted| noted.apply(&mut left));
            is_left || *here == left
        };
        let path = file.path().display();
        match &here {
            Ok(here) if as_left(here) => {}
            Ok(_) => tracing::warn!(
                "{path} was not what the cluster has: it was damaged, edited, or an old copy, and has been written again with the accounts of the cluster; to change one, use ecconfigd passwd",
            ),
            Err(error) => tracing::warn!(
                "the file of accounts was damaged and has been written again with the accounts of the cluster: {error}",
            ),
        }
        locked.write(&now)?;
    }
    Ok((now, noted))
}

fn warn_of_other(noted: &AccountChange, state: &AppliedState) {
    let name = &noted.name;
    if state.accounts.get(name) != noted.account.as_ref() {
        tracing::warn!(
            account = name,
            "the account {name}, changed on this server, has been changed on another one too, and stays as it was set there: set its password again if that is not the one you want (ecconfigd passwd {name})",
        );
    }
}
