//! The accounts that a running server uses, which several threads may reload.

use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

use super::{Accounts, Error};

/// Readers never wait for a reload, and older accounts never replace newer ones.
pub struct CurrentAccounts {
    accounts: ArcSwap<Accounts>,
    reloading: Mutex<()>,
}

impl CurrentAccounts {
    /// Starts with the accounts that were read at start-up.
    pub fn new(accounts: Accounts) -> Self {
        Self { accounts: ArcSwap::from_pointee(accounts), reloading: Mutex::default() }
    }

    /// A snapshot that later reloads do not change.
    pub fn load(&self) -> Arc<Accounts> {
        self.accounts.load_full()
    }

    /// Replaces the accounts with the result of `read`, which gets the previous ones. Blocks while another
    /// reload runs: a slow one could otherwise bring back an account that has been deleted since it read.
    ///
    /// # Errors
    /// The error of `read`. The previous accounts stay in use.
    pub fn reload(
        &self,
        read: impl FnOnce(&Accounts) -> Result<Accounts, Error>,
    ) -> Result<(), Error> {
        let _one_at_a_time = self.reloading.lock();
        self.accounts.store(Arc::new(read(&self.load())?));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;
    use std::{fs, thread};

    use ecconfigd_base::layout::Layout;

    use super::*;
    use crate::AccountsFile;

    #[test]
    fn a_slow_reload_does_not_bring_back_a_deleted_account() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path());
        fs::create_dir_all(layout.state()).unwrap();
        let file = AccountsFile::of(&layout);
        file.set_password("postmaster", None, "correct horse").unwrap();
        let read = || Accounts::load(&file, &layout.htdigest(), None);
        let current = CurrentAccounts::new(read().unwrap());

        let (finished, second_reload) = mpsc::channel();
        thread::scope(|scope| {
            let slow_read = |_: &Accounts| {
                let stale = read();
                fs::write(file.path(), "").unwrap();
                scope.spawn(|| finished.send(current.reload(|_| read())));
                // Without the lock, the second reload finishes here. With it, this wait times out.
                let _ = second_reload.recv_timeout(Duration::from_millis(500));
                stale
            };
            current.reload(slow_read).unwrap();
        });
        assert!(!current.load().contains("postmaster"));
    }
}
