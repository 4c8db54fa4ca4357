//! Computes the shallow boundary of a client's history.
//!
//! The rules are those of `deepen`, `send_shallow` and `send_unshallow` in git's upload-pack.c.

use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::{Deepen, FetchRequest, ShallowUpdate};
use git2::{ObjectType, Oid, Repository};

use crate::{Error, RefValue, Snapshot};

/// The client's shallow boundary after this fetch.
#[derive(Debug, Default)]
pub(crate) struct ShallowBoundary {
    /// The `shallow` and `unshallow` lines to send.
    pub(crate) update: ShallowUpdate,
    /// The shallow commits, whose parents are not sent.
    pub(crate) ends: HashSet<Oid>,
    /// The parents of unshallowed commits, which must be sent.
    pub(super) unshallowed_parents: Vec<Oid>,
}

/// Returns `None` if the client is not shallow and does not ask to be. `wants` must be commits.
pub(crate) fn boundary(
    repository: &Repository,
    request: &FetchRequest,
    wants: &[Oid],
    snapshot: &Snapshot,
) -> Result<Option<ShallowBoundary>, Error> {
    let odb = repository.odb()?;
    // Ignore shallow lines that do not name a commit in this repository.
    let is_commit = |&id: &Oid| matches!(odb.header(id), Ok((_, ObjectType::Commit)));
    let client: HashSet<Oid> =
        request.shallow.iter().map(|&id| Oid::from(id)).filter(is_commit).collect();
    let range = match &request.deepen {
        None if client.is_empty() => return Ok(None),
        None => Range::default(),
        Some(deepen) if deepen.is_infinite() => {
            Range { inside: client.clone(), boundary: Vec::new() }
        }
        Some(Deepen::Depth(depth)) => by_depth(repository, wants, *depth)?,
        Some(Deepen::Relative(depth)) => {
            // Start from every ref, not only the wants (`get_reachable_list` in git's upload-pack.c).
            let ends = reachable(repository, &client, snapshot)?;
            by_depth(repository, &ends, depth.saturating_add(1))?
        }
        Some(Deepen::Limits { since, not }) => {
            let excluded = excluded(repository, not, snapshot)?;
            by_limits(repository, wants, *since, &excluded)?
        }
    };
    range.compare(repository, &client).map(Some)
}

/// The selected commits: those whose parents are all selected, and those on the boundary.
#[derive(Default)]
struct Range {
    inside: HashSet<Oid>,
    boundary: Vec<Oid>,
}

impl Range {
    fn compare(
        self,
        repository: &Repository,
        client: &HashSet<Oid>,
    ) -> Result<ShallowBoundary, Error> {
        let mut boundary = ShallowBoundary::default();
        for &id in client {
            if self.inside.contains(&id) {
                boundary.update.unshallow.push(id.into());
                boundary.unshallowed_parents.extend(repository.find_commit(id)?.parent_ids());
            } else {
                boundary.ends.insert(id);
            }
        }
        for id in self.boundary {
            if !client.contains(&id) {
                boundary.update.shallow.push(id.into());
            }
            boundary.ends.insert(id);
        }
        Ok(boundary)
    }
}

fn by_depth(repository: &Repository, starts: &[Oid], depth: u32) -> Result<Range, Error> {
    let mut range = Range::default();
    let mut seen: HashSet<Oid> = starts.iter().copied().collect();
    let mut level: Vec<Oid> = seen.iter().copied().collect();
    for _ in 1..depth {
        let mut below = Vec::new();
        for id in level {
            range.inside.insert(id);
            let commit = repository.find_commit(id)?;
            below.extend(commit.parent_ids().filter(|&parent| seen.insert(parent)));
        }
        level = below;
        if level.is_empty() {
            break;
        }
    }
    range.boundary = level;
    Ok(range)
}

fn by_limits(
    repository: &Repository,
    wants: &[Oid],
    since: Option<i64>,
    excluded: &HashSet<Oid>,
) -> Result<Range, Error> {
    let mut range = Range::default();
    let is_selected = |id: Oid| -> Result<bool, Error> {
        let new_enough = match since {
            Some(since) => repository.find_commit(id)?.time().seconds() >= since,
            None => true,
        };
        Ok(new_enough && !excluded.contains(&id))
    };
    let mut seen = HashSet::new();
    let mut stack = wants.to_vec();
    while let Some(id) = stack.pop() {
        if !seen.insert(id) || !is_selected(id)? {
            continue;
        }
        let mut has_all_parents = true;
        for parent in repository.find_commit(id)?.parent_ids() {
            has_all_parents &= is_selected(parent)?;
            stack.push(parent);
        }
        if has_all_parents {
            range.inside.insert(id);
        } else {
            range.boundary.push(id);
        }
    }
    if range.inside.is_empty() && range.boundary.is_empty() {
        return Err(Error::NotFound("no commits selected for shallow requests".into()));
    }
    Ok(range)
}

fn excluded(
    repository: &Repository,
    names: &[String],
    snapshot: &Snapshot,
) -> Result<HashSet<Oid>, Error> {
    let mut starts = Vec::new();
    for name in names {
        let candidates = [name.clone(), format!("refs/tags/{name}"), format!("refs/heads/{name}")];
        let found = candidates.iter().find_map(|name| snapshot.get(name));
        let found = found.ok_or_else(|| {
            Error::NotFound(
                format!("git upload-pack: deepen-not is not a ref: {}", name.escape_debug()).into(),
            )
        })?;
        starts.push(tip(found));
    }
    ancestors(repository, &starts, &HashSet::new())
}

/// The commits in `targets` that are reachable from any ref.
fn reachable(
    repository: &Repository,
    targets: &HashSet<Oid>,
    snapshot: &Snapshot,
) -> Result<Vec<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    for reference in snapshot.refs() {
        // A tag may point to a tree or a blob, which has no history.
        let _ = walk.push(tip(reference));
    }
    let mut reached = Vec::new();
    while reached.len() < targets.len()
        && let Some(commit) = walk.next().transpose()?
    {
        reached.extend(targets.get(&commit));
    }
    Ok(reached)
}

fn tip(reference: &RefValue) -> Oid {
    reference.peeled.unwrap_or(reference.target).into()
}

/// All commits reachable from `starts`, inclusive, without walking past `ends`.
pub(crate) fn ancestors(
    repository: &Repository,
    starts: &[Oid],
    ends: &HashSet<Oid>,
) -> Result<HashSet<Oid>, Error> {
    let mut seen = HashSet::new();
    let mut stack = starts.to_vec();
    while let Some(id) = stack.pop() {
        if seen.insert(id) && !ends.contains(&id) {
            stack.extend(repository.find_commit(id)?.parent_ids());
        }
    }
    Ok(seen)
}
