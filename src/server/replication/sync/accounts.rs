//! Keeps a copy of the accounts in a file, from which `recover` takes them if the log is lost.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use ecconfigd_accounts::{self as accounts, AccountsFile, StoredAccounts};
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::io_error;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;
use crate::state_machine::StateStore;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct AccountsCopy {
    file: AccountsFile,
    initial_passwords: PathBuf,
    /// What the file contains unless somebody else has written it.
    expected: Mutex<StoredAccounts>,
    /// Notified when the file has been written by anybody.
    pub(crate) touched: Notify,
}

impl AccountsCopy {
    /// Notes what the file should contain now, so that a later update can recognize an edit. Blocks.
    pub(crate) fn new(layout: &Layout, state: &StateStore) -> Self {
        let file = AccountsFile::of(layout);
        let state = state.current();
        let expected = match state.applied {
            Some(_) => state.accounts.clone().into(),
            // A newly admitted server still has its own accounts.
            None => file.read().unwrap_or_default(),
        };
        Self {
            file,
            initial_passwords: layout.initial_passwords(),
            expected: Mutex::new(expected),
            touched: Notify::new(),
        }
    }

    /// Rewrites the file if it differs from the state, and warns if somebody else had changed it. Blocks.
    fn update(&self, state: &StateStore) -> Result<(), accounts::Error> {
        // Read the state under the lock, so that older accounts never overwrite newer ones.
        let mut expected = self.expected.lock();
        let current: StoredAccounts = state.current().accounts.clone().into();
        // A member that has not received the state yet must not erase its copy.
        if current.is_empty() {
            return Ok(());
        }
        let on_disk = self.file.read().unwrap_or_default();
        if on_disk != current {
            // First, because only the outdated file shows which passwords have changed.
            if let Err(error) =
                forget_changed_passwords(&self.initial_passwords, &on_disk, &current)
            {
                tracing::warn!(
                    "cannot update {}; delete it: {error}",
                    self.initial_passwords.display()
                );
            }
            self.file.write(&current)?;
            if on_disk != *expected {
                tracing::warn!(
                    "rewrote {}, which was damaged, edited or replaced by an old copy; to change \
                     an account, run `ecconfigd users` or `ecconfigd passwd NAME`",
                    self.file.path().display(),
                );
            }
        }
        *expected = current;
        Ok(())
    }
}

/// Removes the initial passwords that have changed between two versions of the accounts, and the file with the last one.
fn forget_changed_passwords(
    path: &Path,
    before: &StoredAccounts,
    after: &StoredAccounts,
) -> io::Result<()> {
    let Some(text) = files::if_present(fs::read_to_string(path))? else { return Ok(()) };
    let is_current = |line: &&str| {
        let name = line.split(' ').next().unwrap_or_default();
        let hash =
            |accounts: &StoredAccounts| Some(accounts.get(name)?.password.as_ref()?.hash.clone());
        !before.contains_key(name) || hash(before) == hash(after)
    };
    let kept = String::from_iter(text.split_inclusive('\n').filter(is_current));
    if kept.is_empty() {
        fs::remove_file(path)
    } else if kept != text {
        files::replace_private(path, &kept)
    } else {
        Ok(())
    }
}

/// Rewrites the file if it differs from the state.
pub(crate) async fn update_copy(local: &Arc<Member>) -> io::Result<()> {
    let local = local.clone();
    let update = move || local.accounts_copy.update(&local.machine.state);
    task::spawn_blocking(update).await?.map_err(io_error)
}

/// Updates the file whenever the accounts change or somebody writes to it.
pub(crate) async fn copy_loop(local: Arc<Member>) {
    let mut changed = local.machine.state.watch_accounts();
    loop {
        let mut is_logged = false;
        while let Err(error) = update_copy(&local).await {
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!("cannot update the copy of the accounts, will retry: {error}");
            }
            sleep(RETRY_INTERVAL).await;
        }
        tokio::select! {
            () = local.accounts_copy.touched.notified() => {}
            _ = changed.changed() => {}
        }
    }
}
