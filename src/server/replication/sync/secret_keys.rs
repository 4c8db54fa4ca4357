//! Distributes the private keys for secrets among the members.
//!
//! The log only records which keys exist. Like a large pack, a private key is stored on a quorum before its entry is
//! submitted, and a member that lacks it fetches it from another. It is therefore in one file on each member, and gone
//! once that file is rewritten.
//!
//! A key is identified by its *recipient*, which is its public half (`age1…`).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_base::backoff::Backoff;
use ecconfigd_base::message::Message;
use ecconfigd_changes::secrets::SubclusterKeys;
use ecconfigd_git::refs::Author;
use ecconfigd_secrets::SecretKey;
use ecconfigd_state::{Command, Refs, SecretKeyChange, SecretKeyOperation};
use tokio::task::{self, JoinSet};
use tokio::time::timeout;

use super::key_file::RESTORE_HINT;
use crate::health::{Freshness, catch_up_unless_cut_off};
use crate::member::{Member, MembershipEntry};
use crate::proposal::submit::submit;
use crate::raft::MemberInfo;
use crate::transport::wire::{FETCH_SECRET_KEYS, STORE_SECRET_KEY};
use crate::transport::{LinkPurpose, PeerError};
use crate::{Error, Log, Submission};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The delays between attempts to get missing keys or to write the file.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), CHECK_INTERVAL);
/// How often the file is compared with the keys in memory.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Missing keys are reported after this many attempts, because the other members may still be starting.
const QUIET_ATTEMPTS: u32 = 4;

const MEMBERS_HINT: &str =
    "to see the state and version of each server, run `ecconfigd members` on one of them";

/// The cluster's keys for secrets. All methods block.
#[derive(Clone, Copy)]
pub struct Keyring<'a> {
    local: &'a Arc<Member>,
}

impl<'a> Keyring<'a> {
    /// The keys that belong to this log.
    pub fn of(log: &'a Log) -> Self {
        Self { local: &log.member }
    }

    /// The private keys of a subcluster, without asking the other members for those that this one lacks.
    pub fn local_keys(self, subcluster: &str) -> SubclusterKeys {
        let mut keys = SubclusterKeys::default();
        for (recipient, _) in self.local.machine.state.current().secret_keys.of(subcluster) {
            match self.local.key_file.get(&recipient) {
                Some(key) => keys.available.push((recipient, key)),
                None => keys.missing.push(recipient),
            }
        }
        keys
    }

    /// The private keys of a subcluster. Those that this member lacks are requested from the others.
    pub fn private_keys(self, subcluster: &str) -> SubclusterKeys {
        let keys = self.local_keys(subcluster);
        if keys.missing.is_empty() {
            return keys;
        }
        // Fetched keys are usable even if they cannot be written, and `sync_loop` reports that.
        let _ = self.local.block_on(async { Ok(fetch(self.local, keys.missing).await?) });
        self.local_keys(subcluster)
    }

    /// Generates a key, makes it the subcluster's current one, and returns its recipient. `replaces` is the recipient
    /// of the key that the caller expects to be current, or `None` if it expects no key.
    ///
    /// # Errors
    /// If too few members store the key, another key is current, or the change cannot be committed.
    pub fn create(
        self,
        subcluster: &str,
        replaces: Option<String>,
        author: Author,
        submission: Submission,
    ) -> Result<String, Error> {
        let key = SecretKey::generate();
        let recipient = key.recipient().to_string();
        // The private half goes first. Once the key is published, losing it would lose the secrets encrypted to it.
        self.local.block_on(distribute(self.local, key))?;
        let change = SecretKeyChange {
            subcluster: subcluster.to_owned(),
            recipient: recipient.clone(),
            operation: SecretKeyOperation::Create { replaces },
            author,
        };
        self.commit_change(change, submission)?;
        Ok(recipient)
    }

    /// Destroys an old key. `unchanged` holds the subcluster's `live_refs` as the caller has seen them. If one has
    /// moved since, a new commit may use the key. Other members erase the key as soon as they apply the entry.
    ///
    /// # Errors
    /// [`Stale`](ecconfigd_repository::Error::Stale) if a reference has moved.
    /// Also fails if the change cannot be committed.
    pub fn destroy(
        self,
        subcluster: &str,
        recipient: &str,
        unchanged: Refs,
        author: Author,
        submission: Submission,
    ) -> Result<(), Error> {
        let change = SecretKeyChange {
            subcluster: subcluster.to_owned(),
            recipient: recipient.to_owned(),
            operation: SecretKeyOperation::Destroy { unchanged },
            author,
        };
        self.commit_change(change, submission)
    }

