//! Simulated nodes that speak the protocol of `eccfg watch`, without files or mail servers.
//!
//! | command | output |
//! |---|---|
//! | `connect` | all nodes reconnect; microseconds until each node's first response |
//! | `poll` | the same on existing connections, as after a long poll times out |
//! | `follow` | microseconds until half of the nodes learn of a new revision, and until they must revert it |
//!
//! For `follow`, the last of those nodes reports a failure, and the second set of times starts there.

use std::io;
use std::time::{Duration, Instant};

use http_body_util::Full;
use hyper::header::{ETAG, IF_NONE_MATCH, USER_AGENT};
use serde_json::{Value, json};
use tokio::sync::mpsc::channel;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use crate::clock::{micros, sorted};
use crate::peer::{Connection, Failure, Peer};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The time limit for each command.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Nodes must retry, because the server limits concurrent handshakes.
const MAX_ATTEMPTS: usize = 50;

/// A simulated node.
pub struct Node {
    name: String,
    peer: Peer,
    connection: Option<Connection>,
    /// The commits of `default` and `global`.
    commits: [String; 2],
    etag: String,
}

impl Node {
    /// Registers a key if `has_key` is set, but does not poll yet.
    pub async fn new(peer: &Peer, number: usize, has_key: bool) -> Result<Self, Failure> {
        let name = format!("mta{number}");
        let peer = if has_key { peer.with_key(&name).await? } else { peer.clone() };
        let (commits, etag) = (Default::default(), "\"\"".to_owned());
        Ok(Self { name, peer, connection: None, commits, etag })
    }

    /// Reports and adopts the assigned commits. Returns whether the revision of `default` changed.
    pub async fn poll(&mut self, query: &str) -> Result<bool, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.peer.connect().await?,
        };
        let Self { name, commits: [own, global], .. } = self;
        let path = format!(
            "/subclusters?name=default&name=global&node={name}&rollouts={name}&commit={own}&commit={global}&instance=1234567&version={VERSION}&confirmed=yes&{query}"
        );
        let request = connection.request(&path).method("POST").header(IF_NONE_MATCH, &self.etag);
        let request = request.header(USER_AGENT, format!("eccfg/{VERSION}"));
        let response = connection.call(request.body(Full::default())?).await?;
        self.connection = Some(connection);
        if response.status() == 304 {
            return Ok(false);
        }
        self.etag = response.headers()[ETAG].to_str()?.to_owned();
        let heads: Value = serde_json::from_slice(response.body())?;
        let assigned =
            [0, 1].map(|part| heads[part]["commit"].as_str().unwrap_or_default().to_owned());
        Ok(std::mem::replace(&mut self.commits, assigned)[0] != self.commits[0])
    }

    /// Reconnects, as real nodes do, if the server rejects or closes the connection.
    async fn poll_with_retries(&mut self, query: &str) -> Result<bool, Failure> {
        for _ in 1..MAX_ATTEMPTS {
            match self.poll(query).await {
                Err(_) => sleep(Duration::from_millis(200)).await,
                result => return result,
            }
        }
        self.poll(query).await
    }

    async fn wait_for_revision(&mut self) -> Result<Instant, Failure> {
        while !self.poll_with_retries("reload=ok&wait=300").await? {}
        Ok(Instant::now())
    }
}

/// Creates `count` nodes and runs commands from standard input until it ends or the command is `follow`.
pub async fn run(peer: Peer, count: usize, has_keys: bool) -> Result<Value, Failure> {
    let mut nodes = Vec::new();
    for number in 0..count {
        nodes.push(Node::new(&peer, number, has_keys).await?);
    }
    while let Some(command) = spawn_blocking(|| io::stdin().lines().next()).await? {
        match &*command? {
            "follow" => return timeout(TIMEOUT, follow(nodes)).await?,
            "connect" => nodes.iter_mut().for_each(|node| node.connection = None),
            _ => {}
        }
        println!("{}", timeout(TIMEOUT, poll_all(&mut nodes)).await??);
    }
    // The caller has closed the pipes, so do not print a result.
    std::process::exit(0)
}

async fn poll_all(nodes: &mut Vec<Node>) -> Result<Value, Failure> {
    let (started, mut times) = (Instant::now(), Vec::new());
    let poll = |mut node: Node| async { node.poll_with_retries("reload=ok").await.map(|_| node) };
    let mut polls: JoinSet<_> = nodes.drain(..).map(poll).collect();
    while let Some(node) = polls.join_next().await {
        nodes.push(node??);
        times.push(micros(started, Instant::now()));
    }
    Ok(sorted(times))
}

async fn follow(nodes: Vec<Node>) -> Result<Value, Failure> {
    let (started, half) = (Instant::now(), nodes.len() / 2);
    let (sender, mut notifications) = channel(nodes.len());
    for mut node in nodes {
        let sender = sender.clone();
        tokio::spawn(async move {
            _ = sender.send(node.wait_for_revision().await.map(|when| (when, node))).await
        });
    }
    let (mut times, mut reverting) = (Vec::new(), JoinSet::new());
    let mut failing = loop {
        let (when, mut node) =
            notifications.recv().await.ok_or("all nodes have stopped polling")??;
        times.push(micros(started, when));
        if times.len() == half {
            break node;
        }
        reverting.spawn(async move { node.wait_for_revision().await });
    };
    let failed = Instant::now();
    failing.poll_with_retries("reload=failed").await?;
    let reverted = reverting.join_all().await.into_iter().map(|when| Ok(micros(failed, when?)));
    let reverted = sorted(reverted.collect::<Result<_, Failure>>()?);
    Ok(json!({ "notified": sorted(times), "reverted": reverted }))
}
