//! Commits by pushing directly, without the overhead of a client process.

use std::path::Path;
use std::time::Instant;

use bytes::Bytes;
use ecconfigd_git::protocol::{Band, Id, PushReport, RefCommand, SidebandReader, encode_push_head};
use git2::build::TreeUpdateBuilder;
use git2::{FileMode, ObjectType, Oid, Repository, Signature, TreeWalkMode};
use http_body_util::Full;
use hyper::header::CONTENT_TYPE;
use serde_json::{Value, json};

use crate::clock::micros;
use crate::peer::{Connection, Failure, Peer};

pub const BOOT: &str = "refs/heads/boot";

/// Commits one-file changes to `boot`.
pub struct Committer {
    source: Source,
    connection: Connection,
}

/// The clone in which commits are created.
pub struct Source {
    pub repository: Repository,
    paths: Vec<String>,
}

/// An acknowledged commit.
pub struct Acknowledged {
    pub commit: Oid,
    pub parent: Oid,
    /// The size of the push request.
    pub bytes: usize,
    pub sent: Instant,
    pub acknowledged: Instant,
}

/// Sends `count` commits, each after the previous one has been acknowledged.
pub async fn sequential(peer: Peer, clone: &Path, count: usize) -> Result<Value, Failure> {
    let mut committer = Committer::new(&peer, clone).await?;
    let mut commits = Vec::with_capacity(count);
    for _ in 0..count {
        let done = committer.commit().await?;
        commits.push(json!({
            "commit": done.commit.to_string(),
            "parent": done.parent.to_string(),
            "bytes": done.bytes,
            "micros": micros(done.sent, done.acknowledged),
        }));
    }
    Ok(json!(commits))
}

impl Committer {
    pub async fn new(peer: &Peer, clone: &Path) -> Result<Self, Failure> {
        Ok(Self { source: Source::open(clone)?, connection: log_in(peer).await? })
    }

    pub async fn commit(&mut self) -> Result<Acknowledged, Failure> {
        let parent = self.source.repository.refname_to_id(BOOT)?;
        let (commit, push) = self.source.push(BOOT, parent, parent)?;
        let bytes = push.len();
        let sent = Instant::now();
        send(&mut self.connection, push).await?;
        let acknowledged = Instant::now();
        self.source.repository.reference(BOOT, commit, true, "")?;
        Ok(Acknowledged { commit, parent, bytes, sent, acknowledged })
    }
}

impl Source {
    pub fn open(clone: &Path) -> Result<Self, Failure> {
        let repository = Repository::open_bare(clone)?;
        Ok(Self { paths: files(&repository)?, repository })
    }

    /// Creates a commit that changes one file, and the push request that updates the ref `name` from `old` to it.
    pub fn push(&self, name: &str, old: Oid, parent: Oid) -> Result<(Oid, Bytes), Failure> {
        // Spread the changes over the tree, as real ones are.
        let hash = parent.as_bytes()[..8].iter().fold(0, |n, &b| n << 8 | usize::from(b));
        let path = Path::new(&self.paths[hash % self.paths.len()]);
        let commit = self.create_commit(parent, path, name)?;
        let [old, new] = [old, commit].map(Id::from);
        let mut body = encode_push_head(&RefCommand { old, new, name: name.into() }, &[]);
        body.extend_from_slice(&self.pack(commit, path)?);
        Ok((commit, body.into()))
    }

    fn create_commit(&self, parent: Oid, path: &Path, name: &str) -> Result<Oid, Failure> {
        let repository = &self.repository;
        let parent = repository.find_commit(parent)?;
        let tree = parent.tree()?;
        let old = tree.get_path(path)?.to_object(repository)?.peel_to_blob()?;
        let content = [old.content(), format!("# {name} {}\n", parent.id()).as_bytes()].concat();
        let blob = repository.blob(&content)?;
        let tree = TreeUpdateBuilder::new()
            .upsert(path, blob, FileMode::Blob)?
            .create_updated(repository, &tree)?;
        let tree = repository.find_tree(tree)?;
        let signature = Signature::now("bench", "bench@localhost")?;
        Ok(repository.commit(None, &signature, &signature, "Change a file", &tree, &[&parent])?)
    }

    fn pack(&self, commit: Oid, path: &Path) -> Result<git2::Buf, Failure> {
        let tree = self.repository.find_commit(commit)?.tree()?;
        let mut builder = self.repository.packbuilder()?;
        builder.insert_object(commit, None)?;
        builder.insert_object(tree.id(), None)?;
        for path in path.ancestors().filter(|path| !path.as_os_str().is_empty()) {
            builder.insert_object(tree.get_path(path)?.id(), None)?;
        }
        let mut pack = git2::Buf::new();
        builder.write_buf(&mut pack)?;
        Ok(pack)
    }
}

/// Connects and sends one request, because an account's first password check is deliberately slow.
pub async fn log_in(peer: &Peer) -> Result<Connection, Failure> {
    let mut connection = peer.connect().await?;
    let refs = connection.path("info/refs?service=git-receive-pack");
    let request = connection.request(&refs).body(Full::default())?;
    connection.call(request).await?;
    Ok(connection)
}

/// Sends a push, and fails if it is rejected.
pub async fn send(connection: &mut Connection, push: Bytes) -> Result<(), Failure> {
    let request = connection
        .request(&connection.path("git-receive-pack"))
        .method("POST")
        .header(CONTENT_TYPE, "application/x-git-receive-pack-request")
        .body(Full::new(push))?;
    check_accepted(connection.call(request).await?.body())
}

fn check_accepted(body: &[u8]) -> Result<(), Failure> {
    let mut bands = SidebandReader::new(body);
    let mut report = Vec::new();
    while let Some((band, content)) = bands.packet()? {
        if band == Band::Data {
            report.extend_from_slice(content);
        }
    }
    let PushReport { unpack, results } = PushReport::parse(&report)?;
    unpack?;
    match results.into_iter().find_map(|result| result.rejection) {
        Some(rejection) => Err(rejection.into()),
        None => Ok(()),
    }
}

fn files(repository: &Repository) -> Result<Vec<String>, Failure> {
    let tree = repository.find_reference(BOOT)?.peel_to_tree()?;
    let mut paths = Vec::new();
    tree.walk(TreeWalkMode::PreOrder, |directory, entry| {
        if let (Some(ObjectType::Blob), Ok(name)) = (entry.kind(), entry.name()) {
            paths.push(format!("{directory}{name}"));
        }
        0
    })?;
    Ok(paths)
}
