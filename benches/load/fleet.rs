//! Nodes that speak as `eccfg watch` does, without files and mail servers.
//!
//! | order | answer |
//! |---|---|
//! | `connect` | all nodes connect anew: how many microseconds each took until its first answer |
//! | `ask` | the same on the connections that they have, as when their waiting time is over |
//! | `follow` | for half of them, when they were told of the next revision; and how long after one of these has reported a failure each was told to go back |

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
/// No order takes longer.
const PATIENCE: Duration = Duration::from_secs(120);
/// How often a node tries to connect: the server lets only so many in at once.
const MAX_ATTEMPTS: usize = 50;

/// One node and what it knows.
pub struct Node {
    name: String,
    peer: Peer,
    connection: Option<Connection>,
    /// Those of `default` and `global`.
    commits: [String; 2],
    etag: String,
}

impl Node {
    /// A node that has not asked yet.
    pub async fn new(peer: &Peer, number: usize, has_key: bool) -> Result<Self, Failure> {
        let name = format!("mta{number}");
        let peer = if has_key { peer.with_key(&name).await? } else { peer.clone() };
        let (commits, etag) = (Default::default(), "\"\"".to_owned());
        Ok(Self { name, peer, connection: None, commits, etag })
    }

    /// Reports, and takes what is due. Returns whether that is another revision of `default`.
    pub async fn ask(&mut self, more: &str) -> Result<bool, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.peer.connect().await?,
        };
        let Self { name, commits: [own, global], .. } = self;
        let path = format!(
            "/subclusters?name=default&name=global&node={name}&rollouts={name}&commit={own}&commit={global}&instance=1234567&version={VERSION}&confirmed=yes&{more}"
        );
        let request = connection.request(&path).method("POST").header(IF_NONE_MATCH, &self.etag);
        let request = request.header(USER_AGENT, format!("eccfg/{VERSION}"));
        let answer = connection.ask(request.body(Full::default())?).await?;
        self.connection = Some(connection);
        if answer.status() == 304 {
            return Ok(false);
        }
        self.etag = answer.headers()[ETAG].to_str()?.to_owned();
        let heads: Value = serde_json::from_slice(answer.body())?;
        let due = [0, 1].map(|part| heads[part]["commit"].as_str().unwrap_or_default().to_owned());
        Ok(std::mem::replace(&mut self.commits, due)[0] != self.commits[0])
    }

    /// Connects again, as real nodes do, if the server has not let it in or has closed its connection.
    async fn ask_until_answered(&mut self, more: &str) -> Result<bool, Failure> {
        for _ in 1..MAX_ATTEMPTS {
            match self.ask(more).await {
                Err(_) => sleep(Duration::from_millis(200)).await,
                answered => return answered,
            }
        }
        self.ask(more).await
    }

    async fn wait_for_revision(&mut self) -> Result<Instant, Failure> {
        while !self.ask_until_answered("reload=ok&wait=300").await? {}
        Ok(Instant::now())
    }
}

/// Makes so many nodes, and carries out orders until the standard input ends or one is `follow`.
pub async fn obey(peer: Peer, count: usize, has_keys: bool) -> Result<Value, Failure> {
    let mut nodes = Vec::new();
    for number in 0..count {
        nodes.push(Node::new(&peer, number, has_keys).await?);
    }
    while let Some(order) = spawn_blocking(|| io::stdin().lines().next()).await? {
        match &*order? {
            "follow" => return timeout(PATIENCE, follow(nodes)).await?,
            "connect" => nodes.iter_mut().for_each(|node| node.connection = None),
            _ => {}
        }
        println!("{}", timeout(PATIENCE, ask_all(&mut nodes)).await??);
    }
    // Nobody reads a result any more.
    std::process::exit(0)
}

async fn ask_all(nodes: &mut Vec<Node>) -> Result<Value, Failure> {
    let (begun, mut times) = (Instant::now(), Vec::new());
    let ask = |mut node: Node| async { node.ask_until_answered("reload=ok").await.map(|_| node) };
    let mut asking: JoinSet<_> = nodes.drain(..).map(ask).collect();
    while let Some(node) = asking.join_next().await {
        nodes.push(node??);
        times.push(micros(begun, Instant::now()));
    }
    Ok(sorted(times))
}

async fn follow(nodes: Vec<Node>) -> Result<Value, Failure> {
    let (begun, half) = (Instant::now(), nodes.len() / 2);
    let (sender, mut told) = channel(nodes.len());
    for mut node in nodes {
        let sender = sender.clone();
        tokio::spawn(async move {
            _ = sender.send(node.wait_for_revision().await.map(|when| (when, node))).await
        });
    }
    let (mut times, mut going_back) = (Vec::new(), JoinSet::new());
    let mut failing = loop {
        let (when, mut node) = told.recv().await.ok_or("nobody waits any more")??;
        times.push(micros(begun, when));
        if times.len() == half {
            break node;
        }
        going_back.spawn(async move { node.wait_for_revision().await });
    };
    let failed = Instant::now();
    failing.ask_until_answered("reload=failed").await?;
    let back = going_back.join_all().await.into_iter().map(|when| Ok(micros(failed, when?)));
    Ok(json!({ "told": sorted(times), "back": sorted(back.collect::<Result<_, Failure>>()?) }))
}
