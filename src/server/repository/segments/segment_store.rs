//! The segment files of a repository, and their in-memory index.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use git2::Oid;
use parking_lot::{Mutex, MutexGuard};

use super::pushed::PushedPack;
use super::segment_file::{EXTENSION, Segment};

/// The limits on the number and total size of change segments. A node that is further behind gets a custom pack.
const MAX_UPDATES: usize = 1000;
const MAX_UPDATE_BYTES: u64 = 128 << 20;
/// Maximum number of base packs: one for full clones, one for clones of only `boot`, and one for any others.
const MAX_BASES: usize = 3;

pub(super) struct SegmentStore {
    pub(super) dir: PathBuf,
    state: Mutex<SegmentState>,
    /// Accepted changes whose segments have not been built yet, by tip.
    pub(super) pending: Mutex<HashMap<Oid, Pending>>,
}

#[derive(Default)]
pub(super) struct SegmentState {
    loaded: bool,
    /// The change segments, by tip.
    updates: HashMap<Oid, Arc<Segment>>,
    /// Commits in the middle of a segment. A client that has one of them as its tip needs a custom pack.
    inner: HashSet<Oid>,
    /// The tips of the change segments, oldest first.
    order: VecDeque<Oid>,
    bytes: u64,
    /// Base packs, least recently used first.
    pub(super) bases: Vec<Arc<Segment>>,
    /// The tips for which a new base should be built in the background.
    pub(super) requested_base: Option<Vec<Oid>>,
}

/// An accepted change without a segment.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    /// The commits that existed before the change.
    pub(super) bases: Vec<Oid>,
    pub(super) pushed: Option<PushedPack>,
}

impl SegmentStore {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, state: Mutex::default(), pending: Mutex::default() }
    }

    /// The index. The first call reads the directory.
    pub(super) fn state(&self) -> MutexGuard<'_, SegmentState> {
        let mut state = self.state.lock();
        if !state.loaded {
            state.loaded = true;
            for segment in load(&self.dir) {
                state.add(segment);
            }
        }
        state
    }

    /// Discards the index, so that the directory is read again.
    pub(super) fn reread(&self) {
        let mut state = self.state.lock();
        *state = SegmentState::default();
    }

    /// Adds a segment, and evicts the oldest ones if a limit is exceeded.
    pub(super) fn add(&self, segment: Segment) -> Arc<Segment> {
        let segment = Arc::new(segment);
        self.state().add(segment.clone());
        segment
    }

    pub(super) fn remove(&self, segment: &Segment) {
        tracing::debug!(
            "segment {} is corrupt or missing and will be rebuilt on demand",
            segment.path.display()
        );
        let mut state = self.state();
        state.bases.retain(|base| base.path != segment.path);
        if let Some(tip) = segment.tips.first()
            && state.updates.get(tip).is_some_and(|update| update.path == segment.path)
        {
            state.remove_update(*tip);
        }
        let _ = fs::remove_file(&segment.path);
    }
}

impl SegmentState {
    fn add(&mut self, segment: Arc<Segment>) {
        if segment.is_base() {
            self.bases.retain(|base| base.path != segment.path);
            self.bases.push(segment);
            while self.bases.len() > MAX_BASES {
                let _ = fs::remove_file(&self.bases.remove(0).path);
            }
            return;
        }
        let [tip] = segment.tips[..] else { return };
        self.remove_update(tip);
        self.bytes += segment.length;
        self.inner.extend(&segment.inner);
        self.order.push_back(tip);
        self.updates.insert(tip, segment);
        while self.order.len() > MAX_UPDATES || self.bytes > MAX_UPDATE_BYTES {
            let Some(oldest) = self.order.front().copied() else { break };
            if let Some(segment) = self.remove_update(oldest) {
                let _ = fs::remove_file(&segment.path);
            }
        }
    }

    fn remove_update(&mut self, tip: Oid) -> Option<Arc<Segment>> {
        let segment = self.updates.remove(&tip)?;
        self.order.retain(|other| *other != tip);
        self.bytes -= segment.length;
        for commit in &segment.inner {
            self.inner.remove(commit);
        }
        Some(segment)
    }

    /// The segment of the change that ends at this commit.
    pub(super) fn update_to(&self, tip: Oid) -> Option<&Arc<Segment>> {
        self.updates.get(&tip)
    }

    /// Whether this commit is in a segment but is not its tip.
    pub(super) fn is_inner(&self, commit: &Oid) -> bool {
        self.inner.contains(commit)
    }

    /// Marks a base as the most recently used.
    pub(super) fn mark_used(&mut self, base: &Segment) {
        if let Some(index) = self.bases.iter().position(|known| known.path == base.path) {
            let base = self.bases.remove(index);
            self.bases.push(base);
        }
    }

    /// Removes a base that has been replaced.
    pub(super) fn remove_base(&mut self, old: &Segment) {
        if let Some(index) = self.bases.iter().position(|known| known.path == old.path) {
            let _ = fs::remove_file(&self.bases.remove(index).path);
        }
    }
}

/// Reads all segments in the directory, and removes corrupt ones.
fn load(dir: &Path) -> Vec<Arc<Segment>> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let mut found = Vec::new();
    for entry in entries.flatten() {
        let path = entry.path();
        let written = entry.metadata().and_then(|data| data.modified());
        if path.extension().is_none_or(|extension| extension != EXTENSION) {
            continue;
        }
        match Segment::open(path.clone()) {
            Ok(segment) => {
                found.push((written.unwrap_or(SystemTime::UNIX_EPOCH), Arc::new(segment)));
            }
            Err(_) => {
                let _ = fs::remove_file(&path);
            }
        }
    }
    found.sort_by_key(|(written, segment)| (*written, segment.path.clone()));
    found.into_iter().map(|(_, segment)| segment).collect()
}
