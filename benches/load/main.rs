//! The load generator for `benches/compare`. It simulates clients that must be more numerous or faster than a script
//! allows, and prints its measurements as one line of JSON.

mod clock;
mod commit;
mod etcd;
mod fetch;
mod fleet;
mod parallel;
mod peer;
mod told;
mod wait;
mod watchers;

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
    work: Work,
}

/// What to measure.
#[derive(Subcommand)]
enum Work {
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
    /// Long poll until standard input ends. Prints a line once all nodes are polling.
    Wait,
    /// Like `notify`, with node keys and reports as in `eccfg watch`. Prints a line once all nodes are polling, then
    /// commits once for each line of standard input.
    Watchers { clone: PathBuf },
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
        match args.work {
            Work::Commits { clone } => commit::one_by_one(peer, &clone, args.count).await,
            Work::PutsToEtcd { bytes } => etcd::one_by_one(&peer, args.count, bytes).await,
            Work::Parallel { clone, each } => {
                parallel::to_branches(&peer, &clone, args.count, each).await
            }
            Work::ParallelToEtcd { each, bytes } => {
                parallel::to_etcd(&peer, args.count, each, bytes).await
            }
            Work::Fetch { want, have } => {
                fetch::at_once(&peer, &want, have.as_deref(), args.count).await
            }
            Work::Notify { clone, changes } => {
                told::by_server(peer, &clone, args.count, changes).await
            }
            Work::NotifyEtcd { changes } => told::by_etcd(peer, args.count, changes).await,
            Work::Fleet { keys } => fleet::obey(peer, args.count, keys).await,
            Work::Watchers { clone } => watchers::obey(peer, &clone, args.count).await,
            Work::Wait => wait::until_told_to_stop(peer, args.count).await,
        }
    })?;
    println!("{measured}");
    Ok(())
}
