//! Takes and restores snapshots of a node's tree of 2,000 files. `TMPDIR` chooses the file system.
//!
//! Run it with `cargo bench -p ecconfigd-worktree --bench snapshots`.

use std::time::{Duration, Instant};

use criterion::{Criterion, criterion_group, criterion_main};
use ecconfigd_worktree::{
    FILE, FileVersion, GLOBAL, MergeStrategy, RestoreOutcome, Snapshots, TreeFiles, TreeId,
    Validators, WorkingCopy, WorkingCopyLock, WorkingCopyPaths, write_tree,
};
use git2::Signature;
use tempfile::TempDir;

const FILES: usize = 2000;

struct Node {
    working_copy: WorkingCopy,
    lock: WorkingCopyLock,
    files: TreeFiles,
    revision: usize,
    /// The snapshots, newest first.
    taken: Vec<TreeId>,
    _directory: TempDir,
}

impl Node {
    /// A node with as many snapshots as it keeps while every release works.
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("create a temporary directory");
        let paths = WorkingCopyPaths::of(&directory.path().join("conf")).expect("find the paths");
        let lock = WorkingCopyLock::acquire(&paths).expect("lock the working copy");
        let working_copy = WorkingCopy::create(&lock, &paths, GLOBAL, "https://server")
            .expect("create the working copy");
        let mut node = Self {
            working_copy,
            lock,
            files: TreeFiles::new(),
            revision: 0,
            taken: Vec::new(),
            _directory: directory,
        };
        for changed in [FILES, 1, 1] {
            node.update(changed);
            node.take();
            node.keep_two();
        }
        node
    }

    /// Installs a revision in which this many files differ.
    fn update(&mut self, changed: usize) {
        self.revision += 1;
        let repository = &self.working_copy.own_checkout().repository;
        for number in 0..changed {
            let content =
                format!("Domain \"{number}.example\" {{ Max_Retries = {} }}\n", self.revision)
                    .repeat(20);
            let id = repository.blob(content.as_bytes()).expect("write a file");
            let path = format!("default/{}/{number}.conf", number % 20);
            self.files.insert(path.into(), FileVersion { id, mode: FILE });
        }
        let tree = write_tree(repository, &self.files)
            .and_then(|id| repository.find_tree(id))
            .expect("write a tree");
        let author = Signature::now("bench", "bench@localhost").expect("read the clock");
        let commit =
            repository.commit(None, &author, &author, "Change", &tree, &[]).expect("commit");
        drop(tree);
        let mut updater = self.working_copy.updater(&self.lock);
        updater.update(&[commit], MergeStrategy::Abort, Validators::default()).expect("update");
    }

    fn snapshots(&mut self) -> Snapshots<'_> {
        Snapshots::of(&mut self.working_copy, &self.lock).expect("open the snapshots")
    }

    fn take(&mut self) {
        let id = self.snapshots().take().expect("take a snapshot").expect("nobody edits");
        self.taken.insert(0, id);
    }

    fn keep_two(&mut self) {
        self.taken.truncate(2);
        let kept = self.taken.clone();
        self.snapshots().retain(&kept).expect("drop a snapshot");
    }

    /// The time for the snapshot of a revision in which this many files differ.
    fn time_snapshot(&mut self, changed: usize) -> Duration {
        self.update(changed);
        let start = Instant::now();
        self.take();
        let elapsed = start.elapsed();
        self.keep_two();
        elapsed
    }

    fn restore_the_other(&mut self) {
        self.taken.reverse();
        let id = self.taken[0];
        assert!(matches!(self.snapshots().restore(id), Ok(RestoreOutcome::Restored(None))));
    }
}

fn snapshots(c: &mut Criterion) {
    let mut group = c.benchmark_group("snapshots");
    group.sample_size(10);
    for changed in [1, 100, FILES] {
        let mut node = Node::new();
        group.bench_function(format!("take, {changed} changed"), |b| {
            b.iter_custom(|count| (0..count).map(|_| node.time_snapshot(changed)).sum());
        });
    }
    let mut node = Node::new();
    group.bench_function("restore", |b| b.iter(|| node.restore_the_other()));
    group.finish();
}

criterion_group!(benches, snapshots);
criterion_main!(benches);
