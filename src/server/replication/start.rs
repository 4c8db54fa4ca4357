//! Starts a member from its files on disk.
//!
//! The *introduction* is the saved list of the cluster's members. A standalone server has none.

use std::fmt::Display;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::Inbox;
use ecconfigd_tls::ServerTls;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use super::log::{
    Database, IDENTITY, IfDamaged, LogStore, large_packs_of, metadata_row, open_or, wal,
};
use super::member::{Member, MemberParts};
use super::raft::RaftEntry;
use super::stale_log::StaleLog;
use crate::membership::{Introduction, KeyRights, LocalMembership, LogDirectory};
use crate::state_machine::{StateMachine, StateStore};
use crate::transport::Peers;

/// The identity of a member, stored with its log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Identity {
    /// The log ID. Every new log gets a new ID, so that a member that has lost its disk cannot vote twice.
    id: u64,
    name: String,
}

/// The configuration and resources of a [`crate::Log`].
#[derive(Clone)]
pub struct LogConfig {
    /// The paths of the server's files.
    pub layout: Layout,
    /// The repositories.
    pub store: Arc<ConfigStore>,
    /// The certificate.
    pub tls: Arc<ServerTls>,
    /// Runs the background tasks.
    pub runtime: Handle,
    /// Whether this server stores all data and votes, but serves no clients.
    pub is_witness: bool,
    /// Whether this server serves clients but never votes.
    pub is_read_replica: bool,
    /// Whether this server is a member that has lost its `cluster` directory.
    pub has_lost_log: bool,
    /// The port that this server listens on; 0 until it is listening.
    pub port: Arc<AtomicU16>,
}

impl LogConfig {
    /// Starts the member. A newly admitted server begins with an empty log.
    pub(super) fn start(&self, name: &str) -> io::Result<Arc<Member>> {
        let key = self.tls.key().to_string();
        let introduction = self.read_introduction()?;
        let is_clustered = self.layout.introduction().exists();
        // Checked before anything is created, which would be in the way when somebody puts the log back.
        if !is_clustered && !self.layout.cluster_log().exists() && !may_create_log(&self.layout) {
            return Err(lost_log(&self.layout, "is missing"));
        }
        fs::create_dir_all(self.layout.cluster())?;
        let database = Arc::new(self.open_database(&introduction, &key)?);

        let name = if introduction.name.is_empty() { name } else { &introduction.name };
        let known: Option<Identity> = database.get(IDENTITY)?;
        let identity = current_identity(known.as_ref(), name, is_clustered)?;
        let state = Arc::new(StateStore::open(
            database.clone(),
            identity.id,
            introduction.members.clone(),
        )?);
        if known.as_ref() != Some(&identity) {
            database.put(&[metadata_row(IDENTITY, &identity)?]);
        }

        let stale_log = StaleLog::check(database.clone())?;
        // No other member could confirm that the log is complete, or supply what it lacks.
        if !is_clustered && stale_log.has_lost_entries() {
            return Err(lost_log(&self.layout, "has lost its last entries"));
        } else if !is_clustered && stale_log.is_suspect() {
            stale_log.mark_complete()?;
        }
        let inbox = Arc::new(Inbox::new(self.store.dir()));
        // Packs that lost entries referred to may still be needed.
        if !stale_log.is_suspect() {
            remove_orphaned_packs(&inbox, &database)?;
        }

        let peers = Arc::new(Peers::new(
            self.tls.clone(),
            key.clone(),
            self.layout.spool(),
            self.port.clone(),
        ));
        let membership = self.membership(state.clone(), is_clustered)?;
        let log = LogStore::new(database, inbox)?;
        let machine = StateMachine::new(&self.layout, &log, self.store.clone(), state, peers);
        let parts = MemberParts {
            id: identity.id,
            name: identity.name,
            key,
            interrupted_joint_commit: machine.last_interrupted_joint_commit()?,
            machine,
            log,
            membership,
            stale_log,
        };
        self.runtime.block_on(Member::start(parts, self)).map(Arc::new)
    }

    /// Sets up the checks that decide which keys may connect as members, and what they may request.
    fn membership(
        &self,
        state: Arc<StateStore>,
        is_clustered: bool,
    ) -> io::Result<LocalMembership> {
        let presented = self.tls.clone();
        let access = Arc::new(KeyRights::new(Box::new(move || presented.key()), state));
        let tls = self.tls.for_members(access.clone()).map_err(io::Error::other)?;
        let introductions = [self.layout.introduction(), self.layout.cluster_members()];
        let log_directory = LogDirectory::new(self.layout.cluster())?;
        Ok(LocalMembership::new(access, tls.into(), introductions, log_directory, is_clustered))
    }

