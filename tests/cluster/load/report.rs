//! The results of a load test.

use std::fmt;
use std::time::{Duration, Instant};

use super::FILE;
use super::pusher::Pusher;
use super::reader::Reader;
use crate::fixture::machines::Machines;

#[derive(Clone, Copy)]
pub(super) struct Commit {
    pub(super) when: Instant,
    /// The member's index in the list that the load was started with.
    pub(super) through: usize,
}

pub struct LoadReport {
    commits: Vec<Commit>,
    reads: usize,
    failures: Vec<String>,
    errors: Vec<String>,
    /// The expected content of each subcluster's file.
    contents: Vec<(String, String)>,
}

impl LoadReport {
    pub(super) fn of(pushers: Vec<Pusher>, readers: Vec<Reader>) -> Self {
        let mut commits: Vec<Commit> = pushers.iter().flat_map(|p| p.commits.clone()).collect();
        commits.sort_by_key(|commit| commit.when);
        Self {
            commits,
            reads: readers.iter().map(|reader| reader.reads).sum(),
            failures: pushers.iter().flat_map(|pusher| pusher.failures.clone()).collect(),
            errors: readers.into_iter().flat_map(|reader| reader.errors).collect(),
            contents: pushers.into_iter().map(|p| (p.subcluster, p.content)).collect(),
        }
    }

    /// Asserts that every member has every acknowledged commit, and that no read failed or went backward.
    #[track_caller]
    pub fn assert_nothing_lost(&self, machines: &Machines) {
        assert!(self.errors.is_empty(), "{:#?}", self.errors);
        for (subcluster, content) in &self.contents {
            for number in 0..machines.all.len() {
                let actual = machines.read(number, &format!("{subcluster}/boot/{FILE}"));
                assert_eq!(&actual, content, "{subcluster} at {number}");
            }
            machines.assert_same(subcluster);
        }
    }

    /// The number of commits acknowledged in this interval.
    pub fn between(&self, from: Instant, to: Instant) -> usize {
        self.commits.iter().filter(|commit| (from..to).contains(&commit.when)).count()
    }

    /// The longest gap between commits that overlaps this interval, counting only members that `counts` accepts.
    pub fn longest_pause(
        &self,
        (from, to): (Instant, Instant),
        counts: impl Fn(usize) -> bool,
    ) -> Duration {
        let commits = self.commits.iter().filter(|commit| counts(commit.through));
        let times: Vec<Instant> = commits.map(|commit| commit.when).collect();
        let pauses = times.windows(2).filter(|pair| pair[1] > from && pair[0] < to);
        pauses.map(|pair| pair[1] - pair[0]).max().unwrap_or(Duration::MAX)
    }
}

impl fmt::Display for LoadReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commits = self.commits.len();
        let reads = self.reads;
        let failures = self.failures.len();
        write!(f, "{commits} commits, {failures} failed attempts, {reads} reads")
    }
}
