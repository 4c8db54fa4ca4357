//! Nodes that long poll for changes.

use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::Response;
use hyper::header::{ETAG, IF_NONE_MATCH};
use serde_json::{Value, json};
use tokio::sync::mpsc::Sender;

use crate::peer::{Connection, Failure, Peer};

/// The longest long poll that the server allows, in seconds.
const POLL_SECONDS: u64 = 300;
/// A server without long polling responds well within this time.
const PROBE_TIME: Duration = Duration::from_secs(1);
/// The output if the server does not support long polling.
pub const UNSUPPORTED: &str = "unsupported";

/// A node that long polls one subcluster.
pub struct Node {
    connection: Connection,
    path: String,
    etag: String,
}

impl Node {
    /// Connects and fetches the subcluster's current ETag.
    pub async fn new(peer: &Peer) -> Result<Self, Failure> {
        let name = peer.path.rsplit('/').next().unwrap_or_default();
        let path = format!("/subclusters?name={name}");
        let mut connection = peer.connect().await?;
        let request = connection.request(&path).body(Full::default())?;
        let etag = etag_of(&connection.call(request).await?)?;
        Ok(Self { connection, path, etag })
    }

    /// Long polls until the subcluster changes, and returns the time of the response.
    pub async fn wait(&mut self) -> Result<Instant, Failure> {
        let path = format!("{}&wait={POLL_SECONDS}", self.path);
        let request = self.connection.request(&path).header(IF_NONE_MATCH, &self.etag);
        let response = self.connection.call(request.body(Full::default())?).await?;
        let notified = Instant::now();
        if response.status() == 304 {
            return Err(UNSUPPORTED.into());
        }
        self.etag = etag_of(&response)?;
        Ok(notified)
    }

    /// Long polls repeatedly, and sends the time of each response to the channel.
    pub async fn keep_waiting(mut self, notified: Sender<Result<Instant, Failure>>) {
        loop {
            let response = self.wait().await;
            let has_failed = response.is_err();
            if notified.send(response).await.is_err() || has_failed {
                return;
            }
        }
    }
}

fn etag_of(response: &Response<Bytes>) -> Result<String, Failure> {
    let etag = response.headers().get(ETAG).ok_or("the response has no ETag")?;
    Ok(etag.to_str()?.to_owned())
}

/// Whether the server supports long polling.
pub async fn is_supported(peer: &Peer) -> Result<bool, Failure> {
    let mut node = Node::new(peer).await?;
    Ok(tokio::time::timeout(PROBE_TIME, node.wait()).await.is_err())
}

/// Keeps `count` nodes long polling until standard input ends.
pub async fn until_stdin_closes(peer: Peer, count: usize) -> Result<Value, Failure> {
    if !is_supported(&peer).await? {
        return Ok(json!(UNSUPPORTED));
    }
    let (sender, mut notified) = tokio::sync::mpsc::channel(count);
    for _ in 0..count {
        tokio::spawn(Node::new(&peer).await?.keep_waiting(sender.clone()));
    }
    // The last nodes' requests are still in flight.
    tokio::time::sleep(PROBE_TIME).await;
    println!("{}", json!("waiting"));
    tokio::task::spawn_blocking(|| io::read_to_string(io::stdin())).await??;
    match notified.try_recv() {
        Ok(Err(failure)) => Err(failure),
        Ok(Ok(_)) => Err("a node was notified although nothing changed".into()),
        Err(_) => Ok(json!(count)),
    }
}
