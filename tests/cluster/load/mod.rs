//! Clients that commit and read continuously while a test changes the cluster.

mod endpoint;
mod pusher;
mod reader;
mod report;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};

use endpoint::Endpoint;
use pusher::Pusher;
use reader::Reader;
pub use report::LoadReport;

use crate::fixture::eventually;
use crate::fixture::machines::Machines;

/// The file that the clients write and read.
const FILE: &str = "load.conf";

/// One writer per subcluster, and one reader per member.
pub struct Load {
    shared: Arc<Shared>,
    pushers: Vec<JoinHandle<Pusher>>,
    readers: Vec<JoinHandle<Reader>>,
}

struct Shared {
    endpoints: Vec<Endpoint>,
    subclusters: Vec<String>,
    /// The number of acknowledged commits.
    commits: AtomicUsize,
    is_stopped: AtomicBool,
}

impl Shared {
    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }
}

impl Load {
    /// Starts clients against these members. Nothing else may commit to the subclusters until the load stops.
    #[track_caller]
    pub fn through(machines: &Machines, members: &[usize], subclusters: &[&str]) -> Self {
        let shared = Arc::new(Shared {
            endpoints: members.iter().map(|number| Endpoint::of(machines, *number)).collect(),
            subclusters: subclusters.iter().map(|name| (*name).to_owned()).collect(),
            commits: AtomicUsize::new(0),
            is_stopped: AtomicBool::new(false),
        });
        let new = |(number, name): (usize, &&str)| {
            let clone = machines.git(members[0]).clone_with(name, &["--depth=1"]);
            Pusher::new(shared.clone(), clone, name, number % members.len())
        };
        let pushers: Vec<Pusher> = subclusters.iter().enumerate().map(new).collect();
        let pushers = pushers.into_iter().map(|pusher| thread::spawn(|| pusher.run())).collect();
        let readers = (0..members.len()).map(|endpoint| Reader::new(shared.clone(), endpoint));
        let readers = readers.map(|reader| thread::spawn(|| reader.run())).collect();
        Self { shared, pushers, readers }
    }

    /// Waits until `count` more commits have been acknowledged.
    #[track_caller]
    pub fn wait_for_commits(&self, count: usize) {
        let target = self.shared.commits.load(Ordering::SeqCst) + count;
        eventually("commits continue", || self.shared.commits.load(Ordering::SeqCst) >= target);
    }

    /// Runs `work`, during which clients tolerate this member being down.
    pub fn without<T>(&self, member: usize, work: impl FnOnce() -> T) -> T {
        self.shared.endpoints[member].down_while(work)
    }

    #[track_caller]
    pub fn end(self) -> LoadReport {
        self.shared.is_stopped.store(true, Ordering::SeqCst);
        let pushers = self.pushers.into_iter().map(|pusher| pusher.join().unwrap());
        let readers = self.readers.into_iter().map(|reader| reader.join().unwrap());
        LoadReport::of(pushers.collect(), readers.collect())
    }
}
