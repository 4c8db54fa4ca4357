//! Assembles the pack for a client from segments.

use std::collections::HashSet;
use std::io;

use ecconfigd_git::pack_format::whole_entry;
use git2::{ObjectType, Oid, Repository};

use super::join::{Failed, PackPart, join};
use super::objects::Objects;
use super::plan::SegmentPlan;
use super::segment_file::Segment;
use super::{SegmentQuery, Segments};
use crate::{Error, Spool, SpoolWriter};

impl Segments {
    pub(super) fn assemble<N>(
        &self,
        query: &SegmentQuery<'_, N>,
        plan: &SegmentPlan,
    ) -> Result<Spool, Error> {
        let (mut parts, mut sent) = (Vec::new(), HashSet::new());
        let mut rest = Vec::new();
        for segment in &plan.segments {
            let ids = segment.ids().map_err(|_| self.damaged(segment))?;
            let new: Vec<Oid> = ids.iter().filter(|id| sent.insert(**id)).copied().collect();
            // A pack must not contain an object twice.
            match new.len() == ids.len() {
                true => parts.push(PackPart::Segment(segment)),
                false => rest.extend(new),
            }
        }
        let built =
            (!rest.is_empty()).then(|| Objects::of(rest).build(query.repository, query.spool_dir));
        let built = built.transpose()?;
        // It needs no other part, and those may have deltas to its objects.
        parts.splice(..0, built.as_ref().map(PackPart::Built));
        let tags = query.tags_sent(&sent);
        let entries = tags
            .iter()
            .map(|&tag| tag_entry(query.repository, tag))
            .collect::<Result<Vec<_>, _>>()?;
        parts.extend(entries.iter().map(|entry| PackPart::Entry(entry)));
        let mut out = SpoolWriter::new(query.spool_dir);
        match join(&parts, sent.len() + tags.len(), &mut out) {
            Ok(()) => Ok(out.finish()?),
            Err(Failed::Io(error)) => Err(error.into()),
            Err(Failed::Damaged(index)) => match parts[index] {
                PackPart::Segment(segment) => Err(self.damaged(segment)),
                _ => Err(io::Error::other("a built pack is damaged").into()),
            },
        }
    }

    fn damaged(&self, segment: &Segment) -> Error {
        self.store.remove(segment);
        Error::Io(io::ErrorKind::InvalidData.into())
    }
}

fn tag_entry(repository: &Repository, tag: Oid) -> Result<Vec<u8>, Error> {
    Ok(whole_entry(ObjectType::Tag, repository.odb()?.read(tag)?.data())?)
}