    /// Waits until this member has every change that any member has acknowledged.
    ///
    /// # Errors
    /// [`Error::Unreplicated`] if there is no quorum.
    pub async fn catch_up(self) -> Result<(), Error> {
        if self.local.is_standalone() {
            return Ok(());
        }
        self.local.until_stopped(self.local.catch_up()).await.map_err(|_| {
            Error::Unreplicated(
                Message::new(
                    "no quorum: secrets are unavailable until a majority of the cluster's servers \
                     is up",
                )
                .hint(MEMBERS_HINT),
            )
        })
    }

    /// Like [`Self::catch_up`], for a request that a member may also serve without a quorum.
    pub async fn catch_up_unless_cut_off(self) -> Freshness {
        catch_up_unless_cut_off(self.local).await
    }

    /// Like [`Self::catch_up`], for a blocking thread.
    ///
    /// # Errors
    /// Same as [`Self::catch_up`].
    pub fn catch_up_blocking(self) -> Result<(), Error> {
        self.local.runtime.block_on(self.catch_up())
    }

    /// Commits the creation or destruction of a key, and then updates this member's key file.
    fn commit_change(self, change: SecretKeyChange, submission: Submission) -> Result<(), Error> {
        let local = self.local;
        // Reject the change now if the disk is full. Once it is appended, its write can only be retried.
        local.machine.state.reserve_space()?;
        local.block_on(submit(local, submission, Command::ChangeSecretKeys(change)))?;

        // Update the file before responding, so that a backup taken right afterwards has the change. The change is
        // committed even if this fails, and `sync_loop` reports and retries the failure.
        let _ = local.block_on(async {
            // `submit` stops waiting if this member is slow to apply the entry.
            self.catch_up().await?;
            Ok(update_key_file(local).await?)
        });
        Ok(())
    }
}

/// Brings this member's key file up to date with the state, which erases the keys that have been destroyed.
async fn update_key_file(local: &Arc<Member>) -> io::Result<()> {
    add_to_key_file(local, Vec::new()).await
}

/// Adds keys to this member's file, and brings it up to date with the state.
pub(crate) async fn add_to_key_file(local: &Arc<Member>, added: Vec<SecretKey>) -> io::Result<()> {
    let local = local.clone();
    let update = move || {
        local.key_file.update(&added, || {
            let state = local.machine.state.current();
            state.applied.is_some().then(|| state.secret_keys.clone())
        })
    };
    task::spawn_blocking(update).await.map_err(io::Error::other)?
}

/// The private keys for these recipients that this member has, for another member.
pub(crate) async fn export(local: &Arc<Member>, recipients: Vec<String>) -> Vec<String> {
    let local = local.clone();
    let read = move || {
        let keys = recipients.iter().filter_map(|recipient| local.key_file.get(recipient));
        keys.map(|key| key.expose()).collect()
    };
    task::spawn_blocking(read).await.unwrap_or_default()
}

/// Whether an entry of the membership is this server. A standalone server's entry keeps its first key.
fn is_local(local: &Member, id: u64, member: &MemberInfo) -> bool {
    id == local.id || member.key == local.key
}

struct MemberResponse {
    is_voter: bool,
    body: Result<Bytes, PeerError>,
}

/// Sends a request to each of the other members that are still trusted with private keys.
fn call_others(local: &Member, path: &'static str, request: &[u8]) -> JoinSet<MemberResponse> {
    let state = local.machine.state.current();
    let mut calls = JoinSet::new();
    for (id, MembershipEntry { info, is_voter }) in local.members() {
        // A revoked or replaced key stays in the membership until the leader has removed it.
        if is_local(local, id, &info) || state.admissions.has_other_key(&info.name, &info.key) {
            continue;
        }
        let link = local.machine.peers.link(&info, LinkPurpose::Control);
        let request = request.to_vec();
        calls.spawn(async move {
            MemberResponse { is_voter, body: link.call(path, request, REQUEST_TIMEOUT).await }
        });
    }
    calls
}

