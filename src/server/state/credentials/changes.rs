//! What ends when an account changes, a subcluster's name is released, or time passes.

use ecconfigd_accounts::{AccountChange, AccountEdit, Rights, StoredAccount};

use super::api_tokens;
use crate::{Rejection, State};

/// Applies a change to an account at this Unix time.
pub(crate) fn change_account(
    state: &mut State,
    change: &AccountChange,
    now: i64,
) -> Result<(), Rejection> {
    let name = &change.name;
    let current = state.accounts.get(name).cloned();
    if !change.applies_to(current.as_ref()) {
        return Err(Rejection::StaleAccount(name.clone()));
    }
    match change.edit.apply_to(current.as_ref()) {
        Some(account) => state.accounts.insert(name.clone(), account),
        None => state.accounts.remove(name),
    }
    if current.as_ref().is_some_and(can_manage_accounts)
        && !state.accounts.iter().any(|(_, account)| can_manage_accounts(account))
    {
        return Err(Rejection::LastAdministrator(name.clone()));
    }
    if change.edit == (AccountEdit::Delete { revokes_nodes: true }) {
        state.node_keys.revoke(now, |key| key.creator.accounts.contains(name));
    }
    state.remove_orphans();
    Ok(())
}

fn can_manage_accounts(account: &StoredAccount) -> bool {
    account.rights == Rights::ALL && account.password.is_some()
}

/// Ends everything that was granted for a deleted subcluster, once it can no longer be undeleted. This happens in the
/// entry that reuses the name, so no grant ever refers to two subclusters.
pub(crate) fn release_subcluster_name(state: &mut State, name: &str, now: i64) {
    state.node_keys.revoke(now, |key| key.own_subcluster() == name);
    state.join_tokens.0.retain(|token| token.subcluster != name);
    state.accounts.update_all(|account| account.rights.subclusters.remove(name));
    state.api_tokens.0.update_all(|token| token.rights.subclusters.remove(name));
    state.api_tokens.0.retain(|token| !token.rights.subclusters.is_empty());
    state.secret_keys.retire(name);
    state.changes.remove_subcluster(name);
    state.remove_orphans();
}

/// Deletes the rows that are no longer needed at this Unix time.
pub(crate) fn remove_expired(state: &mut State, now: i64) {
    state.node_keys.remove_expired(now);
    state.join_tokens.remove_expired(now);
    api_tokens::remove_expired(state, now);
    state.remove_orphans();
}
