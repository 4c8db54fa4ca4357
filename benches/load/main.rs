//! The load generator for `benches/compare`. It simulates clients that must be more numerous or faster than a script
//! allows, and prints its measurements as one line of JSON.

mod clock;
mod commit;
mod etcd;
mod fetch;
mod fleet;
mod notify;
mod parallel;
mod peer;
mod wait;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use peer::{Failure, Peer};

/// Generate load against a server on this machine.
#[derive(Parser)]
struct Args {
    /// Directory that contains the server's certificate, `server.crt`.
    #[arg(long)]
    certificates: PathBuf,
    /// Credentials, as NAME:PASSWORD.
    #[arg(long)]
    account: Option<String>,
    /// URL of the repository or of etcd.
    #[arg(long)]
    url: hyper::Uri,
    /// Number of concurrent clients or sequential operations.
    #[arg(long, default_value_t = 1)]
    count: usize,
    #[command(subcommand)]
    workload: Workload,
}

/// What to measure.
#[derive(Subcommand)]
enum Workload {
    /// Commit sequentially, and time each commit until it is acknowledged.
    Commits {
        /// Bare clone to commit from. Its `boot` branch is updated.
        clone: PathBuf,
    },
    /// Push EACH commits to each of several branches concurrently, and time the entire run.
    Parallel { clone: PathBuf, each: usize },
    /// Like `parallel`, with puts of BYTES bytes to etcd.
    ParallelToEtcd { each: usize, bytes: usize },
    /// Fetch the same commit concurrently on open connections.
    Fetch {
        want: String,
        /// Commit that the nodes already have (default: none, as in a clone).
        have: Option<String>,
    },
    /// Long poll, and time each notification from the commit's acknowledgment.
    Notify { clone: PathBuf, changes: usize },
    /// Like `commits`, with puts of BYTES bytes to etcd.
    PutsToEtcd { bytes: usize },
    /// Like `notify`, with watches and puts in etcd.
    NotifyEtcd { changes: usize },
    /// Simulate nodes that report and follow rollouts. Reads commands from standard input; see `fleet.rs`.
    Fleet {
        /// Register a key for each node instead of using the account's password.
        #[arg(long)]
        keys: bool,
    },
}

fn main() -> Result<(), Failure> {
    let args = Args::parse();
    let peer = Peer::new(&args.certificates, &args.url, args.account.as_deref())?;
    // A single thread leaves the other core to the server, and gives all events a total order.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let measured = runtime.block_on(async {
        match args.workload {
            Workload::Commits { clone } => commit::sequential(peer, &clone, args.count).await,
            Workload::PutsToEtcd { bytes } => etcd::sequential(&peer, args.count, bytes).await,
            Workload::Parallel { clone, each } => {
                parallel::to_branches(&peer, &clone, args.count, each).await
            }
            Workload::ParallelToEtcd { each, bytes } => {
                parallel::to_etcd(&peer, args.count, each, bytes).await
            }
            Workload::Fetch { want, have } => {
                fetch::concurrent(&peer, &want, have.as_deref(), args.count).await
            }
            Workload::Notify { clone, changes } => {
                notify::ecconfigd(peer, &clone, args.count, changes).await
            }
            Workload::NotifyEtcd { changes } => notify::etcd(peer, args.count, changes).await,
            Workload::Fleet { keys } => fleet::run(peer, args.count, keys).await,
        }
    })?;
    println!("{measured}");
    Ok(())
}
