//! Concurrent clients that each commit as soon as their previous commit is acknowledged.

use std::path::Path;
use std::time::Instant;

use bytes::Bytes;
use git2::Oid;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::clock::micros;
use crate::commit::{self, BOOT, Source};
use crate::etcd;
use crate::peer::{Failure, Peer};

/// Each of `count` clients pushes `each` commits to its own branch. All pushes are prepared in advance.
pub async fn to_branches(
    peer: &Peer,
    clone: &Path,
    count: usize,
    each: usize,
) -> Result<Value, Failure> {
    let source = Source::open(clone)?;
    let mut pushers = Vec::new();
    for number in 0..count {
        let name = format!("refs/heads/{}-{number}", std::process::id());
        let pushes = prepare(&source, &name, each)?;
        let mut connection = commit::log_in(peer).await?;
        pushers.push(async move {
            for push in pushes {
                commit::send(&mut connection, push).await?;
            }
            Ok(())
        });
    }
    Ok(json!({ "micros": run_all(pushers).await? }))
}

/// Like [`to_branches`], with each client putting to its own key in etcd.
pub async fn to_etcd(
    peer: &Peer,
    count: usize,
    each: usize,
    bytes: usize,
) -> Result<Value, Failure> {
    let mut clients = Vec::new();
    for client in 0..count {
        let peer = peer.clone();
        let connection = peer.connect_http2().await?;
        clients.push(async move {
            for number in 0..each {
                let key = format!("/config/{client}");
                let value = format!("{number:0bytes$x}");
                etcd::put_value(&peer, &connection, key.as_bytes(), value.as_bytes()).await?;
            }
            Ok(())
        });
    }
    Ok(json!({ "micros": run_all(clients).await? }))
}

fn prepare(source: &Source, name: &str, count: usize) -> Result<Vec<Bytes>, Failure> {
    let mut old = Oid::ZERO_SHA1;
    let mut parent = source.repository.refname_to_id(BOOT)?;
    let next = |_| {
        let (commit, push) = source.push(name, old, parent)?;
        (old, parent) = (commit, commit);
        Ok(push)
    };
    (0..count).map(next).collect()
}

/// Runs the clients concurrently, and returns the microseconds until all have finished.
async fn run_all(
    clients: Vec<impl Future<Output = Result<(), Failure>> + Send + 'static>,
) -> Result<i64, Failure> {
    let started = Instant::now();
    JoinSet::from_iter(clients).join_all().await.into_iter().collect::<Result<(), _>>()?;
    Ok(micros(started, Instant::now()))
}
