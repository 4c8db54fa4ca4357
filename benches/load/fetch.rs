//! Nodes that fetch the same commit concurrently.

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ecconfigd_git::protocol::{Id, encode_fetch};
use http_body_util::{BodyExt, Full};
use hyper::Response;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use serde_json::{Value, json};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::clock::{micros, sorted};
use crate::peer::{Connection, Failure, Peer};

/// The pack header must be within this many bytes of the start of the response.
const PREFIX_BYTES: usize = 16 << 10;

/// The result of one node's fetch.
struct Fetched {
    done: Instant,
    bytes: usize,
    objects: u32,
}

/// All nodes connect and log in before the first one fetches.
pub async fn concurrent(
    peer: &Peer,
    want: &str,
    have: Option<&str>,
    count: usize,
) -> Result<Value, Failure> {
    let id = |hex: &str| Id::from_hex(hex.as_bytes()).ok_or("invalid commit ID");
    let haves: Vec<Id> = have.map(id).transpose()?.into_iter().collect();
    let body = Bytes::from(encode_fetch(&[id(want)?], &haves));
    let start = Arc::new(Barrier::new(count + 1));
    let mut nodes = JoinSet::new();
    for _ in 0..count {
        let connection = log_in(peer).await?;
        nodes.spawn(node(connection, body.clone(), start.clone()));
    }
    start.wait().await;
    let started = Instant::now();
    let mut all = Vec::with_capacity(count);
    while let Some(fetched) = nodes.join_next().await {
        all.push(fetched??);
    }
    let first = all.first().ok_or("--count must be at least 1")?;
    let bytes = first.bytes;
    let objects = first.objects;
    let times = all.iter().map(|fetched| micros(started, fetched.done)).collect();
    Ok(json!({ "bytes": bytes, "objects": objects, "micros": sorted(times) }))
}

async fn log_in(peer: &Peer) -> Result<Connection, Failure> {
    let mut connection = peer.connect().await?;
    let refs = connection.path("info/refs?service=git-upload-pack");
    let request = connection.request(&refs).header("git-protocol", "version=2");
    let request = request.body(Full::default())?;
    connection.call(request).await?;
    Ok(connection)
}

async fn node(
    mut connection: Connection,
    body: Bytes,
    start: Arc<Barrier>,
) -> Result<Fetched, Failure> {
    let request = connection
        .request(&connection.path("git-upload-pack"))
        .method("POST")
        .header("git-protocol", "version=2")
        .header(CONTENT_TYPE, "application/x-git-upload-pack-request")
        .body(Full::new(body))?;
    start.wait().await;
    read_response(connection.send(request).await?).await
}

/// Keeps only the first and last bytes, to verify that the response is a complete pack.
async fn read_response(response: Response<Incoming>) -> Result<Fetched, Failure> {
    let status = response.status();
    let mut body = response.into_body();
    let mut prefix = Vec::new();
    let mut end = Vec::new();
    let mut bytes = 0;
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        let remaining = PREFIX_BYTES.saturating_sub(prefix.len()).min(data.len());
        prefix.extend_from_slice(&data[..remaining]);
        bytes += data.len();
        // The final packet may span two frames.
        end.extend_from_slice(&data[data.len().saturating_sub(4)..]);
        end.drain(..end.len().saturating_sub(4));
    }
    let done = Instant::now();
    let objects = objects(&prefix).filter(|_| end.ends_with(b"0000"));
    match objects {
        Some(objects) => Ok(Fetched { done, bytes, objects }),
        None => Err(format!("{status}: {}", String::from_utf8_lossy(&prefix)).into()),
    }
}

/// The object count in the pack header.
fn objects(prefix: &[u8]) -> Option<u32> {
    let head = prefix.windows(12).find(|window| window.starts_with(b"PACK\0\0\0\x02"))?;
    head.last_chunk().map(|count| u32::from_be_bytes(*count))
}
