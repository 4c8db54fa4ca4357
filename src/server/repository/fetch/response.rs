//! Serves one fetch request.

use std::collections::HashSet;
use std::io::Write;
use std::path::Path;

use ecconfigd_git::protocol::{BatchEnd, FetchRequest, Negotiated, negotiate_v0, negotiate_v2};
use git2::{Oid, Repository};

use super::negotiator::Negotiator;
use super::selection::{Selection, Wants, annotated_tags};
use super::shallow::{self, ShallowBoundary};
use crate::objects::large::LargeObjectGuard;
use crate::segments::SegmentQuery;
use crate::spool::SpoolWriter;
use crate::{Error, RUNNING, Snapshot, Spool, Subcluster};

/// The response to a fetch request.
pub struct FetchResponse {
    /// The pkt-lines that precede the pack.
    pub lines: Vec<u8>,
    /// The pack, if any, without side-band framing.
    pub pack: Option<Spool>,
}

impl Subcluster {
    /// Checks the request of a client that may not read `running`. Its trees and blobs need no check, because only a
    /// commit reveals their IDs.
    ///
    /// # Errors
    /// [`Error::NotFound`] if it wants a commit that is only on that branch.
    pub fn check_not_running(&self, request: &FetchRequest) -> Result<(), Error> {
        let snapshot = self.snapshot();
        let Some(running) = snapshot.get(RUNNING).map(|running| Oid::from(running.target)) else {
            return Ok(());
        };
        for &id in &request.wants {
            let is_public = self.revision_of(id).is_some()
                || snapshot.advertised(false).any(|other| other.target == id);
            let is_on_running = |repository: &Repository| {
                let is_ancestor = || repository.graph_descendant_of(running, id.into());
                Ok::<_, Error>(
                    running == id.into()
                        || repository.find_commit(id.into()).is_ok() && is_ancestor()?,
                )
            };
            if !is_public && self.read(is_on_running)? {
                // git clients match this text exactly.
                return Err(Error::NotFound(format!("upload-pack: not our ref {id}").into()));
            }
        }
        Ok(())
    }

    /// Serves one fetch request. `end` is how the batch of haves ended in protocol v0 and v1, and `None` in v2. A large
    /// pack is spooled to `spool_dir`. `should_continue` returns false once the client has disconnected, but a pack
    /// that other clients may be waiting for is always finished.
    ///
    /// # Errors
    /// [`Error::InProgress`] if the pack has to wait for another one, in which case the caller should wait and
    /// retry. Other errors if the request is invalid or an object cannot be read.
    pub fn fetch(
        &self,
        request: &FetchRequest,
        end: Option<BatchEnd>,
        spool_dir: &Path,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<FetchResponse, Error> {
        let snapshot = self.snapshot();
        self.read(|repository| {
            let fetch = Fetch {
                subcluster: self,
                repository,
                snapshot: &snapshot,
                request,
                should_continue,
            };
            fetch.respond(end, spool_dir)
        })
    }
}

struct Fetch<'a> {
    subcluster: &'a Subcluster,
    repository: &'a Repository,
    snapshot: &'a Snapshot,
    request: &'a FetchRequest,
    should_continue: &'a dyn Fn() -> bool,
}

