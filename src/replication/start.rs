//! From what lies on the disk to a running member.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::{fs, io};

use ecconfigd_accounts as accounts;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_repository::{Inbox, Store};
use ecconfigd_tls::ServerTls;
use openraft::Entry;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use super::log::{Database, IDENTITY, IfDamaged, LogStore, discard, fact, journal, open_or, packs};
use super::member::{Member, MemberParts};
use super::raft::Types;
use super::stale_log::StaleLog;
use crate::membership::{Introduction, KeyRights, LocalMembership};
use crate::state_machine::{StateMachine, StateStore};
use crate::transport::Peers;

/// What a member is, beside its log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Identity {
    /// The number of the log: another one for each log that begins empty, so that a member whose
    /// disk was lost cannot vote twice.
    id: u64,
    name: String,
    /// See [`LOG_FORMAT`]; versions up to 4.2 wrote none. The package scripts look for this field in the write-ahead
    /// log (`packaging/lib/old-cluster`).
    log_format: Option<u32>,
}

/// The format of the entries, rows and member requests that this version writes.
const LOG_FORMAT: u32 = 2;

/// The log is in a format with which this version does not run. Starting it again does not help.
#[derive(Debug, thiserror::Error)]
pub enum LogFormatError {
    /// The members of a cluster cannot be upgraded one by one.
    #[error(
        "this server is a member of a cluster of ecconfigd 4.2 or older, whose log this version cannot continue; nothing has been changed. Stop all members and upgrade them. On the one with the newest data run `ecconfigd recover --force-new-cluster`, which keeps repositories, accounts, node keys, audit records and holds, and start it. On each of the others run `eccfg join HOST` and start it."
    )]
    OldCluster,
    /// The program has been downgraded.
    #[error("it was written by a newer ecconfigd (log format {0}); install that version again")]
    Newer(u32),
}

/// Where a member lives.
#[derive(Clone)]
pub struct Setting {
    /// All paths.
    pub layout: Layout,
    /// The repositories.
    pub store: Arc<Store>,
    /// The certificate.
    pub tls: Arc<ServerTls>,
    /// Where what waits is done.
    pub runtime: Handle,
    /// Whether this server keeps everything and votes, and serves nobody.
    pub only_votes: bool,
    /// Whether this server is to have no vote.
    pub only_follows: bool,
    /// Whether this server is a member that has lost its directory of the cluster.
    pub has_lost_log: bool,
    /// The port on which this server listens, once it does; 0 before.
    pub port: Arc<AtomicU16>,
}

impl Setting {
    /// Starts the member. A server that was admitted begins with an empty log.
    pub(super) fn start(&self, name: &str) -> io::Result<Arc<Member>> {
        fs::create_dir_all(self.layout.cluster())?;
        let key = self.tls.key().map_err(io::Error::other)?.to_string();
        let introduction = self.introduction()?;
        let is_open = self.layout.introduction().exists();
        let mut database = Arc::new(self.database(&introduction, &key)?);
        if !is_open && StaleLog::check(database.clone())?.is_copy {
            // The copy of a server that stood alone: its repositories may be of another moment.
            drop(database);
            discard(&self.layout.cluster_log())?;
            database = Arc::new(Database::open(&self.layout.cluster_log())?);
        }
        let name = match introduction.name.as_str() {
            "" => name,
            name => name,
        };
        let (identity, known) = identity(&database, name, is_open)?;
        let state = Arc::new(StateStore::open(
            database.clone(),
            identity.id,
            introduction.members.clone(),
        )?);
        match known.as_ref().map(|known| known.log_format) {
            Some(None) if is_open || !state.now().admissions.is_empty() => {
                return Err(io::Error::other(LogFormatError::OldCluster));
            }
            Some(Some(format)) if format > LOG_FORMAT => {
                return Err(io::Error::other(LogFormatError::Newer(format)));
            }
            _ if known.as_ref() != Some(&identity) => database.put(&[fact(IDENTITY, &identity)?]),
            _ => {}
        }
        let stale_log = StaleLog::check(database.clone())?;
        let inbox = Arc::new(Inbox::open(self.store.dir())?);
        // What a lost log has named may be asked for again.
        if !stale_log.is_suspect() {
            tidy(&inbox, &database)?;
        }
        if is_open {
            self.store_old_names(&state)?;
        }
        let peers = Arc::new(Peers::new(
            self.tls.clone(),
            key.clone(),
            self.layout.spool(),
            self.port.clone(),
        ));
        let access = Arc::new(KeyRights::new(key.clone(), state.clone()));
        let tls = self.tls.for_members(access.clone()).map_err(io::Error::other)?;
        let introductions = [self.layout.introduction(), self.layout.cluster_members()];
        let membership = LocalMembership::new(access, tls.into(), introductions, is_open);
        let log = LogStore::new(identity.id, database, inbox)?;
        let parts = MemberParts {
            id: identity.id,
            name: identity.name,
            key,
            machine: StateMachine::new(&self.layout, &log, self.store.clone(), state, peers),
            log,
            membership,
            stale_log,
        };
        self.runtime.block_on(Member::start(parts, self)).map(Arc::new)
    }

