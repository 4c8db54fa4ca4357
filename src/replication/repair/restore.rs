//! Brings one repository back to what the log has led to, whatever has happened to it.

use std::io;

use ecconfigd_repository::repair;
use ecconfigd_repository::{Error, Overrides, Ref, RepairedRefs, Store};
use tokio::task;

use crate::state_machine::apply::log_manual_change;
use crate::state_machine::machine::StateMachine;

/// What was wrong with the objects and files of a repository.
#[derive(Default)]
struct RepairedFiles {
    damaged: Vec<String>,
    /// The member that had the missing objects.
    fetched_from: Option<String>,
}

impl StateMachine {
    /// Isolates the damaged files of a repository, fetches what is missing from the other members, and
    /// sets the references and overrides that the log has led to. Whoever calls this holds
    /// [`StateMachine::apply_lock`].
    ///
    /// # Errors
    /// What is missing, and what an administrator can do.
    pub async fn repair(&self, name: &str) -> Result<(), Error> {
        let state = self.state.now();
        if !state.has_subcluster(name) {
            return Ok(());
        }
        let (refs, overrides) = (self.refs_of(name), state.overrides_of(name));
        let Some(mut repaired) = self.repair_files(name, &refs, &overrides).await? else {
            return Ok(());
        };
        let set = self.blocking(name, move |store, name| {
            repair::bring_online(store, name, &refs, &overrides)
        });
        let RepairedRefs { lost, by_hand } = set.await?;
        repaired.damaged.extend(lost);
        repaired.damaged.dedup();
        if !repaired.log(name) && !by_hand.is_empty() {
            log_manual_change(name);
        }
        Ok(())
    }

    /// Has a repository hold all objects for the references and overrides of a snapshot, and moves no
    /// reference: the snapshot may never be installed. Whoever calls this holds [`StateMachine::apply_lock`].
    ///
    /// # Errors
    /// As [`Self::repair`].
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

    /// The references of a subcluster, as the log has them.
    pub fn refs_of(&self, name: &str) -> Vec<Ref> {
        self.state.now().refs_of(name).into_iter().flatten().collect()
    }

    /// Isolates damaged files and fetches missing objects. None if the repository is intact.
    async fn repair_files(
        &self,
        name: &str,
        refs: &[Ref],
        overrides: &Overrides,
    ) -> Result<Option<RepairedFiles>, Error> {
        if self.differs_from_log(name) {
            repair::take_offline(&self.store, name)?;
        } else if self.is_intact(name, refs, overrides).await {
            // The disk may refuse writes: readers go on with what they have.
            return Ok(None);
        }
        let damaged = self.blocking(name, repair::isolate_damaged_files).await?;
        let fetched_from = self.fetch_missing(name, refs).await?;
        Ok(Some(RepairedFiles { damaged, fetched_from }))
    }

    /// Fetches the objects that are missing for these references. Returns the name of the member that
    /// had them, or none if nothing was missing.
    async fn fetch_missing(&self, name: &str, refs: &[Ref]) -> Result<Option<String>, Error> {
        let mut why = match self.missing_history(name, refs).await? {
            None => return Ok(None),
            Some(missing) => missing,
        };
        let members = self.state.members();
        for member in self.peers.others(&members) {
            match self.peers.fetch_all(member, &self.store, name, refs).await {
                Err(error) => why = format!("{why}; {}: {error}", member.name),
                Ok(()) => match self.missing_history(name, refs).await? {
                    None => return Ok(Some(member.name.clone())),
                    Some(missing) => {
                        why = format!("{why}; with what {} has: {missing}", member.name)
                    }
                },
            }
        }
        Err(Error::Corrupt(format!(
            "objects of subcluster {name} are missing here and no other member could give them ({why}): start the others, or put the files of objects/pack of its repository back from a backup; it is tried again"
        )))
    }

    async fn is_intact(&self, name: &str, refs: &[Ref], overrides: &Overrides) -> bool {
        let (refs, overrides) = (refs.to_vec(), overrides.clone());
        let check =
            move |store: &Store, name: &str| repair::is_intact(store, name, &refs, &overrides);
        self.blocking(name, check).await.unwrap_or(false)
    }

    async fn missing_history(&self, name: &str, refs: &[Ref]) -> Result<Option<String>, Error> {
        let refs = refs.to_vec();
        self.blocking(name, move |store, name| repair::find_missing_history(store, name, &refs))
            .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Store, &str) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (store, name) = (self.store.clone(), name.to_owned());
        let done = task::spawn_blocking(move || work(&store, &name)).await;
        done.map_err(io::Error::other)?
    }
}

impl RepairedFiles {
    /// Logs what was wrong. Returns whether anything was.
    fn log(self, name: &str) -> bool {
        let Self { damaged, fetched_from } = self;
        if damaged.is_empty() && fetched_from.is_none() {
            return false;
        }
        let what = match damaged.is_empty() {
            true => "objects were missing".to_owned(),
            false => damaged.join(", "),
        };
        let from = fetched_from.map_or_else(
            || "from the cluster's log".to_owned(),
            |member| format!("with what {member} has"),
        );
        tracing::warn!(
            subcluster = name,
            "the repository of subcluster {name} on this server was damaged ({what}) and has been repaired {from}; what was moved away lies in its directory ecconfigd-damaged and may be deleted",
        );
        true
    }
}