    /// Opens the log. If it is damaged and other members exist, creates a new log for them to fill.
    fn open_database(&self, introduction: &Introduction, key: &str) -> io::Result<Database> {
        let path = self.layout.cluster_log();
        let if_damaged = if introduction.members.iter().any(|member| member.key != key) {
            IfDamaged::Recreate
        } else {
            IfDamaged::Fail
        };
        open_or(&path, if_damaged).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => lost_log(&self.layout, error),
            _ => error,
        })
    }

    /// The saved member list, which is empty if the file is missing or damaged.
    fn read_introduction(&self) -> io::Result<Introduction> {
        match fs::read(self.layout.introduction()) {
            Ok(content) => Ok(serde_json::from_slice(&content).unwrap_or_else(|error| {
                tracing::warn!(
                    "cannot parse the member list {}: {error}; it will be rewritten from the \
                     replication log",
                    self.layout.introduction().display(),
                );
                Introduction::default()
            })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Introduction::default()),
            Err(error) => Err(error),
        }
    }
}

/// The identity to run with. A new log gets a random ID. A standalone server takes `name`, but a cluster member keeps
/// its stored name, because other members use it.
fn current_identity(
    stored: Option<&Identity>,
    name: &str,
    is_clustered: bool,
) -> io::Result<Identity> {
    let id = match stored {
        Some(stored) if is_clustered => return Ok(stored.clone()),
        Some(stored) => stored.id,
        None => getrandom::u64().map_err(io::Error::other)?,
    };
    Ok(Identity { id, name: name.to_owned() })
}

/// Removes packs that no entry refers to.
fn remove_orphaned_packs(inbox: &Inbox, database: &Database) -> io::Result<()> {
    // The inbox is usually empty, and parsing every entry would delay the start.
    if inbox.is_empty() {
        return Ok(());
    }
    let entries: Vec<RaftEntry> = database.entries(..)?;
    let referenced = large_packs_of(&entries);
    inbox.remove_expired(|pack| referenced.contains(pack))
}

/// This server's host name in the cluster and the names of all members, as saved on disk; `None` if standalone.
pub fn known_members(layout: &Layout) -> io::Result<Option<(String, Vec<String>)>> {
    match fs::read(layout.introduction()) {
        Ok(content) => {
            let saved: Introduction = serde_json::from_slice(&content)?;
            let members = saved.members.iter().map(|member| member.name.clone()).collect();
            Ok(Some((saved.name, members)))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Moves aside the repositories and the audit log of a newly admitted server, which receives the cluster's instead.
/// Returns the repositories' new location, if there were any. Must be called before they are opened.
pub fn move_repositories_aside(layout: &Layout) -> io::Result<Option<PathBuf>> {
    let log = layout.cluster_log();
    // A member that has only lost its log keeps its repositories.
    let was_member = log.exists() || wal::WalContent::read(&log)?.has_own_records();
    let is_new = layout.introduction().exists() && !was_member;
    if !is_new {
        return Ok(None);
    }
    files::rename_aside(&layout.audit(), "before-joining")?;
    files::rename_aside(&layout.repositories(), "before-joining")
}

/// Restores the member list from its second copy if the `cluster` directory is missing, so that the server rejoins
/// instead of starting standalone. Returns whether it did. A directory with an outvoted log is set aside first.
pub fn restore_membership(layout: &Layout) -> io::Result<bool> {
    if layout.outvoted().exists() {
        DirBuilder::new().recursive(true).mode(0o700).create(layout.set_aside())?;
        let name = format_utc("cluster-%F-%H%M%S", unix_now());
        fs::rename(layout.cluster(), layout.set_aside().join(name))?;
    }
    let introduction = layout.introduction();
    if layout.cluster_log().exists() || introduction.exists() {
        return Ok(false);
    }
    let members = match fs::read_to_string(layout.cluster_members()) {
        Ok(members) => members,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    fs::create_dir_all(layout.cluster())?;
    files::replace_private(&introduction, &members)?;
    Ok(true)
}

/// Whether the server is a cluster member, or has been admitted to a cluster.
pub fn is_clustered(layout: &Layout) -> bool {
    layout.introduction().exists() || layout.cluster_members().exists()
}

/// Whether the server has no replicated state yet, so that its first start takes the accounts from their file.
pub fn is_new_installation(layout: &Layout) -> bool {
    let log = layout.cluster_log();
    let has_log = log.exists() || wal::paths(&log).iter().any(|path| path.exists());
    !has_log && !has_run(layout) && !layout.initial_state().exists() && !is_clustered(layout)
}

/// Whether a standalone server may begin a new log: at its first start, or after `restore` or `recover`.
pub(crate) fn may_create_log(layout: &Layout) -> bool {
    layout.initial_state().exists() || !has_run(layout)
}

/// Whether there are files that only a server with a log writes.
fn has_run(layout: &Layout) -> bool {
    [layout.audit(), layout.node_keys(), layout.secret_keys()].iter().any(|path| path.exists())
}

/// The error for a log that no other member can replace. `problem` is a verb phrase, such as "is missing". The kind is
/// `InvalidData`.
pub fn lost_log(layout: &Layout, problem: impl Display) -> io::Error {
    let message = Message::new(format!("{} {problem}", layout.cluster_log().display()))
        .note(format!("if {} was moved or unmounted, put it back", layout.cluster().display()))
        .hint("to restore a backup, run `ecconfigd restore FILE`")
        .hint("to see what continuing without the log would lose, run `ecconfigd recover`");
    io::Error::new(io::ErrorKind::InvalidData, message)
}