    /// Notes who is in the original's password file when this server begins to share its accounts.
    pub(super) fn store_old_names(&self, state: &StateStore) -> io::Result<()> {
        state.store_old_names(accounts::htdigest_names(&self.layout.htdigest()))
    }

    /// The log; where it is damaged and there are others, a new one that they fill.
    fn database(&self, introduction: &Introduction, key: &str) -> io::Result<Database> {
        let path = self.layout.cluster_log();
        let if_damaged = match introduction.members.iter().any(|member| member.key != key) {
            true => IfDamaged::BeginAgain,
            false => IfDamaged::Fail,
        };
        let opened = open_or(&path, if_damaged);
        if let Err(error) = &opened
            && error.kind() == io::ErrorKind::InvalidData
            && !self.layout.introduction().exists()
        {
            tracing::error!(
                "this server's log in {} {error}: it is moved away, and a new one begins with the repositories and accounts as they are",
                path.display(),
            );
            discard(&path)?;
            return Database::open(&path);
        }
        opened.map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => io::Error::other(format!(
                "{} {error}, and no other server is known that has it: put a backup of {} back, or have this server go on with the repositories that it has (ecconfigd recover --force-new-cluster)",
                path.display(),
                self.layout.state().display(),
            )),
            _ => error,
        })
    }

    fn introduction(&self) -> io::Result<Introduction> {
        match fs::read(self.layout.introduction()) {
            Ok(content) => Ok(serde_json::from_slice(&content).unwrap_or_else(|error| {
                tracing::warn!(
                    "who the members of the cluster are cannot be read in {}: {error}; it is written again when they are known from the log",
                    self.layout.introduction().display(),
                );
                Introduction::default()
            })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Introduction::default()),
            Err(error) => Err(error),
        }
    }
}

/// What this member is, and what its log says that it was. Others know it by its name once they have been admitted
/// (`is_open`).
fn identity(
    database: &Database,
    name: &str,
    is_open: bool,
) -> io::Result<(Identity, Option<Identity>)> {
    let known: Option<Identity> = database.get(IDENTITY)?;
    let (id, name) = match &known {
        Some(known) => (known.id, if is_open { &known.name } else { name }),
        None => (getrandom::u64().map_err(io::Error::other)?, name),
    };
    Ok((Identity { id, name: name.to_owned(), log_format: Some(LOG_FORMAT) }, known))
}

/// Removes packs that no entry names.
fn tidy(inbox: &Inbox, database: &Database) -> io::Result<()> {
    let entries: Vec<Entry<Types>> = database.entries(..)?;
    let named = packs(&entries);
    inbox.remove_expired(|pack| named.contains(pack))
}

/// The host name of a server in its cluster, and those of all members, as it has written them down;
/// none if it stands alone.
///
/// # Errors
/// If that file cannot be read.
pub fn known_members(layout: &Layout) -> io::Result<Option<(String, Vec<String>)>> {
    match fs::read(layout.introduction()) {
        Ok(content) => {
            let told: Introduction = serde_json::from_slice(&content)?;
            let members = told.members.iter().map(|member| member.name.clone()).collect();
            Ok(Some((told.name, members)))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Moves away what a server that has just been admitted had before: it gets everything from the
/// others. Returns where it is, if there was anything. Must be called before the repositories are
/// opened.
///
/// # Errors
/// If something cannot be read or moved.
pub fn put_aside(layout: &Layout) -> io::Result<Option<PathBuf>> {
    let log = layout.cluster_log();
    // One that has lost its log goes on with what it has.
    let was_member = log.exists() || journal::JournalContent::read(&log)?.is_valid();
    let is_new = layout.introduction().exists() && !was_member;
    if is_new { files::rename_aside(&layout.repositories(), "before-joining") } else { Ok(None) }
}

/// A member whose directory `cluster` is gone still knows the others: it comes to them as one that has
/// lost its log, and does not take itself for a server that stands alone. Returns whether that is so.
///
/// # Errors
/// If a file cannot be read or written.
pub fn restore_membership(layout: &Layout) -> io::Result<bool> {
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
