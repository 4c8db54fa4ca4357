//! A client that commits.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::{Duration, Instant};

use git2::{Oid, Repository, Signature};

use super::endpoint::Connection;
use super::report::Commit;
use super::{FILE, Shared};
use crate::fixture::post::push_body;
use crate::fixture::{Clone, TIMEOUT};

const BOOT: &str = "refs/heads/boot";
/// The delay after a failed push.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Repeatedly commits one more line, and fails over when a member is down or rejects the push.
pub(super) struct Pusher {
    shared: Arc<Shared>,
    clone: Clone,
    pub(super) subcluster: String,
    home: usize,
    current: usize,
    connection: Connection,
    pub(super) content: String,
    pub(super) commits: Vec<Commit>,
    /// The errors of failed attempts.
    pub(super) failures: Vec<String>,
}

/// A commit, its parent, and its new objects.
struct Push {
    old: Oid,
    new: Oid,
    pack: Vec<u8>,
}

impl Pusher {
    pub(super) fn new(shared: Arc<Shared>, clone: Clone, subcluster: &str, home: usize) -> Self {
        Self {
            shared,
            clone,
            subcluster: subcluster.into(),
            home,
            current: home,
            connection: Connection::default(),
            content: String::new(),
            commits: Vec::new(),
            failures: Vec::new(),
        }
    }

    pub(super) fn run(mut self) -> Self {
        let repository = Repository::open(&self.clone.path).unwrap();
        while !self.shared.is_stopped() {
            self.content += &format!("{}\n", self.commits.len());
            let push = commit(&repository, &self.content).unwrap();
            let acknowledged = self.push_until_acknowledged(&push);
            self.commits.push(acknowledged);
            self.shared.commits.fetch_add(1, Ordering::SeqCst);
            self.return_home();
        }
        self
    }

    /// Pushes the same commit until a member acknowledges it.
    fn push_until_acknowledged(&mut self, push: &Push) -> Commit {
        let started = Instant::now();
        loop {
            match self.push(push) {
                Ok(()) => return Commit { when: Instant::now(), through: self.current },
                Err(error) => self.failures.push(format!("member {}: {error}", self.current)),
            }
            let failures = &self.failures;
            assert!(started.elapsed() < TIMEOUT, "no member accepts the commit: {failures:?}");
            self.switch_to((self.current + 1) % self.shared.endpoints.len());
            sleep(RETRY_INTERVAL);
        }
    }

    fn push(&mut self, Push { old, new, pack }: &Push) -> Result<(), String> {
        let line = format!("POST /config/{}/git-receive-pack", self.subcluster);
        let body = push_body(old, new, BOOT, pack);
        let endpoint = &self.shared.endpoints[self.current];
        let reply = self.connection.request(endpoint, &line, &body).map_err(|e| e.to_string())?;
        let text = reply.text();
        if text.contains(&format!("ok {BOOT}")) {
            Ok(())
        } else {
            Err(format!("{} {text}", reply.status))
        }
    }

    fn return_home(&mut self) {
        if self.current != self.home && self.shared.endpoints[self.home].is_up() {
            self.switch_to(self.home);
        }
    }

    fn switch_to(&mut self, member: usize) {
        self.current = member;
        self.connection = Connection::default();
    }
}

/// Commits this content on top of `boot`.
fn commit(repository: &Repository, content: &str) -> Result<Push, git2::Error> {
    let parent = repository.find_reference(BOOT)?.peel_to_commit()?;
    let blob = repository.blob(content.as_bytes())?;
    let mut tree = repository.treebuilder(Some(&parent.tree()?))?;
    tree.insert(FILE, blob, 0o100_644)?;
    let tree = tree.write()?;
    let who = Signature::now("Editor", "editor@example.com")?;
    let content = repository.find_tree(tree)?;
    let new = repository.commit(Some(BOOT), &who, &who, "Add a line", &content, &[&parent])?;
    let mut pack = repository.packbuilder()?;
    for object in [new, tree, blob] {
        pack.insert_object(object, None)?;
    }
    let mut bytes = git2::Buf::new();
    pack.write_buf(&mut bytes)?;
    Ok(Push { old: parent.id(), new, pack: bytes.to_vec() })
}
