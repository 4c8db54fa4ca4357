//! Restores one repository to the replicated state, whatever the damage.

use std::io;

use ecconfigd_repository::repair;
use ecconfigd_repository::{Error, Ref, RepairedRefs, Store};
use ecconfigd_state::Overrides;
use tokio::task;

use crate::state_machine::apply::log_manual_change;
use crate::state_machine::machine::StateMachine;

/// The damage that a repair found.
#[derive(Default)]
struct RepairedFiles {
    damaged: Vec<String>,
    /// The member that supplied the missing objects.
    fetched_from: Option<String>,
}

impl StateMachine {
    /// Isolates the damaged files of a repository, fetches missing objects from other members, and resets the
    /// references and overrides to the replicated state. The caller must hold [`StateMachine::apply_lock`].
    ///
    /// # Errors
    /// If no member can supply the missing objects, or the repository cannot be written.
    pub async fn repair(&self, name: &str) -> Result<(), Error> {
        let state = self.state.current();
        if !state.has_subcluster(name) {
            return Ok(());
        }
        let refs = self.refs_of(name);
        let overrides = state.overrides_of(name);
        let Some(mut repaired) = self.repair_files(name, &refs, &overrides).await? else {
            return Ok(());
        };
        let brought_online = self.blocking(name, move |store, name| {
            repair::bring_online(store, name, &refs, &overrides)
        });
        let RepairedRefs { lost, manual } = brought_online.await?;
        repaired.damaged.extend(lost);
        repaired.damaged.dedup();
        let was_damaged = repaired.log(name);
        if !was_damaged && !manual.is_empty() {
            log_manual_change(name);
        }
        Ok(())
    }

    /// Ensures that a repository has all objects for a snapshot's references and overrides. It moves no reference,
    /// because the snapshot may never be installed. The caller must hold [`StateMachine::apply_lock`].
    ///
    /// # Errors
    /// See [`Self::repair`].
    pub async fn restore_objects_for(
        &self,
        name: &str,
        refs: &[Ref],
        overrides: &Overrides,
    ) -> Result<(), Error> {
        if let Some(repaired) = self.repair_files(name, refs, overrides).await? {
            repaired.log(name);
        }
        Ok(())
    }

    /// Whether a server without other members should give up after a repair failed with `damage`. It waits for disk
    /// space and for the objects that it has moved aside, because the log may have the only copy of a commit.
    pub(crate) async fn is_beyond_repair(&self, name: &str, damage: &Error) -> bool {
        // Waiting loses nothing, so it is also the answer if the repository cannot be inspected.
        let is_unfinished = self.blocking(name, repair::is_unfinished).await.unwrap_or(true);
        damage.is_broken() && !damage.is_disk_unwritable() && !is_unfinished
    }

    /// The references of a subcluster in the replicated state.
    pub fn refs_of(&self, name: &str) -> Vec<Ref> {
        self.state.current().refs_of(name).into_iter().flatten().collect()
    }

    /// Isolates damaged files and fetches missing objects. Returns `None` if the repository is intact.
    async fn repair_files(
        &self,
        name: &str,
        refs: &[Ref],
        overrides: &Overrides,
    ) -> Result<Option<RepairedFiles>, Error> {
        if self.differs_from_log(name) {
            // Nodes must not install what the cluster has not committed.
            repair::take_offline(&self.store, name)?;
        } else if self.is_intact(name, refs, overrides).await {
            // The disk may be rejecting writes, so keep serving the existing data.
            return Ok(None);
        }
        let damaged = self.blocking(name, repair::isolate_corrupt_files).await?;
        let fetched_from = self.fetch_missing(name, refs).await?;
        Ok(Some(RepairedFiles { damaged, fetched_from }))
    }

    /// Fetches the objects missing for these references. Returns the member that supplied them, if any were missing.
    async fn fetch_missing(&self, name: &str, refs: &[Ref]) -> Result<Option<String>, Error> {
        let Some(mut reason) = self.describe_missing_history(name, refs).await? else {
            return Ok(None);
        };
        let members = self.state.members();
        for member in self.peers.others(&members) {
            if let Err(error) = self.peers.fetch_all(member, &self.store, name, refs).await {
                reason = format!("{reason}; {}: {error}", member.name);
                continue;
            }
            let Some(missing) = self.describe_missing_history(name, refs).await? else {
                return Ok(Some(member.name.clone()));
            };
            reason = format!("{reason}; after fetching from {}: {missing}", member.name);
        }
        Err(Error::Corrupt(format!(
            "cannot fetch the missing objects of subcluster {name} from any member ({reason}); start \
             the other members, or restore the repository's objects/pack directory from a backup"
        )))
    }

    async fn is_intact(&self, name: &str, refs: &[Ref], overrides: &Overrides) -> bool {
        let refs = refs.to_vec();
        let overrides = overrides.clone();
        let check =
            move |store: &Store, name: &str| repair::is_intact(store, name, &refs, &overrides);
        self.blocking(name, check).await.unwrap_or(false)
    }

    async fn describe_missing_history(
        &self,
        name: &str,
        refs: &[Ref],
    ) -> Result<Option<String>, Error> {
        let refs = refs.to_vec();
        self.blocking(name, move |store, name| repair::find_missing_history(store, name, &refs))
            .await
    }

    /// Runs `work` with the store and the subcluster's name, on a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Store, &str) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let store = self.store.clone();
        let name = name.to_owned();
        let done = task::spawn_blocking(move || work(&store, &name)).await;
        done.map_err(io::Error::other)?
    }
}

impl RepairedFiles {
    /// Logs the damage, and returns whether there was any.
    fn log(self, name: &str) -> bool {
        let Self { damaged, fetched_from } = self;
        if damaged.is_empty() && fetched_from.is_none() {
            return false;
        }
        let what =
            if damaged.is_empty() { "missing objects".to_owned() } else { damaged.join(", ") };
        let from = match fetched_from {
            Some(member) => format!("with objects from {member}"),
            None => "from the replication log".to_owned(),
        };
        tracing::warn!(
            subcluster = name,
            "repository of subcluster {name} was damaged ({what}) and has been repaired {from}; \
             any damaged files were moved to its ecconfigd-damaged directory and can be deleted",
        );
        true
    }
}
