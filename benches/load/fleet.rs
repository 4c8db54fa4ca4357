//! Simulated nodes that speak the protocol of `eccfg watch` and run its state machine, without files or mail servers.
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

use ecconfigd_api::{Assignment, NodeReport, Release, ReleaseId, SubclusterHead, UpdateMethod};
use ecconfigd_fleet::agent::{
    ActionResult, AgentAction, AgentMemory, AgentRequest, AgentRun, NodeFiles,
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
    memory: AgentMemory,
    files: Option<Files>,
}

/// A simulated working copy.
struct Files {
    current: ReleaseId,
    /// The releases that the node has been assigned.
    known: Vec<Release>,
}

impl NodeFiles for Files {
    fn current(&self) -> ReleaseId {
        self.current
    }

    fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
        let find = |id| self.known.iter().find(|known| known.id() == id);
        find(release).zip(find(other)).is_some_and(|(release, other)| {
            release.own.revision > other.own.revision
                || release.global.revision > other.global.revision
        })
    }

    fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool {
        release == other
    }

    fn may_need_restart(&self, _: ReleaseId, _: ReleaseId) -> bool {
        false
    }

    fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool {
        release == after && before != after
    }
}

impl Node {
    /// Registers a key if `has_key` is set, but does not poll yet.
    async fn new(peer: &Peer, number: usize, has_key: bool) -> Result<Self, Failure> {
        let name = format!("mta{number}");
        let peer = if has_key { peer.with_key(&name).await? } else { peer.clone() };
        let etag = "\"\"".to_owned();
        let memory = AgentMemory::default();
        Ok(Self { name, peer, connection: None, etag, assignment: None, memory, files: None })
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
        let current = self.files.as_ref().map(|files| files.current.own);
        Ok(current != Some(assigned.release.own.commit))
    }

    /// Runs the agent on the last assignment. Every action succeeds at once, except for a trial if `passes` is false.
    fn update(&mut self, passes: bool) {
        let Some(assignment) = self.assignment.take() else { return };
        let memory = &mut self.memory;
        let current = assignment.release.id();
        let files = self.files.get_or_insert_with(|| {
            *memory = AgentMemory::bootstrapped(current, Some((SUBCLUSTER, &assignment)));
            Files { current, known: Vec::new() }
        });
        for release in [assignment.release, assignment.stable] {
            if !files.known.contains(&release) {
                files.known.push(release);
            }
        }
        let request = AgentRequest { has_mail_server: true, ..AgentRequest::default() };
        let Ok(mut run) = AgentRun::start(memory, files, SUBCLUSTER, assignment, request) else {
            return;
        };
        loop {
            let before = memory.clone();
            let action = run.next(memory, files);
            let result = match action {
                AgentAction::Done(_) => return,
                AgentAction::Install { is_trial: true, .. } if !passes => ActionResult::Failed,
                AgentAction::Install { release, is_trial, .. } => {
                    files.current = release;
                    ActionResult::Installed { needs_reload: !is_trial }
                }
                AgentAction::Adopt { is_trial, .. } => {
                    ActionResult::Installed { needs_reload: !is_trial }
                }
                _ => ActionResult::Succeeded,
            };
            run.finish(memory, &before, files, action, result);
        }
    }

    /// `None` until the node has its first release.
    fn report(&self) -> Option<NodeReport> {
        let current = self.files.as_ref()?.current;
        Some(NodeReport {
            node: self.name.clone(),
            subcluster: SUBCLUSTER.to_owned(),
            instance: 1_234_567,
            version: VERSION.to_owned(),
            agent: self.memory.report(current, true, UpdateMethod::Watch),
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
