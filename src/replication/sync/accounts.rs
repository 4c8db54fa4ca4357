//! Synchronizes the local accounts file with the replicated state. Local changes (`ecconfigd passwd`) are queued in a
//! separate file, and only that queue is replicated. Any other change to the accounts file is overwritten.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_accounts::{self as accounts, AccountChange, ClusterAccounts, StoredAccounts};
use ecconfigd_state::{Command, Rejection};
use tokio::task;
use tokio::time::sleep;

use crate::Error;
use crate::member::Member;
use crate::proposal::submit::submit;
use crate::state_machine::AppliedState;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The cluster's accounts with the pending local changes applied; `None` until the accounts are received. Blocks.
pub(crate) fn cluster_accounts(local: &Member) -> Option<ClusterAccounts> {
    let state = local.machine.state.current();
    let pending = local.machine.accounts.pending_changes().unwrap_or_default();
    (!state.accounts.is_empty()).then(|| ClusterAccounts {
        accounts: with_local_changes(&state, &pending),
        htdigest_names: local.machine.state.htdigest_names(),
    })
}

/// Keeps the accounts file up to date, and replicates pending local changes.
pub(crate) async fn sync_loop(local: Arc<Member>) {
    let mut changed_in_cluster = local.machine.state.watch_accounts();
    let mut changed_locally = local.accounts_changed.subscribe();
    let mut has_failed = false;
    // A newly admitted server still has its own accounts file.
    let mut copied = match local.machine.state.current().applied {
        None => local.machine.accounts.read().ok(),
        Some(_) => None,
    };
    loop {
        match sync_once(&local, &mut copied).await {
            Ok(()) => has_failed = false,
            Err(error) if !std::mem::replace(&mut has_failed, true) => {
                tracing::warn!("cannot synchronize accounts with the cluster; retrying: {error}",)
            }
            Err(_) => {}
        }
        match has_failed {
            true => sleep(RETRY_INTERVAL).await,
            false => tokio::select! {
                _ = changed_locally.changed() => {}
                _ = changed_in_cluster.changed() => {}
            },
        }
    }
}

async fn sync_once(local: &Member, copied: &mut Option<StoredAccounts>) -> Result<(), Error> {
    let state = local.machine.state.current();
    if state.accounts.is_empty() {
        return Ok(());
    }
    let (file, before) = (local.machine.accounts.clone(), copied.take());
    let store = local.machine.state.clone();
    let written = task::spawn_blocking(move || {
        if let Err(error) = store.store_htdigest_names(Default::default()) {
            tracing::warn!(
                "cannot record the account names from the original's password file: {error}"
            );
        }
        write_copy(&file, &state, before)
    });
    let (merged, pending) = written.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
    *copied = Some(merged);
    if pending.is_empty() {
        return Ok(());
    }
    for change in pending.iter().filter(|change| !change.is_empty()).cloned() {
        submit_change(local, change).await?;
    }
    let (file, state) = (local.machine.accounts.clone(), local.machine.state.current());
    let accounts: StoredAccounts = state.accounts.clone().into();
    let (unapplied, settled): (Vec<_>, Vec<_>) = pending.into_iter().partition(|pending| {
        !pending.is_empty()
            && pending.applies_to(&accounts)
            && !pending.removes_last_administrator(&accounts)
    });
    let remove = move || {
        settled.iter().for_each(|pending| warn_if_overridden(pending, &state));
        file.lock()?.remove_changes(&settled)
    };
    let removed = task::spawn_blocking(remove).await.map_err(io::Error::other)?;
    removed.map_err(io::Error::other)?;
    // A change that has left the queue may have been rejected, so the file must be checked again.
    local.accounts_changed.send_replace(());
    match unapplied.is_empty() {
        true => Ok(()),
        false => Err(Error::Unreplicated(
            "an account change has not been applied on this server yet".into(),
        )),
    }
}

/// Submits an account change. A conflict with a change on another member is not an error: the earlier change wins.
pub(super) async fn submit_change(local: &Member, change: AccountChange) -> Result<(), Error> {
    match submit(local, Command::ChangeAccount(change)).await {
        Err(Error::RejectedCommand(Rejection::StaleAccount(_))) => Ok(()),
        result => result,
    }
}

/// The cluster's accounts with the pending local changes applied.
pub(crate) fn with_local_changes(
    state: &AppliedState,
    pending: &[AccountChange],
) -> StoredAccounts {
    let before: StoredAccounts = state.accounts.clone().into();
    let mut accounts = before.clone();
    let applicable = pending.iter().filter(|pending| pending.applies_to(&before));
    applicable.for_each(|pending| pending.apply(&mut accounts));
    accounts
}

/// Rewrites the file if necessary. `before` is its content at the last check. Returns its new content and the pending
/// changes. Blocks.
fn write_copy(
    file: &accounts::AccountsFile,
    state: &AppliedState,
    before: Option<StoredAccounts>,
) -> Result<(StoredAccounts, Vec<AccountChange>), accounts::Error> {
    let locked = file.lock()?;
    let pending = file.pending_changes()?;
    let merged = with_local_changes(state, &pending);
    let on_disk = file.read();
    if on_disk.as_ref().ok() != Some(&merged) {
        // The difference is expected if the log advanced while the file was unchanged or changed only by `passwd`.
        let is_expected = |on_disk: &StoredAccounts| {
            let Some(mut expected) = before else { return false };
            let is_unchanged = *on_disk == expected;
            pending.iter().for_each(|pending| pending.apply(&mut expected));
            is_unchanged || *on_disk == expected
        };
        let path = file.path().display();
        match &on_disk {
            Ok(on_disk) if is_expected(on_disk) => {}
            Ok(_) => tracing::warn!(
                "{path} was damaged, edited or replaced by an old copy; rewriting it with the cluster's \
                 accounts; to change an account, run `ecconfigd passwd NAME`",
            ),
            Err(error) => tracing::warn!(
                "cannot read the accounts file; rewriting it with the cluster's accounts: {error}",
            ),
        }
        locked.write(&merged)?;
    }
    Ok((merged, pending))
}

fn warn_if_overridden(pending: &AccountChange, state: &AppliedState) {
    let name = &pending.name;
    if !pending.is_empty() && state.accounts.get(name) == pending.from.as_ref() {
        tracing::warn!(
            account = name,
            "discarded the local change to account {name} because it has become the only administrator",
        );
    } else if state.accounts.get(name) != pending.account.as_ref() {
        tracing::warn!(
            account = name,
            "discarded the local change to account {name} because another member changed it first; if it \
             is still needed, repeat the `ecconfigd passwd {name}` or `ecconfigd users` command",
        );
    }
}
