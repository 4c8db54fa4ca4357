//! Restores one repository to the replicated state, whatever the damage.

use std::io;
use std::path::Path;

use ecconfigd_base::events;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, Error, Quarantine, Ref, RepairedRefs, repair};
use ecconfigd_state::{Command, Operation, Overrides};
use openraft::EntryPayload;
use tokio::task;

use crate::raft::RaftEntry;
use crate::state_machine::apply::log_manual_change;
use crate::state_machine::machine::StateMachine;

/// The damage that a repair found.
#[derive(Default)]
struct RepairedFiles {
    damaged: Vec<String>,
    /// The member that supplied the missing objects.
    fetched_from: Option<String>,
}

/// The packs of a subcluster that this member's log still has.
#[derive(Default)]
struct LoggedPacks {
    /// Each with the values that its entry gives to references.
    packs: Vec<(Quarantine, Vec<Id>)>,
    /// Whether they are all that the subcluster has had since its creation.
    is_complete: bool,
}

impl LoggedPacks {
    /// Whether they can replace this file in the directory `objects`.
    fn can_replace(&self, file: &Path) -> bool {
        let name = file.file_stem().and_then(|stem| stem.to_str()?.strip_prefix("pack-"));
        self.is_complete || self.packs.iter().any(|(pack, _)| name.is_some() && pack.pack() == name)
    }
}

impl StateMachine {
    /// Isolates the damaged files of a repository, gets missing objects from the log or other members, and resets the
    /// references and overrides to the replicated state. The caller must hold [`StateMachine::apply_lock`].
    ///
    /// # Errors
    /// If neither the log nor a member can supply the missing objects, or the repository cannot be written.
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
        let brought_online = self.blocking(name, move |this, name| {
            this.set_aside_unknown_commits(name, &refs)?;
            repair::bring_online(&this.store, name, &refs, &overrides)
        });
        let RepairedRefs { lost, manual } = brought_online.await?;
        repaired.damaged.extend(lost);
        repaired.damaged.dedup();
        let was_damaged = repaired.log(name);
        if !was_damaged && !manual.is_empty() {
            log_manual_change(name, &manual.join(", "));
        }
        // What has no copy is still in place, and the repository serves what it can.
        let corrupt =
            self.blocking(name, |this, name| repair::find_corrupt_objects(&this.store, name));
        match corrupt.await?.first() {
            Some(file) => Err(Error::Corrupt(format!("{} is corrupt", file.display()))),
            None => Ok(()),
        }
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

    /// Saves the commits of `boot` on disk that are neither in `refs` nor in a later entry, and raises an alert. Call
    /// this before the references are reset. Blocks.
    ///
    /// # Errors
    /// If the disk is full or read-only.
    pub(crate) fn set_aside_unknown_commits(&self, name: &str, refs: &[Ref]) -> Result<(), Error> {
        let mut known =
            Vec::from_iter(refs.iter().filter(|(name, _)| name == BOOT).map(|(_, id)| *id));
        for entry in self.state.unapplied_entries()? {
            let EntryPayload::Normal(proposal) = entry.payload else { continue };
            let changes = proposal.request.command.subcluster_changes().iter();
            known.extend(changes.filter_map(|change| Some(change.transaction()?.boot()?.new)));
        }
        match repair::set_aside_unknown_commits(&self.store, name, &known, &self.layout) {
            Ok(None) => {}
            Ok(Some(bundle)) => tracing::error!(
                message_id = events::HISTORY_DIFFERS,
                subcluster = name,
                "subcluster {name} had commits that the replication log lacks, and nodes will not \
                 get them; to see them, run `git clone --branch boot {}`",
                bundle.display(),
            ),
            Err(error) if error.is_disk_unwritable() => return Err(error),
            // The repository is damaged, which its repair reports.
            Err(error) => tracing::debug!("cannot look for unknown commits in {name}: {error}"),
        }
        Ok(())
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
        let repaired = async {
            let wanted = refs.to_vec();
            let damaged =
                self.blocking(name, move |this, name| this.repair_locally(name, &wanted)).await?;
            Ok(Some(RepairedFiles { damaged, fetched_from: self.fetch_missing(name, refs).await? }))
        };
        let repaired = repaired.await;
        if matches!(repaired, Err(Error::Corrupt(_))) {
            repair::take_offline(&self.store, name)?;
        }
        repaired
    }

    /// Isolates the damaged files that can be replaced, and adds the missing objects that the log has. Returns what
    /// was damaged. Blocks.
    fn repair_locally(&self, name: &str, refs: &[Ref]) -> Result<Vec<String>, Error> {
        let logged = self.logged_packs(name)?;
        let has_members = !self.is_only_member();
        let is_replaceable = |file: &Path| has_members || logged.can_replace(file);
        let mut damaged = repair::isolate_corrupt_files(&self.store, name, is_replaceable)?;
        if repair::find_missing_history(&self.store, name, refs)?.is_some() {
            repair::import_logged_packs(&self.store, name, &logged.packs)?;
            if damaged.is_empty() {
                damaged.push("missing objects".to_owned());
            }
        }
        Ok(damaged)
    }

    /// Blocks.
    fn logged_packs(&self, name: &str) -> Result<LoggedPacks, Error> {
        let applied = self.state.current().applied_index();
        let entries: Vec<RaftEntry> = self.state.database.entries(..=applied)?;
        let mut logged = LoggedPacks::default();
        for entry in entries {
            let EntryPayload::Normal(proposal) = entry.payload else { continue };
            let command = &proposal.request.command;
            // Clients can fetch any object by its ID, so those of a deleted subcluster must not reach its successor.
            if matches!(command, Command::DeleteSubcluster { subcluster } if subcluster == name) {
                logged = LoggedPacks::default();
            }
            for change in
                command.subcluster_changes().iter().filter(|change| change.subcluster == name)
            {
                logged.is_complete |= matches!(change.change, Operation::Create(_));
                let tips =
                    change.updates().iter().map(|update| update.new).filter(|id| !id.is_zero());
                // The inbox shares its files with the repository, and so their damage.
                let is_intact = change.pack().is_none_or(|pack| self.inbox.verify(pack).is_ok());
                match self.local_pack(change, proposal.inline_pack(change))?.filter(|_| is_intact) {
                    Some(pack) => logged.packs.push((pack, tips.collect())),
                    None => logged.is_complete &= change.pack().is_none(),
                }
            }
        }
        Ok(logged)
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
        Err(Error::Corrupt(reason))
    }

    async fn is_intact(&self, name: &str, refs: &[Ref], overrides: &Overrides) -> bool {
        let refs = refs.to_vec();
        let overrides = overrides.clone();
        let check =
            move |this: &Self, name: &str| repair::is_intact(&this.store, name, &refs, &overrides);
        self.blocking(name, check).await.unwrap_or(false)
    }

    async fn describe_missing_history(
        &self,
        name: &str,
        refs: &[Ref],
    ) -> Result<Option<String>, Error> {
        let refs = refs.to_vec();
        self.blocking(name, move |this, name| {
            repair::find_missing_history(&this.store, name, &refs)
        })
        .await
    }

    /// Runs `work` with the subcluster's name, on a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Self, &str) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let this = self.clone();
        let name = name.to_owned();
        let done = task::spawn_blocking(move || work(&this, &name)).await;
        done.map_err(io::Error::other)?
    }
}

impl RepairedFiles {
    /// Logs the damage, and returns whether there was any.
    fn log(self, name: &str) -> bool {
        let Self { damaged, fetched_from } = self;
        if damaged.is_empty() {
            return false;
        }
        let what = damaged.join(", ");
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
