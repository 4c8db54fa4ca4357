//! Requests to other members, using one link per member and purpose.

use std::collections::{BTreeSet, HashMap};
use std::io::{self, BufRead};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::time::Duration;

use ecconfigd_changes::ConfigStore;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::repair;
use ecconfigd_repository::{Error, Inbox, PushedPack, Quarantine, Ref};
use ecconfigd_state::{SubclusterChange, SubclusterState};
use ecconfigd_tls::ServerTls;
use hyper::Method;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::timeout;

use super::body;
use super::link::{PeerError, PeerLink};
use super::wire::{MissingObjects, OBJECTS, PACKS, STATUS};
use crate::membership::Addresses;
use crate::raft::MemberInfo;

/// Timeout for transferring a pack or a repository's objects.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// Timeout for checking whether a member is up.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The purpose of a link. Separate links keep heartbeats from waiting behind packs.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum LinkPurpose {
    /// Short requests.
    Control,
    /// Node reports and rollout commands for the leader, which must not wait behind packs or delay heartbeats.
    Rollouts,
    /// Packs and objects.
    Bulk,
}

#[derive(PartialEq, Eq, Hash)]
struct LinkId {
    purpose: LinkPurpose,
    key: String,
    address: String,
}

/// The connections to the other members.
pub struct Peers {
    pub tls: Arc<ServerTls>,
    own_key: String,
    /// The directory for large bodies.
    pub(super) spool_dir: PathBuf,
    pub addresses: Arc<Addresses>,
    links: Mutex<HashMap<LinkId, Arc<PeerLink>>>,
}

impl Peers {
    /// `port` is the port on which this server listens.
    pub fn new(
        tls: Arc<ServerTls>,
        own_key: String,
        spool_dir: PathBuf,
        port: Arc<AtomicU16>,
    ) -> Self {
        let addresses = Arc::new(Addresses::new(port));
        let links = Mutex::default();
        Self { tls, own_key, spool_dir, addresses, links }
    }

    /// The link to a member. A changed address gets a new link.
    pub fn link(&self, member: &MemberInfo, purpose: LinkPurpose) -> Arc<PeerLink> {
        let mut links = self.links.lock();
        let id = LinkId { purpose, key: member.key.clone(), address: member.address.clone() };
        let new = || {
            let addresses = self.addresses.clone();
            Arc::new(PeerLink::new(member.clone(), addresses, self.tls.clone()))
        };
        links.entry(id).or_insert_with(new).clone()
    }

    /// Closes the connections to all servers except these members.
    pub fn retain_links(&self, members: &[MemberInfo]) {
        let mut links = self.links.lock();
        links.retain(|link, _| members.iter().any(|member| member.key == link.key));
    }

    /// A link to exactly the member's address. It is new, because an existing one may lead to another address, or to a
    /// server whose key has since changed.
    pub fn direct_link(&self, member: &MemberInfo) -> Arc<PeerLink> {
        Arc::new(PeerLink::new(member.clone(), Arc::default(), self.tls.clone()))
    }

    /// Whether the member responds at exactly this address.
    pub async fn responds(&self, member: &MemberInfo) -> bool {
        match self.direct_link(member).call(STATUS, b"0".into(), PROBE_TIMEOUT).await {
            // A rejection means that the member is up but does not know this server yet.
            Ok(_) | Err(PeerError::Rejected { .. }) => true,
            Err(_) => false,
        }
    }

