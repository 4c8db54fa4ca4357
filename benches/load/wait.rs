//! Nodes that long poll for changes.

use std::time::Instant;

use bytes::Bytes;
use http_body_util::Full;
use hyper::Response;
use hyper::header::{ETAG, IF_NONE_MATCH};
use tokio::sync::mpsc::Sender;

use crate::peer::{Connection, Failure, Peer};

/// The longest long poll that the server allows, in seconds.
const POLL_SECONDS: u64 = 300;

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
            return Err("the long poll ended without a change".into());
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
