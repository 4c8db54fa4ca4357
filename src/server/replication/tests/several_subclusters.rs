//! Tests a single command that moves references in two repositories, using the logs of running servers.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use ecconfigd_base::layout::Layout;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
use ecconfigd_repository as repository;
use ecconfigd_repository::{InlinePack, Quarantine};
use ecconfigd_state::{Operation, RefTransaction, Rejection, SubclusterChange};
use git2::{Buf, Repository, Signature};

use super::server::{LogServer, tls};
use crate::{Error, Submission};

const BOTH: [&str; 2] = ["global", "west"];

fn change(subcluster: &str, change: Operation) -> SubclusterChange {
    let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
    SubclusterChange { subcluster: subcluster.into(), change, author }
}

#[track_caller]
fn eventually(mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline);
        sleep(Duration::from_millis(10));
    }
}

impl LogServer {
    /// Starts a standalone server with both subclusters, which are empty.
    fn first(root: &Path) -> Self {
        let server = Self::start(root, "m0");
        let [global, west] =
            BOTH.map(|name| change(name, Operation::Create(RefTransaction::default())));
        server.log.propose_all(Submission::by_server(), &[(&global, None), (&west, None)]).unwrap();
        server
    }

    fn repository(&self, subcluster: &str) -> Repository {
        Repository::open_bare(self.store.dir().join(subcluster)).unwrap()
    }

    /// A commit on `boot` that writes `content` to the member list in `global`, or to a data file elsewhere.
    fn commit(&self, subcluster: &str, content: &[u8]) -> (SubclusterChange, Quarantine) {
        let file = if subcluster == "global" { "msgc_server.conf" } else { "data" };
        self.commit_file(subcluster, file, content)
    }

    fn commit_file(
        &self,
        subcluster: &str,
        file: &str,
        content: &[u8],
    ) -> (SubclusterChange, Quarantine) {
        let repository = self.repository(subcluster);
        let odb = repository.odb().unwrap();
        let objects = odb.add_new_mempack_backend(1000).unwrap();
        let mut tree = repository.treebuilder(None).unwrap();
        tree.insert(file, repository.blob(content).unwrap(), 0o100644).unwrap();
        let tree = repository.find_tree(tree.write().unwrap()).unwrap();
        let parent = repository.refname_to_id(BOOT).and_then(|id| repository.find_commit(id)).ok();
        let who = Signature::now("admin", "admin@localhost").unwrap();
        let new = repository.commit(None, &who, &who, "", &tree, &Vec::from_iter(&parent)).unwrap();
        let mut pack = Buf::new();
        objects.dump(&repository, &mut pack).unwrap();
        let quarantine =
            Quarantine::receive_trusted(&self.store.get(subcluster).unwrap(), &pack[..]).unwrap();
        let old = parent.map_or(Id::ZERO, |parent| parent.id().into());
        let transaction = RefTransaction {
            updates: vec![RefUpdate { name: BOOT.into(), old, new: new.into() }],
            pack: quarantine.pack().map(str::to_owned),
            ..RefTransaction::default()
        };
        (change(subcluster, Operation::Move(transaction)), quarantine)
    }

    fn propose(&self, commits: &[(SubclusterChange, Quarantine)]) -> Result<Vec<u64>, Error> {
        let changes: Vec<_> = commits.iter().map(|(change, pack)| (change, Some(pack))).collect();
        Ok(self
            .log
            .propose_all(Submission::by_server(), &changes)?
            .iter()
            .map(|applied| applied.head.unwrap().revision)
            .collect())
    }

    /// The content of the file in both repositories on disk.
    fn contents(&self) -> [Option<Vec<u8>>; 2] {
        BOTH.map(|subcluster| {
            let repository = self.repository(subcluster);
            let tree = repository.find_reference(BOOT).ok()?.peel_to_tree().ok()?;
            Some(repository.find_blob(tree.get(0)?.id()).ok()?.content().to_vec())
        })
    }

    fn lock(&self, subcluster: &str) -> std::path::PathBuf {
        let lock = self.store.dir().join(subcluster).join("refs/heads/boot.lock");
        fs::write(&lock, "").unwrap();
        lock
    }
}

fn too_large_for_an_entry() -> Vec<u8> {
    let mut noise = vec![0; 100_000];
    getrandom::fill(&mut noise).unwrap();
    noise
}

#[test]
fn change_that_was_authorized_under_outdated_rules_is_rejected() {
    let root = tempfile::tempdir().unwrap();
    let server = LogServer::first(root.path());
    // The repository on disk may be written after the acknowledgment.
    let propose = |rules, (change, quarantine): (SubclusterChange, Quarantine)| {
        let mut submission = Submission::by_server();
        submission.authority.rules = rules;
        server.log.propose(submission, &change, Some(&quarantine))?;
        let new = change.transaction().unwrap().updates[0].new;
        eventually(|| {
            server.repository(&change.subcluster).refname_to_id(BOOT).ok() == Some(new.into())
        });
        Ok(())
    };
    let set =
        |text: &str| propose(None, server.commit_file("global", "ecconfigd.conf", text.as_bytes()));
    set("").unwrap();
    let first = server.log.state().rules_generation();
    let push = |content: &[u8]| propose(Some(first), server.commit("west", content));
    set("rollout { bake = 1 }").unwrap();
    push(b"other settings do not matter").unwrap();
    set("approval { }").unwrap();
    assert!(matches!(push(b"too late"), Err(Error::RejectedCommand(Rejection::StaleRules))));
}