/// Stores a new key here and on a quorum.
async fn distribute(local: &Arc<Member>, key: SecretKey) -> Result<(), Error> {
    let request = serde_json::to_vec(&key.expose()).map_err(io::Error::other)?;
    add_to_key_file(local, vec![key]).await?;
    let mut voters = local.members();
    voters.retain(|_, member| member.is_voter);
    let is_local_voter = voters.iter().any(|(id, member)| is_local(local, *id, &member.info));
    let mut voters_with_key = usize::from(is_local_voter);
    let failure = |reason: String| {
        Error::Unreplicated(
            Message::new(format!("cannot create a key for secrets: {reason}")).hint(MEMBERS_HINT),
        )
    };
    // Waiting for all keeps the time short in which the loss of a few disks would lose the key.
    for response in call_others(local, STORE_SECRET_KEY, &request).join_all().await {
        match response.body {
            Ok(_) => voters_with_key += usize::from(response.is_voter),
            Err(error) => tracing::debug!("cannot send a key for secrets to a member: {error}"),
        }
    }
    if 2 * voters_with_key > voters.len() { Ok(()) } else { Err(failure("no quorum".into())) }
}

/// Requests keys from the other members, and stores those that they have.
async fn fetch(local: &Arc<Member>, mut missing: Vec<String>) -> io::Result<()> {
    let mut calls = call_others(local, FETCH_SECRET_KEYS, &serde_json::to_vec(&missing)?);
    let mut found = Vec::new();
    while !missing.is_empty()
        && let Some(call) = calls.join_next().await
    {
        let Ok(MemberResponse { body: Ok(response), .. }) = call else { continue };
        let keys: Vec<String> = serde_json::from_slice(&response).unwrap_or_default();
        for key in keys.iter().filter_map(|key| key.parse::<SecretKey>().ok()) {
            let recipient = key.recipient().to_string();
            if let Some(index) = missing.iter().position(|wanted| *wanted == recipient) {
                missing.swap_remove(index);
                found.push(key);
            }
        }
    }
    // Canceling requests repeatedly would close the connections.
    calls.detach_all();
    add_to_key_file(local, found).await
}

/// Brings this member's file up to date, with the keys that it lacks as far as other members have them.
pub(crate) async fn update_and_fetch_missing(local: &Arc<Member>) -> io::Result<()> {
    let written = update_key_file(local).await;
    let lacking = missing_recipients(local).await;
    if lacking.is_empty() { written } else { fetch(local, lacking).await }
}

/// The recipients of existing keys whose private halves this member lacks.
async fn missing_recipients(local: &Arc<Member>) -> Vec<String> {
    let local = local.clone();
    let find = move || {
        let state = local.machine.state.current();
        let existing = state.secret_keys.all().filter(|(_, record)| !record.is_destroyed);
        let missing = existing.filter(|(recipient, _)| local.key_file.get(recipient).is_none());
        missing.map(|(recipient, _)| recipient.to_owned()).collect()
    };
    task::spawn_blocking(find).await.unwrap_or_default()
}

/// Keeps this member's file in step with the state: erases destroyed keys and fetches missing ones.
pub(crate) async fn sync_loop(local: Arc<Member>) {
    let mut changed = local.machine.state.watch_secret_keys();
    let path = local.key_file.path().display().to_string();
    let mut failures = 0;
    loop {
        let written = update_and_fetch_missing(&local).await;
        let lacking = missing_recipients(&local).await;
        let problem = match (written, lacking.first()) {
            (Err(error), _) => Some(format!(
                "cannot write {path}, so it may lack new keys for secrets or contain destroyed ones; retrying: {error}"
            )),
            (Ok(()), Some(recipient)) => Some(format!(
                "this server lacks the private key for {recipient} and cannot get it from another member; retrying; \
                 if no member has it, {RESTORE_HINT}"
            )),
            (Ok(()), None) => None,
        };
        failures = if problem.is_some() { failures + 1 } else { 0 };
        if let Some(problem) = problem
            && failures == QUIET_ATTEMPTS
        {
            tracing::error!("{problem}");
        }
        let delay = if failures == 0 { CHECK_INTERVAL } else { BACKOFF.delay(failures - 1) };
        // The sender lives as long as the state.
        let _ = timeout(delay, changed.changed()).await;
    }
}
