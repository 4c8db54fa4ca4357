//! Nodes that wait with the question of `eccfg watch`: each has a key, reports what it has, and names two subclusters.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::runtime::{Builder, Handle};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

use crate::clock::{micros, sorted};
use crate::commit::Committer;
use crate::fleet::Node;
use crate::peer::{Failure, Peer};

/// After this time all wait again.
const REST: Duration = Duration::from_secs(1);

type Waiting = JoinHandle<Result<(Node, Instant), Failure>>;

/// Lets so many nodes wait, and commits for each line of the standard input.
pub async fn obey(peer: Peer, clone: &Path, count: usize) -> Result<Value, Failure> {
    // On one thread with the nodes, the acknowledgment would be seen only after many of their answers.
    let nodes = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let done = commit_when_told(nodes.handle(), &peer, clone, count).await;
    nodes.shutdown_background();
    done.map(|()| json!(count))
}

async fn commit_when_told(
    nodes: &Handle,
    peer: &Peer,
    clone: &Path,
    count: usize,
) -> Result<(), Failure> {
    let (mut registered, mut waiting) = (Vec::new(), Vec::new());
    // Before any of them waits, for each new key has all that wait look at their own.
    for number in 0..count {
        registered.push(Node::new(peer, number, true).await?);
    }
    for node in registered {
        let node = nodes.spawn(connect(node)).await??;
        waiting.push(nodes.spawn(wait(node)));
    }
    let mut committer = Committer::new(peer, clone).await?;
    sleep(REST).await;
    println!("{}", json!("waiting"));
    while spawn_blocking(|| io::stdin().lines().next()).await?.is_some() {
        let commit = committer.commit().await?;
        let told = nodes.spawn(all(waiting)).await??;
        let times = told.iter().map(|&(_, when)| micros(commit.acknowledged, when)).collect();
        // Only now: a real node updates its files first, and takes no processor from the others.
        waiting = told.into_iter().map(|(node, _)| nodes.spawn(wait(node))).collect();
        sleep(REST).await;
        let commit = micros(commit.sent, commit.acknowledged);
        println!("{}", json!({ "commit": commit, "told": sorted(times) }));
    }
    Ok(())
}

async fn connect(mut node: Node) -> Result<Node, Failure> {
    node.ask("reload=ok").await?;
    Ok(node)
}

async fn wait(mut node: Node) -> Result<(Node, Instant), Failure> {
    while !node.ask("reload=ok&wait=290").await? {}
    Ok((node, Instant::now()))
}

async fn all(waiting: Vec<Waiting>) -> Result<Vec<(Node, Instant)>, Failure> {
    let mut told = Vec::with_capacity(waiting.len());
    for node in waiting {
        told.push(node.await??);
    }
    Ok(told)
}