impl Fetch<'_> {
    fn respond(&self, end: Option<BatchEnd>, spool_dir: &Path) -> Result<FetchResponse, Error> {
        let wants = self.request.wants.iter().map(|&id| Oid::from(id));
        let wants = Wants::classify(self.repository, wants)?;
        let boundary =
            shallow::boundary(self.repository, self.request, &wants.commits, self.snapshot)?;
        let negotiated = self.negotiate(&wants, boundary.as_ref(), end)?;
        let FetchRequest { wants: wanted, haves, shallow, .. } = self.request;
        tracing::trace!(
            subcluster = %self.subcluster.name(),
            "fetch with {} wants, {} haves ({} common), {} shallow: {}",
            wanted.len(),
            haves.len(),
            negotiated.common.len(),
            shallow.len(),
            if negotiated.pack_follows { "sending pack" } else { "negotiation continues" },
        );
        let pack = if negotiated.pack_follows {
            Some(self.pack(&wants, boundary.as_ref(), &negotiated, spool_dir)?)
        } else {
            None
        };
        Ok(FetchResponse { lines: negotiated.lines, pack })
    }

    fn negotiate(
        &self,
        wants: &Wants,
        boundary: Option<&ShallowBoundary>,
        end: Option<BatchEnd>,
    ) -> Result<Negotiated, Error> {
        let mut known = Negotiator::new(self.repository, &wants.commits)?;
        let update = boundary.map(|boundary| &boundary.update);
        Ok(match end {
            None => negotiate_v2(self.request, update, &mut known),
            Some(end) => {
                // A v0 client expects `shallow` lines only if it requested `deepen`.
                let update = update.filter(|_| self.request.deepen.is_some());
                negotiate_v0(self.request, end, update, &mut known)
            }
        })
    }

    fn pack(
        &self,
        wants: &Wants,
        boundary: Option<&ShallowBoundary>,
        negotiated: &Negotiated,
        spool_dir: &Path,
    ) -> Result<Spool, Error> {
        let common: Vec<Oid> = negotiated.common.iter().map(|&id| id.into()).collect();
        // Segments hold whole commits and assume a complete history.
        if boundary.is_some() || !wants.has_only_commits() {
            return self.build(wants, boundary, &common, spool_dir, self.should_continue);
        }

        // Other clients may be waiting for this pack, so it is finished even if this one disconnects.
        let build = || self.build(wants, boundary, &common, spool_dir, &|| true);
        let followed_tags = if self.request.include_tag {
            annotated_tags(self.repository, self.snapshot)
        } else {
            Vec::new()
        };
        let query = SegmentQuery {
            repository: self.repository,
            wants: &wants.commits,
            common: &common,
            tags: &wants.tags,
            followed_tags: &followed_tags,
            number: |commit| self.subcluster.revision_number(commit),
            spool_dir,
        };
        let segments = &self.subcluster.segments;
        let response = segments.get_pack(&query, build);
        if segments.is_new_base_requested() {
            self.subcluster.schedule_maintenance();
        }
        response
    }

    fn build(
        &self,
        wants: &Wants,
        boundary: Option<&ShallowBoundary>,
        common: &[Oid],
        spool_dir: &Path,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Spool, Error> {
        let client_shallow: HashSet<Oid> =
            self.request.shallow.iter().map(|&id| id.into()).collect();
        let selection = Selection {
            wants,
            common,
            boundary,
            client_shallow: &client_shallow,
            include_tag: self.request.include_tag,
        };
        let mut large = LargeObjectGuard::default();
        let mut builder = self.repository.packbuilder()?;
        builder.set_progress_callback(|_, _, _| should_continue())?;
        selection.visit(self.repository, self.snapshot, &mut |id, name| {
            if !should_continue() {
                return Err(Error::Cancelled);
            }
            large.try_admit(self.repository, id)?;
            Ok(builder.insert_object(id, name)?)
        })?;
        spool(&mut builder, spool_dir, should_continue)
    }
}

/// Writes a pack, spooling a large one to `spool_dir`. Stops early if the client disconnects.
pub(crate) fn spool(
    builder: &mut git2::PackBuilder<'_>,
    spool_dir: &Path,
    should_continue: &dyn Fn() -> bool,
) -> Result<Spool, Error> {
    let mut writer = SpoolWriter::new(spool_dir);
    let mut result: Result<(), Error> = Ok(());
    // libgit2 runs this callback only after the delta search. During the search, it runs the progress callback.
    let built = builder.foreach(|bytes| {
        result = if should_continue() {
            writer.write_all(bytes).map_err(Into::into)
        } else {
            Err(Error::Cancelled)
        };
        result.is_ok()
    });
    // Prefer our error, because libgit2 reports only that the callback failed.
    result?;
    built.map_err(|error| if should_continue() { error.into() } else { Error::Cancelled })?;
    Ok(writer.finish()?)
}
