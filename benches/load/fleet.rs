//! Simulated nodes that speak the protocol of `eccfg watch`, without files or mail servers.
//!
//! | command | output |
//! |---|---|
//! | `connect` | all nodes reconnect; microseconds until each node's first response |
//! | `poll` | the same on existing connections, as after a long poll times out |
//! | `follow` | microseconds until half of the nodes learn of a new revision, and until they must revert it |
//!
//! For `follow`, the revision fails on the last of those nodes, and the second set of times starts with its report.

use std::io;
use std::time::{Duration, Instant};

use ecconfigd_api::{
    AgentReport, Assignment, HandledAssignment, NodeReport, Obstacle, SubclusterHead,
};
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, ETAG, IF_NONE_MATCH, USER_AGENT};
use serde_json::{Value, json};
use tokio::sync::mpsc::channel;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use crate::clock::{micros, sorted};
use crate::peer::{Connection, Failure, Peer};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const SUBCLUSTER: &str = "default";
/// The time limit for each command.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Nodes must retry, because the server limits concurrent handshakes.
const MAX_ATTEMPTS: usize = 50;
/// The duration of a long poll.
const LONG_POLL: Duration = Duration::from_secs(290);

/// A simulated node.
struct Node {
    name: String,
    peer: Peer,
    connection: Option<Connection>,
    etag: String,
    /// The last assignment, until the node acts on it.
    assignment: Option<Assignment>,
    /// `None` until the node has its first release.
    agent: Option<AgentReport>,
}

impl Node {
    /// Registers a key if `has_key` is set, but does not poll yet.
    async fn new(peer: &Peer, number: usize, has_key: bool) -> Result<Self, Failure> {
        let name = format!("mta{number}");
        let peer = if has_key { peer.with_key(&name).await? } else { peer.clone() };
        let etag = "\"\"".to_owned();
        Ok(Self { name, peer, connection: None, etag, assignment: None, agent: None })
    }

    /// Acts on the last assignment, reports, and waits for the next one. Returns whether that has another revision of
    /// the subcluster.
    async fn poll(&mut self, wait: Duration) -> Result<bool, Failure> {
        self.update(true);
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.peer.connect().await?,
        };
        let name = &self.name;
        let wait = wait.as_secs();
        let report = self.report().map(|report| report.to_json()).unwrap_or_default();
        let path =
            format!("/subclusters?name={SUBCLUSTER}&name=global&rollouts={name}&wait={wait}");
        let request = connection.request(&path).method("POST").header(IF_NONE_MATCH, &self.etag);
        let request = request.header(USER_AGENT, format!("eccfg/{VERSION}"));
        let request = request.header(CONTENT_TYPE, "application/json");
        let response = connection.call(request.body(Full::from(report))?).await?;
        self.connection = Some(connection);
        if response.status() == 304 {
            return Ok(false);
        }
        self.etag = response.headers()[ETAG].to_str()?.to_owned();
        let heads: Vec<SubclusterHead> = serde_json::from_slice(response.body())?;
        let assignment = heads.into_iter().find_map(|head| head.assignment);
        let assigned = self.assignment.insert(assignment.ok_or("the response has no assignment")?);
        let current = self.agent.map(|agent| agent.checked_out.own);
        Ok(current != Some(assigned.release.own.commit))
    }

    /// Acts on the last assignment. Its release is confirmed at once, or rejected if `passes` is false.
    fn update(&mut self, passes: bool) {
        let Some(assignment) = self.assignment.take() else { return };
        let release = assignment.release.id();
        let kept = self.agent.filter(|_| !passes).map(|agent| agent.checked_out);
        let handled = HandledAssignment {
            epoch: assignment.epoch,
            generation: assignment.generation,
            retries: assignment.retries,
            release,
            obstacle: kept.map(|_| Obstacle::Rejected),
        };
        self.agent = Some(AgentReport {
            handled: Some(handled),
            healthy_for: assignment.bake,
            stable_works: true,
            ..AgentReport::running(kept.unwrap_or(release))
        });
    }

    fn report(&self) -> Option<NodeReport> {
        Some(NodeReport {
            node: self.name.clone(),
            subcluster: SUBCLUSTER.to_owned(),
            instance: 1_234_567,
            version: VERSION.to_owned(),
            agent: self.agent?,
            health_age: Some(0),
            ..NodeReport::default()
        })
    }

    /// Reconnects, as real nodes do, if the server rejects or closes the connection.
    async fn poll_with_retries(&mut self, wait: Duration) -> Result<bool, Failure> {
        for _ in 1..MAX_ATTEMPTS {
            match self.poll(wait).await {
                Err(_) => sleep(Duration::from_millis(200)).await,
                result => return result,
            }
        }
        self.poll(wait).await
    }

    async fn wait_for_revision(&mut self) -> Result<Instant, Failure> {
        while !self.poll_with_retries(LONG_POLL).await? {}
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
    let started = Instant::now();
    let mut times = Vec::new();
    let poll =
        |mut node: Node| async { node.poll_with_retries(Duration::ZERO).await.map(|_| node) };
    let mut polls: JoinSet<_> = nodes.drain(..).map(poll).collect();
    while let Some(node) = polls.join_next().await {
        nodes.push(node??);
        times.push(micros(started, Instant::now()));
    }
    Ok(sorted(times))
}

async fn follow(nodes: Vec<Node>) -> Result<Value, Failure> {
    let started = Instant::now();
    let half = nodes.len() / 2;
    let (sender, mut notifications) = channel(nodes.len());
    for mut node in nodes {
        let sender = sender.clone();
        tokio::spawn(async move {
            _ = sender.send(node.wait_for_revision().await.map(|when| (when, node))).await
        });
    }
    let mut times = Vec::new();
    let mut reverting = JoinSet::new();
    let mut failing = loop {
        let (when, mut node) =
            notifications.recv().await.ok_or("all nodes have stopped polling")??;
        times.push(micros(started, when));
        if times.len() == half {
            break node;
        }
        reverting.spawn(async move { node.wait_for_revision().await });
    };
    failing.update(false);
    let failed = Instant::now();
    failing.poll_with_retries(Duration::ZERO).await?;
    let reverted = reverting.join_all().await.into_iter().map(|when| Ok(micros(failed, when?)));
    let reverted = sorted(reverted.collect::<Result<_, Failure>>()?);
    Ok(json!({ "notified": sorted(times), "reverted": reverted }))
}