#[test]
fn both_repositories_change_or_neither() {
    let root = tempfile::tempdir().unwrap();
    let server = LogServer::first(root.path());
    let outdated = server.commit("west", b"outdated");
    assert_eq!(server.propose(&BOTH.map(|name| server.commit(name, b"#1"))).unwrap(), [1, 1]);
    let before = server.contents();
    assert_eq!(before, [Some(b"#1".into()), Some(b"#1".into())]);

    let rejected = server.propose(&[server.commit("global", b"#2"), outdated]);
    assert!(
        matches!(rejected, Err(Error::Repository(repository::Error::Stale { .. }))),
        "{rejected:?}"
    );
    assert_eq!(server.contents(), before);

    // A standalone server reports a local error as long as nothing has been written.
    let lock = server.lock("global");
    let failed = server.propose(&BOTH.map(|name| server.commit(name, b"#3")));
    assert!(matches!(failed, Err(Error::Repository(repository::Error::Locked(_)))), "{failed:?}");
    assert_eq!(server.contents(), before);
    fs::remove_file(lock).unwrap();
    assert_eq!(server.propose(&BOTH.map(|name| server.commit(name, b"#4"))).unwrap(), [2, 2]);
}

#[test]
fn command_interrupted_between_repositories_completes_after_a_restart() {
    let root = tempfile::tempdir().unwrap();
    let server = LogServer::first(root.path());
    let large = too_large_for_an_entry();
    let commits = [server.commit("global", b"#1"), server.commit("west", &large)];
    let lock = server.lock("west");
    scope(|scope| {
        let proposed = scope.spawn(|| server.propose(&commits));
        eventually(|| server.contents() == [Some(b"#1".into()), None]);
        server.runtime.block_on(server.log.stop());
        proposed.join().unwrap().unwrap_err();
    });
    drop((commits, server));
    fs::remove_file(lock).unwrap();

    let server = LogServer::start(root.path(), "m0");
    eventually(|| server.contents() == [Some(b"#1".into()), Some(large.clone())]);
    eventually(|| server.log.health().poll_rejection(false).is_none());
    assert_eq!(server.propose(&BOTH.map(|name| server.commit(name, b"#2"))).unwrap(), [2, 2]);
}

/// Returns the leader and its follower, and the list of peers.
fn two_members(roots: &[tempfile::TempDir; 2]) -> ([LogServer; 2], String) {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [a, b] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    let list = format!("msgc_server {{\npeers = [\nm0 = \"{a}\"\nm1 = \"{b}\"\n]\n}}\n");
    let first = LogServer::first(roots[0].path());
    first.propose(&[first.commit("global", list.as_bytes())]).unwrap();
    let introduction =
        first.log.admit(Submission::by_server(), "m1", tls(roots[1].path()).key()).unwrap();
    let layout = Layout::new(roots[1].path());
    fs::create_dir_all(layout.cluster()).unwrap();
    fs::write(layout.introduction(), serde_json::to_vec(&introduction).unwrap()).unwrap();
    let servers = [first, LogServer::start(roots[1].path(), "m1")];
    servers.iter().zip(listeners).for_each(|(server, listener)| server.serve_members(listener));
    eventually(|| {
        servers[1].log.member.machine.state.current().membership.voter_ids().count() == 2
    });

    (servers, list)
}

#[test]
fn follower_with_a_hanging_log_is_not_part_of_a_quorum() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let ([leader, follower], _) = two_members(&roots);
    let has_leader = || leader.log.health().current().has_leader;
    eventually(has_leader);
    let database = &follower.log.member.machine.state.database;
    std::thread::scope(|scope| {
        let _frozen = database.freeze();
        scope.spawn(|| database.put(&[]));
        eventually(|| !has_leader());
    });
    eventually(has_leader);
}

#[test]
fn other_member_receives_both_packs() {
    let roots = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (servers, list) = two_members(&roots);
    // Propose once through the leader and once through the follower.
    for (server, revision) in servers.iter().zip(1..) {
        let contents = [format!("{list}# {revision}\n").into_bytes(), too_large_for_an_entry()];
        let commits = [server.commit("global", &contents[0]), server.commit("west", &contents[1])];
        assert_eq!(commits.each_ref().map(|(_, pack)| InlinePack::can_inline(pack)), [true, false]);
        assert_eq!(server.propose(&commits).unwrap(), [revision + 1, revision]);
        let contents = contents.map(Some);
        assert_eq!(server.contents(), contents);
        for server in &servers {
            server.runtime.block_on(server.log.catch_up()).unwrap();
            assert_eq!(server.contents(), contents);
        }
    }
}