    /// These members, excluding this server.
    pub fn others<'a>(
        &self,
        members: &'a [MemberInfo],
    ) -> impl Iterator<Item = &'a MemberInfo> + use<'a> {
        let own_key = self.own_key.clone();
        members.iter().filter(move |member| member.key != own_key)
    }

    /// Syncs the packs in this server's own inbox to its disk.
    pub async fn sync_own_inbox(&self, inbox: Arc<Inbox>) -> Result<(), PeerError> {
        let synced = task::spawn_blocking(move || inbox.sync()).await.map_err(io::Error::other);
        synced.flatten().map_err(|error| PeerError::Unreachable("the local disk".into(), error))
    }

    /// Sends a pack to a member. When this returns, the pack is on the member's disk.
    pub async fn send_pack(
        &self,
        member: &MemberInfo,
        inbox: &Inbox,
        pack: &str,
    ) -> Result<(), PeerError> {
        let Some((pushed, file)) = inbox.open_pack(pack) else { return Ok(()) };
        let PushedPack { objects, length, .. } = pushed;
        let path = format!("{PACKS}{pack}?objects={objects}&length={length}");
        let link = self.link(member, LinkPurpose::Bulk);
        let sent = link.send(Method::PUT, &path, body::file(file));
        let timed_out = |_| Err(PeerError::Timeout(member.name.clone()));
        timeout(TRANSFER_TIMEOUT, sent).await.unwrap_or_else(timed_out).map(drop)
    }

    /// Fetches a pack from the first of these members that has it. Returns whether any did.
    pub async fn fetch_pack(&self, members: &[MemberInfo], pack: &str, inbox: &Arc<Inbox>) -> bool {
        for member in self.others(members) {
            let fetched =
                timeout(TRANSFER_TIMEOUT, self.fetch_pack_from(member, pack, inbox)).await;
            match fetched {
                Ok(Ok(())) => return true,
                Ok(Err(error)) => tracing::debug!("cannot fetch pack {pack}: {error}"),
                Err(_) => tracing::debug!("fetching pack {pack} from {} timed out", member.name),
            }
        }
        false
    }

    /// Downloads a pack from one member into the inbox, where packs wait for their entries to be applied.
    async fn fetch_pack_from(
        &self,
        member: &MemberInfo,
        pack: &str,
        inbox: &Arc<Inbox>,
    ) -> io::Result<()> {
        let path = format!("{PACKS}{pack}");
        let link = self.link(member, LinkPurpose::Bulk);
        let response = link.send(Method::GET, &path, body::empty()).await;
        let response = response.map_err(io::Error::other)?;
        let number = |name| {
            let value = response.headers().get(name)?;
            value.to_str().ok()?.parse::<u64>().ok()
        };
        let (Some(objects), Some(length)) = (number("objects"), number("length")) else {
            return Err(io::Error::other(
                "protocol error: a member sent a git pack without its object count or length",
            ));
        };
        let objects = u32::try_from(objects).map_err(io::Error::other)?;
        let pushed = PushedPack { pack: pack.to_owned(), objects, length };
        let inbox = inbox.clone();
        body::spool_and_read(response.into_body(), &self.spool_dir, move |input| {
            inbox.receive(&pushed, input).map(drop)
        })
        .await
    }

    /// Fetches from a member the objects that are missing for the references in `wanted`.
    pub async fn fetch_objects(
        &self,
        member: &MemberInfo,
        store: &Arc<ConfigStore>,
        wanted: &SubclusterState,
    ) -> io::Result<()> {
        let worker = store.clone();
        let state = wanted.clone();
        let difference = move || repair::haves_and_missing(&worker, &state.name, &state.refs);
        let difference = task::spawn_blocking(difference).await?;
        let (haves, wants) = difference.map_err(io::Error::other)?;
        if wants.is_empty() {
            return Ok(());
        }
        let missing = MissingObjects { subcluster: wanted.name.clone(), wants, haves };
        let store = store.clone();
        let name = wanted.name.clone();
        self.get_objects(member, OBJECTS, &missing, move |input| {
            repair::import_pack(&store, &name, input)
        })
        .await
    }

    /// Fetches from a member all objects reachable from these references. This is for a damaged repository, so it does
    /// not rely on any object that is already here.
    pub async fn fetch_all(
        &self,
        member: &MemberInfo,
        store: &Arc<ConfigStore>,
        name: &str,
        refs: &[Ref],
    ) -> io::Result<()> {
        let wants: BTreeSet<Id> = refs.iter().map(|(_, id)| *id).collect();
        let wants = wants.into_iter().collect();
        let missing = MissingObjects { subcluster: name.to_owned(), wants, haves: Vec::new() };
        let store = store.clone();
        let name = name.to_owned();
        self.get_objects(member, OBJECTS, &missing, move |input| {
            repair::import_pack_offline(&store, &name, input)
        })
        .await
    }

    /// Creates a subcluster's repository with objects from a member. Clients see it only once it is complete.
    pub async fn fetch_new_repository(
        &self,
        member: &MemberInfo,
        store: &Arc<ConfigStore>,
        creation: &SubclusterChange,
    ) -> io::Result<()> {
        let wants: BTreeSet<Id> = creation.updates().iter().map(|update| update.new).collect();
        let wants = wants.into_iter().collect();
        let missing =
            MissingObjects { subcluster: creation.subcluster.clone(), wants, haves: Vec::new() };
        let store = store.clone();
        let creation = creation.clone();
        self.get_objects(member, OBJECTS, &missing, move |input| {
            let objects = Quarantine::receive_standalone(store.dir(), input)?;
            store.apply(&creation, Some(&objects)).map(drop)
        })
        .await
    }

    /// Requests a pack, and passes it to `import` on a thread that may block.
    pub async fn get_objects(
        &self,
        member: &MemberInfo,
        path: &str,
        missing: &impl serde::Serialize,
        import: impl FnOnce(&mut dyn BufRead) -> Result<(), Error> + Send + 'static,
    ) -> io::Result<()> {
        let request = serde_json::to_vec(missing)?;
        let link = self.link(member, LinkPurpose::Bulk);
        let fetched = async {
            let response = link.send(Method::POST, path, body::bytes(request)).await;
            let body = response.map_err(io::Error::other)?.into_body();
            body::spool_and_read(body, &self.spool_dir, import).await
        };
        let timed_out = |_| Err(io::Error::from(io::ErrorKind::TimedOut));
        timeout(TRANSFER_TIMEOUT, fetched).await.unwrap_or_else(timed_out)
    }
}
