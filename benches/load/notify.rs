//! Measures the time from a commit's acknowledgment until long-polling nodes are notified.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::{sleep, timeout};

use crate::clock::{micros, sorted};
use crate::commit::Committer;
use crate::etcd;
use crate::peer::{Failure, Peer};
use crate::wait::Node;

/// Enough time for all nodes to start their next long poll.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The time limit for each notification.
const TIMEOUT: Duration = Duration::from_secs(30);

type Notifications = Receiver<Result<Instant, Failure>>;

/// Nodes that long poll ecconfigd for commits.
pub async fn ecconfigd(
    peer: Peer,
    clone: &Path,
    count: usize,
    changes: usize,
) -> Result<Value, Failure> {
    let (sender, mut notifications) = channel(count);
    for _ in 0..count {
        tokio::spawn(Node::new(&peer).await?.keep_waiting(sender.clone()));
    }
    let mut committer = Committer::new(&peer, clone).await?;
    let mut times = Vec::new();
    for _ in 0..changes {
        sleep(SETTLE_TIME).await;
        let acknowledged = committer.commit().await?.acknowledged;
        collect_times(&mut notifications, count, acknowledged, &mut times).await?;
    }
    Ok(sorted(times))
}

/// Clients that watch a key in etcd for puts.
pub async fn etcd(peer: Peer, count: usize, changes: usize) -> Result<Value, Failure> {
    let (sender, mut notifications) = channel(count);
    for _ in 0..count {
        let watcher = etcd::Watcher::new(&peer).await?;
        tokio::spawn(watcher.keep_watching(sender.clone()));
    }
    let connection = peer.connect_http2().await?;
    let mut times = Vec::new();
    for number in 0..changes {
        sleep(SETTLE_TIME).await;
        etcd::put(&peer, &connection, number).await?;
        collect_times(&mut notifications, count, Instant::now(), &mut times).await?;
    }
    Ok(sorted(times))
}

async fn collect_times(
    notifications: &mut Notifications,
    count: usize,
    acknowledged: Instant,
    times: &mut Vec<i64>,
) -> Result<(), Failure> {
    let mut arrivals = Vec::with_capacity(count);
    for _ in 0..count {
        let notification = timeout(TIMEOUT, notifications.recv())
            .await?
            .ok_or("all nodes have stopped polling")?;
        arrivals.push(notification?);
    }
    // An acknowledgment that arrives after the first notifications would make them look fast.
    let start = arrivals.iter().copied().fold(acknowledged, Instant::min);
    times.extend(arrivals.into_iter().map(|arrival| micros(start, arrival)));
    Ok(())
}
