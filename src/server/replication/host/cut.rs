//! The replicated state at one log index, for a backup.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ecconfigd_accounts::AccountsFile;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_repository::RepositoryFiles;
use ecconfigd_state::{AuditAppend, Effect, State, apply};
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use crate::audit::AuditFiles;
use crate::log::{APPLIED, RAFT_STATE, Row, read_checkpoint};
use crate::member::Member;
use crate::raft::{LogId, RaftEntry};
use crate::repair::retained;
use crate::state_machine::state::record_entry;
use crate::sync::node_keys::CredentialsCopy;
use crate::sync::secret_keys;
use crate::{is_clustered, read_state_file};

/// Everything in a backup that can change while it is written. Git objects and audit records are only ever added, so the
/// backup reads them later. It has no `Debug`, because it contains private keys.
#[derive(Default, Serialize, Deserialize)]
pub struct Cut {
    /// The replicated state at that index.
    pub state: State,
    /// The content that files have in this state, by their paths in the state directory. It replaces what is on disk.
    pub files: BTreeMap<String, String>,
    /// Reasons why acknowledged changes may be missing.
    pub warnings: Vec<Message>,
}

impl Cut {
    /// Captures a running server's state, after fetching from other members what this one lacks. Blocks.
    pub(super) fn of_running(local: &Arc<Member>) -> io::Result<Self> {
        let mut cut = Self::default();
        if local.runtime.block_on(local.catch_up()).is_err() {
            cut.warnings.push(
                "the newest changes may be missing, because this server is behind or has no quorum"
                    .into(),
            );
        }
        // A failure is ignored here, because the backup checks the file of keys afterwards.
        let _ = local.runtime.block_on(secret_keys::update_and_fetch_missing(local));
        let (state, keys) =
            local.key_file.export(|| local.machine.state.current().state.clone())?;
        if !state.secret_keys.is_empty() {
            cut.files.insert("secret-keys".into(), keys);
        }
        // The backup reports what is still missing.
        retained::fetch_missing(local, &state);
        cut.with_state(state)
    }

    /// Reads the log of a stopped server; `None` if it is missing or damaged. Writes nothing, so it also works on a
    /// full or read-only disk. Blocks.
    ///
    /// # Errors
    /// If the state that a restore has left is unreadable.
    pub fn of_stopped(layout: &Layout) -> io::Result<Option<Self>> {
        let mut cut = Self::default();
        if is_clustered(layout) {
            cut.warnings.push(
                "the newest changes may be missing, because this cluster member is not running"
                    .into(),
            );
        }
        let state = if layout.cluster_log().exists() {
            cut.replay(layout).ok()
        } else {
            // The server may not have run since it was restored or recovered.
            read_state_file(&layout.initial_state())?
        };
        state.map(|state| cut.with_state(state)).transpose()
    }

    fn with_state(mut self, state: State) -> io::Result<Self> {
        self.files.insert("format".into(), format!("{}\n", state.format()));
        self.files.insert("accounts".into(), AccountsFile::text(&state.accounts.clone().into()));
        self.files.insert("node-keys".into(), serde_json::to_string(&CredentialsCopy::of(&state))?);
        self.files.insert("initial-state".into(), serde_json::to_string(&state)?);
        Ok(Self { state, ..self })
    }

    /// Returns the state of the last checkpoint, with the later entries applied in memory. A killed server leaves such
    /// entries. Stops at one whose git objects are not in the repositories. Also adds the audit records of the applied
    /// entries to `self.files`, and a warning if it stops for lack of objects.
    fn replay(&mut self, layout: &Layout) -> io::Result<State> {
        let mut entries = BTreeMap::new();
        let rows = read_checkpoint(&layout.cluster_log(), |entry| {
            if let Ok(entry) = serde_json::from_slice::<RaftEntry>(entry) {
                entries.insert(entry.log_id.index, entry);
            }
        })?;
        let (mut state, mut last) = parse_checkpoint(&rows)?;

        // Follow the consecutive indexes. Stop at an entry of an earlier term: it has been replaced, and only the WAL
        // still has it.
        while let Some(entry) = entries.get(&last.map_or(0, |id| id.index + 1))
            && Some(entry.log_id) > last
        {
            last = Some(entry.log_id);
            record_entry(&mut state.history, entry);
            let EntryPayload::Normal(proposal) = &entry.payload else { continue };
            let (next, _, effects) =
                apply(&state, entry.log_id.index, proposal.time, &proposal.request);
            if !effects.iter().all(|effect| has_objects(layout, effect)) {
                self.warnings.push(
                    Message::new("skipped the last changes, which are only in the replication log")
                        .hint("run `systemctl start ecconfigd`, then create another backup"),
                );
                break;
            }
            for effect in effects {
                if let Effect::AppendAudit(append) = effect {
                    self.append_audit(layout, append);
                }
            }
            state = next;
        }
        Ok(state)
    }

    /// Adds records to the cut's copy of an audit file. The file on disk may lack them, as only a checkpoint syncs it.
    fn append_audit(&mut self, layout: &Layout, append: AuditAppend) {
        let AuditAppend { file, offset, text } = append;
        let content = self.files.entry(format!("audit/{file}")).or_insert_with(|| {
            let earlier = AuditFiles::new(layout.audit()).read(&file, offset);
            String::from_utf8_lossy(&earlier).into_owned()
        });
        content.push_str(&text);
    }
}

/// The state in the rows of a checkpoint, and the last entry that it includes.
fn parse_checkpoint(rows: &[Row]) -> io::Result<(State, Option<LogId>)> {
    let rows_of = |table: &str| {
        let rows = rows.iter().filter(|row| row.table == table);
        Vec::from_iter(rows.filter_map(|row| Some((row.key.clone(), row.value.clone()?))))
    };
    let state = State::from_rows(rows_of)?;
    let applied = rows_of(RAFT_STATE).into_iter().find(|(key, _)| key == APPLIED);
    let (_, applied) = applied.ok_or_else(|| io::Error::other("it has no state yet"))?;
    let last: Option<LogId> = serde_json::from_slice(&applied)?;
    Ok((state, last))
}

fn has_objects(layout: &Layout, effect: &Effect) -> bool {
    let Effect::ChangeRepository(change) = effect else { return true };
    let targets = change.updates().iter().map(|update| update.new).filter(|id| !id.is_zero());
    RepositoryFiles::open(&layout.repositories().join(&change.subcluster))
        .is_ok_and(|files| files.contains(targets))
}
