//! `GET NAME/BRANCH/PATH`: a file or a directory at a revision.

mod cache;
pub(crate) mod conditional;
mod directory;
mod large;

use std::sync::Arc;

use bytes::Bytes;
use ecconfigd_api::{IndexEntry, IndexKind};
use ecconfigd_base::supervisor;
use ecconfigd_control::limits::LARGE_FILE;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::{Body, JSON, TEXT, redirect};
use ecconfigd_policy::access::Action;
use ecconfigd_repository::{
    self as repository, BOOT, Blob, Head, PathContent, ResolvedRevision, Snapshot, Subcluster,
    browse, is_text,
};
use hyper::header::HeaderMap;
use hyper::{Response, Uri};

use self::cache::FileCache;
use self::conditional::{FileContent, Representation, add_commit};
use self::directory::{DirectoryIndex, index_entry};
use self::large::LargeFiles;
use crate::Server;
use crate::endpoints::url::FileUrl;
use crate::endpoints::{Call, HandlerResult};

const BINARY: &str = "application/octet-stream";

/// The cached files and the copies of large files.
#[derive(Default)]
pub(crate) struct FileService {
    cache: Arc<FileCache>,
    large: Arc<LargeFiles>,
}

impl FileService {
    pub(crate) fn start_tasks(&self) {
        tokio::spawn(supervisor::task("file cache", self.cache.clone().expire()));
    }
}

/// A request for a path below a subcluster's URL.
pub(crate) struct FileRequest<'a> {
    pub(crate) file: &'a FileUrl,
    pub(crate) uri: &'a Uri,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) caller: &'a Caller,
}

pub(crate) async fn redirect_to_list(_: Call<'_>) -> HandlerResult {
    Ok(redirect("/config/"))
}

pub(crate) async fn list_repositories(call: Call<'_>) -> HandlerResult {
    let visible = call.app.store.names().into_iter().filter(|name| call.caller.sees(name.as_str()));
    let entries = visible
        .map(|name| IndexEntry {
            name: name.to_string(),
            kind: IndexKind::Directory,
            size: None,
            id: None,
        })
        .collect();
    let index = DirectoryIndex { title: "config", revision: None, heading: None, entries };
    Ok(index.respond(call.request.headers()))
}

/// Responds with a file, a directory listing, the list of branches, or a redirect.
///
/// # Errors
/// If the path does not exist or cannot be read, or no worker becomes free in time.
pub(crate) async fn get(
    server: &Server,
    subcluster: Arc<Subcluster>,
    request: FileRequest<'_>,
) -> HandlerResult {
    if request.file.path.is_empty() {
        return if request.file.has_trailing_slash {
            Ok(branches(&subcluster, request.headers))
        } else {
            Ok(add_slash(request.uri))
        };
    }

    let snapshot = subcluster.snapshot();
    let (branch, path) = split_branch(&snapshot, &request.file.path)?;
    if branch == "running" {
        let action = Action::ReadUncommitted(subcluster.name().as_str());
        server.app.authorize(request.caller.actor(), action)?;
    }
    if request.file.revision.is_none()
        && !request.file.has_trailing_slash
        && let Some(key) = newest_key(&snapshot, branch, path)
        && let Some(file) = server.files.cache.get(&key)
    {
        return file.respond(request.headers);
    }
    // Boxed to keep the future of every request small.
    Box::pin(read(server, subcluster, &request, branch, path)).await
}

/// Handles a cache miss.
async fn read(
    server: &Server,
    subcluster: Arc<Subcluster>,
    request: &FileRequest<'_>,
    branch: &str,
    path: &str,
) -> HandlerResult {
    let (resolved, found, author) = {
        let branch = branch.to_owned();
        let path = path.to_owned();
        let revision = request.file.revision.clone();
        let subcluster = subcluster.clone();
        let read = move || {
            let resolved = subcluster.resolve_revision(&branch, revision.as_deref())?;
            let found = subcluster.read_path(&resolved, &path, LARGE_FILE)?;
            let author = match found {
                PathContent::Directory(_) => Some(browse::author_of(&subcluster, resolved.commit)?),
                _ => None,
            };
            Ok::<_, repository::Error>((resolved, found, author))
        };
        server.app.pools.reads.run_for(request.caller, read).await??
    };

    let mut response = match found {
        PathContent::Directory(_) if !request.file.has_trailing_slash => add_slash(request.uri),
        PathContent::Directory(entries) => DirectoryIndex {
            title: &request.file.path,
            revision: request.file.revision.as_deref(),
            heading: author.map(|author| heading(&server.app, &subcluster, &resolved, &author)),
            entries: entries.into_iter().map(index_entry).collect(),
        }
        .respond(request.headers),
        PathContent::File(_) | PathContent::Large(..) if request.file.has_trailing_slash => {
            let text = format!(
                "\"{}\" is a file, not a directory (remove the trailing slash)",
                request.file.path.escape_default()
            );
            return Err(repository::Error::NotFound(text.into()).into());
        }
        PathContent::File(blob) => {
            let file = Arc::new(file(path, blob, &resolved));
            if request.file.revision.is_none() {
                let key = cache::Key {
                    commit: resolved.commit,
                    revision: resolved.revision,
                    path: path.to_owned(),
                };
                server.files.cache.insert(key, &file);
            }
            return file.respond(request.headers);
        }
        PathContent::Large(id, length) => {
            return large(server, subcluster, request, &resolved, id, length, path).await;
        }
    };
    add_commit(response.headers_mut(), resolved.commit, resolved.revision);
    Ok(response)
}

