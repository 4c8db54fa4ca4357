//! The server side of pack and object transfers.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_changes::ConfigStore;
use ecconfigd_git::protocol::{FetchRequest, Id};
use ecconfigd_repository::{
    Error, FetchResponse, Inbox, PushedPack, Ref, RemovedRepository, Spool, Subcluster,
};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use tokio::task;

use super::body;
use super::server::{ErrorResponse, unavailable};
use super::wire::{MemberBody, MissingObjects};

/// Stores the pack of a change that is about to be proposed. The pack is on disk before the response is sent.
pub async fn receive_pack(
    inbox: &Arc<Inbox>,
    spool_dir: &Path,
    pack: &str,
    request: Request<Incoming>,
) -> Result<Response<MemberBody>, ErrorResponse> {
    let bad_request = || {
        (
            StatusCode::BAD_REQUEST,
            "protocol error: a git pack was sent without its object count or length".to_owned(),
        )
    };
    let query = request.uri().query().unwrap_or_default();
    let number = |name: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(key, _)| *key == name)?;
        value.parse::<u64>().ok()
    };
    let objects =
        number("objects").and_then(|count| count.try_into().ok()).ok_or_else(bad_request)?;
    let length = number("length").ok_or_else(bad_request)?;
    let pushed = PushedPack { pack: pack.to_owned(), objects, length };
    let inbox = inbox.clone();
    let work = move |input: &mut dyn io::BufRead| inbox.receive(&pushed, input);
    let temporary_dir = body::spool_and_read(request.into_body(), spool_dir, work).await;
    let temporary_dir = temporary_dir.map_err(unavailable)?;
    // Removing the empty directory is slow, and the member need not wait for it.
    task::spawn_blocking(|| drop(temporary_dir));
    Ok(Response::new(body::empty()))
}

pub fn send_pack(inbox: &Inbox, pack: &str) -> Result<Response<MemberBody>, ErrorResponse> {
    let missing = || (StatusCode::NOT_FOUND, format!("this member does not have git pack {pack}"));
    let (pushed, file) = inbox.open_pack(pack).ok_or_else(missing)?;
    let mut response = Response::new(body::file(file));
    response.headers_mut().insert("objects", pushed.objects.into());
    response.headers_mut().insert("length", pushed.length.into());
    Ok(response)
}

/// Sends the objects that a member is missing.
pub async fn send_objects(
    store: &Arc<ConfigStore>,
    spool_dir: &Path,
    MissingObjects { subcluster, wants, haves }: MissingObjects,
) -> Result<Response<MemberBody>, ErrorResponse> {
    let store = store.clone();
    let wanted = wants.clone();
    let find = move || repository_with(&store, &subcluster, &wanted);
    let subcluster = task::spawn_blocking(find).await.map_err(unavailable)?.map_err(unavailable)?;
    let request = FetchRequest { wants, haves, done: true, ..FetchRequest::default() };
    send_fetch(subcluster, spool_dir, request).await
}

/// The repository from which to send these objects. A member that is behind may need those of a subcluster that has been
/// deleted since, because it cannot apply the deletion before the earlier changes. Blocks.
fn repository_with(
    store: &ConfigStore,
    name: &str,
    wants: &[Id],
) -> Result<Arc<Subcluster>, Error> {
    let has_objects = |subcluster: &Subcluster| {
        let found = subcluster.read(|repository| {
            let objects = repository.odb()?;
            Ok(wants.iter().all(|id| objects.exists((*id).into())))
        });
        found.unwrap_or(false)
    };
    let live = store.get(name);
    if live.as_deref().is_ok_and(has_objects) {
        return live;
    }
    let retained = RemovedRepository::all(store.dir())
        .into_iter()
        .filter(|removed| removed.name.as_str() == name)
        .filter_map(|removed| removed.open(store).ok())
        .find(has_objects);
    retained.map_or(live, |retained| Ok(retained.into()))
}

/// Sends the objects of a deleted subcluster, if this member retains it with these references.
pub async fn send_deleted(
    store: Arc<ConfigStore>,
    spool_dir: &Path,
    name: String,
    refs: Vec<Ref>,
) -> Result<Response<MemberBody>, ErrorResponse> {
    let wants = refs.iter().map(|(_, id)| *id).collect();
    let open = move || RemovedRepository::find(&store, &name, &refs)?.open(&store).ok();
    let found = task::spawn_blocking(open).await.map_err(unavailable)?;
    let found =
        found.ok_or_else(|| unavailable("this member has no copy of the deleted subcluster"))?;
    send_fetch(
        found.into(),
        spool_dir,
        FetchRequest { wants, done: true, ..FetchRequest::default() },
    )
    .await
}

/// Responds with the pack that git would receive for this fetch request.
async fn send_fetch(
    subcluster: Arc<Subcluster>,
    spool_dir: &Path,
    request: FetchRequest,
) -> Result<Response<MemberBody>, ErrorResponse> {
    let request = Arc::new(request);
    loop {
        let subcluster = subcluster.clone();
        let request = request.clone();
        let dir: PathBuf = spool_dir.to_owned();
        let should_continue = || true;
        let work = move || subcluster.fetch(&request, None, &dir, &should_continue);
        match task::spawn_blocking(work).await.map_err(unavailable)? {
            // Another pack must be built first. Wait for it, and then try again.
            Err(Error::InProgress(in_progress)) => in_progress.finished().await,
            Ok(FetchResponse { pack, .. }) => {
                let pack = pack.unwrap_or(Spool::Memory(Default::default()));
                return Ok(Response::new(body::spool(pack)));
            }
            Err(error) => return Err(unavailable(error)),
        }
    }
}
