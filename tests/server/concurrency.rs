//! With many concurrent clients, no acknowledged change is lost or applied twice.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, Mutex};
use std::thread;

use crate::fixture::{Clone, Server, scaled, succeeds};

/// How many times a rejected client fetches, rebases and retries.
const TRIES: usize = 3;
/// How many clients retry concurrently. If all of them did, only one would win each round.
const CONCURRENT_RETRIES: usize = 4;
/// The number of clients that push to their own branches, and the number of concurrent readers.
const BRANCHES: usize = 20;
const READERS: usize = 2;

#[test]
fn concurrent_pushes_to_one_branch_are_committed_or_rejected() {
    let pushers = scaled(60, 200);
    let server = Server::start();
    let late = Mutex::new(Vec::new());
    let first = push_concurrently(&server, pushers, |clone, number| {
        let is_acknowledged = push(&clone, "boot");
        if !is_acknowledged {
            late.lock().unwrap().push((number, clone));
        }
        is_acknowledged
    });
    let mut acknowledged: Vec<usize> = (0..pushers).filter(|&number| first[number]).collect();
    late.lock().unwrap().truncate(pushers / 5);
    acknowledged.extend(retry(&late));
    acknowledged.sort_unstable();
    let races = server.log().matches("of default: fetch first").count();
    println!("{} of {pushers} pushers acknowledged, {races} lost a race", acknowledged.len());
    assert!(acknowledged.len() > CONCURRENT_RETRIES && races > 0);

    let mut committed = numbers(&server, "boot");
    committed.sort_unstable();
    assert_eq!(committed, acknowledged);
    assert_eq!(server.revision("default"), acknowledged.len() + 1);
    server.assert_no_leftovers("default");
    server.fsck("default");
}

#[test]
fn pushes_to_separate_branches_do_not_block_each_other_or_readers() {
    let server = Server::start();
    let all_pushed = AtomicBool::new(false);
    let results = thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| read_until(&server, &all_pushed));
        }
        let results = push_concurrently(&server, BRANCHES, |clone, number| {
            push(&clone, &format!("boot:refs/heads/topic/{number}"))
        });
        all_pushed.store(true, Ordering::Relaxed);
        results
    });
    assert_eq!(results, [true; BRANCHES]);
    for number in 0..BRANCHES {
        assert_eq!(numbers(&server, &format!("topic/{number}")), [number]);
    }
    assert_eq!(server.revision("default"), 1);
    server.assert_no_leftovers("default");
    server.fsck("default");
}

/// Makes the clients fetch, rebase and push, and returns those that succeeded.
fn retry(late: &Mutex<Vec<(usize, Clone)>>) -> Vec<usize> {
    let take = || late.lock().unwrap().pop();
    let run = || {
        let mut acknowledged = Vec::new();
        while let Some((number, clone)) = take() {
            let is_acknowledged = (0..TRIES).any(|_| {
                succeeds(clone.git(&["pull", "--quiet", "--rebase"]));
                push(&clone, "boot")
            });
            acknowledged.extend(is_acknowledged.then_some(number));
        }
        acknowledged
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..CONCURRENT_RETRIES).map(|_| scope.spawn(run)).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// Clones repeatedly, checking that each clone passes fsck and that no ref disappears.
fn read_until(server: &Server, is_done: &AtomicBool) {
    let mut seen = BTreeSet::new();
    while !is_done.load(Ordering::Relaxed) {
        let clone = server.git().clone_of("default");
        succeeds(clone.git(&["fsck", "--full", "--strict"]));
        let refs = succeeds(clone.git(&["for-each-ref", "refs/remotes"]));
        let refs: BTreeSet<String> = refs.lines().map(str::to_owned).collect();
        assert!(refs.is_superset(&seen), "{seen:?} {refs:?}");
        seen = refs;
    }
}

/// Gives each pusher a clone with one commit, whose subject is the pusher's number, and starts them simultaneously.
fn push_concurrently(
    server: &Server,
    pushers: usize,
    push: impl Fn(Clone, usize) -> bool + Sync,
) -> Vec<bool> {
    let template = server.git().clone_of("default");
    let start = Barrier::new(pushers);
    let run = |number: usize| {
        let clone = template.copy();
        clone.write(&format!("default/{number}.conf"), format!("# {number}\n"));
        clone.commit(&number.to_string());
        start.wait();
        push(clone, number)
    };
    thread::scope(|scope| {
        let run = &run;
        let threads: Vec<_> = (0..pushers).map(|number| scope.spawn(move || run(number))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

fn push(clone: &Clone, refspec: &str) -> bool {
    let output = clone.git(&["push", "--quiet", "origin", refspec]);
    output.status.success()
}

/// The pusher numbers of the commits on a branch, including any duplicates.
fn numbers(server: &Server, branch: &str) -> Vec<usize> {
    let log = server.bare("default", &["log", "--format=%s", branch]);
    log.lines().filter_map(|subject| subject.parse().ok()).collect()
}