/// The revision and its author, followed by the account that pushed it if they differ.
fn heading(
    app: &App,
    subcluster: &Subcluster,
    resolved: &ResolvedRevision,
    author: &str,
) -> String {
    let revision = match resolved.revision {
        Some(number) => format!("Revision {number}"),
        None => format!("Commit {:.7}", resolved.commit),
    };
    format!("{revision}: {}", app.attribution(subcluster.name().as_str(), resolved.commit, author))
}

/// Responds with a file that is too large to hold in memory for each client.
async fn large(
    server: &Server,
    subcluster: Arc<Subcluster>,
    request: &FileRequest<'_>,
    resolved: &ResolvedRevision,
    id: Id,
    length: u64,
    path: &str,
) -> HandlerResult {
    let represent = |content_type, content| {
        Representation::new(content_type, content, id, resolved.time)
            .at(resolved.commit, resolved.revision)
    };
    // Avoid reading the file if the client already has it.
    let representation = represent(BINARY, FileContent::Memory(Bytes::new()));
    if let Some(not_modified) = representation.not_modified(request.headers) {
        return Ok(not_modified);
    }

    let copy = server.files.large.find(id);
    let file = match copy {
        Some(file) => file,
        None => {
            let worker = server.app.clone();
            let large = server.files.large.clone();
            let client = request.caller.client;
            let create = move || large.get(&subcluster, id, length, client, &worker.spool_dir);
            server.app.pools.large_reads.run_for(request.caller, create).await??
        }
    };
    represent(content_type(path, file.is_text), FileContent::Large(file)).respond(request.headers)
}

/// The cache key of a file in the newest commit of a branch.
fn newest_key(snapshot: &Snapshot, branch: &str, path: &str) -> Option<cache::Key> {
    let newest = snapshot.branch(branch)?;
    let is_live = |head: &Head| newest.name == BOOT && head.commit == newest.target;
    let revision = snapshot.head.filter(is_live).map(|head| head.revision);
    Some(cache::Key { commit: newest.target, revision, path: path.to_owned() })
}

/// Splits a path into a branch and the path within it. Branch names may contain slashes, but git does not allow one
/// branch name to be a directory prefix of another.
fn split_branch<'a>(snapshot: &Snapshot, path: &'a str) -> Result<(&'a str, &'a str), Error> {
    let ends = path.match_indices('/').map(|(index, _)| index).chain([path.len()]);
    for end in ends {
        let (branch, rest) = path.split_at(end);
        if snapshot.branch(branch).is_some() {
            return Ok((branch, rest.trim_start_matches('/')));
        }
    }
    let text = format!("\"{}\" does not start with the name of a branch", path.escape_default());
    Err(repository::Error::NotFound(text.into()).into())
}

fn file(path: &str, blob: Blob, resolved: &ResolvedRevision) -> Representation {
    let Blob { id, content } = blob;
    let content_type = content_type(path, is_text(&content));
    let content = FileContent::Memory(content.into());
    Representation::new(content_type, content, id, resolved.time)
        .at(resolved.commit, resolved.revision)
}

/// Chooses between text, JSON and binary. Never returns a type that a browser would execute.
fn content_type(path: &str, is_text: bool) -> &'static str {
    if !is_text {
        BINARY
    } else if path.ends_with(".json") {
        JSON
    } else {
        TEXT
    }
}

fn branches(subcluster: &Subcluster, headers: &HeaderMap) -> Response<Body> {
    let snapshot = subcluster.snapshot();
    let branches = snapshot.refs().iter().filter_map(|reference| {
        let name = reference.name.strip_prefix("refs/heads/")?;
        Some(IndexEntry {
            name: name.to_owned(),
            kind: IndexKind::Directory,
            size: None,
            id: Some(reference.target),
        })
    });
    DirectoryIndex {
        title: subcluster.name().as_str(),
        revision: None,
        heading: None,
        entries: branches.collect(),
    }
    .respond(headers)
}

/// Redirects to the same URL with a trailing slash, which the relative links in a listing need.
fn add_slash(uri: &Uri) -> Response<Body> {
    // A relative redirect also works behind a proxy.
    let last = uri.path().rsplit('/').next().unwrap_or_default();
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    // The leading dot keeps a name such as `a:b` from being parsed as a scheme, or `\\b` as a host.
    redirect(&format!("./{last}/{query}"))
}
