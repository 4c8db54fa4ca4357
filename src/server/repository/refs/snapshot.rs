//! Immutable snapshots of a repository's refs.

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::{Advertised, Id};
use ecconfigd_state::Overrides;
use git2::{ErrorCode, ObjectType, Oid, Repository};
use serde::{Deserialize, Serialize};

use super::ref_names;
use crate::{BOOT, Error, RUNNING, SubclusterName};

/// All refs at one point in time, sorted by name, with the newest revision and the overrides.
#[derive(Debug, Default)]
pub struct Snapshot {
    refs: Vec<RefValue>,
    /// The newest revision. `None` if the repository is empty.
    pub head: Option<Head>,
    /// The overrides of the subcluster.
    pub overrides: Overrides,
}

/// A ref and its target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefValue {
    /// The full name, such as `refs/heads/boot`.
    pub name: String,
    /// The object that the ref points to.
    pub target: Id,
    /// The peeled target, if the ref points to an annotated tag.
    pub peeled: Option<Id>,
}

impl RefValue {
    /// Peels `target` if it is an annotated tag.
    pub(crate) fn read(repository: &Repository, name: String, target: Id) -> Result<Self, Error> {
        let (_, kind) = repository.odb()?.header(target.into())?;
        let peeled = match kind {
            ObjectType::Tag => {
                let tag = repository.find_tag(target.into())?;
                Some(tag.into_object().peel(ObjectType::Any)?.id().into())
            }
            _ => None,
        };
        Ok(Self { name, target, peeled })
    }
}

impl Snapshot {
    pub(crate) fn new(mut refs: Vec<RefValue>, head: Option<Head>, overrides: Overrides) -> Self {
        refs.sort_by(|left, right| left.name.cmp(&right.name));
        Self { refs, head, overrides }
    }

    /// Returns a copy with different overrides.
    pub(crate) fn with_overrides(&self, overrides: Overrides) -> Self {
        Self { refs: self.refs.clone(), head: self.head, overrides }
    }

    /// Reads all branches and tags. Like git, it skips refs that point to missing objects.
    ///
    /// # Errors
    /// If the branch `boot` points to a missing object, or `boot` or `running` cannot be read.
    pub(crate) fn read_refs(
        repository: &Repository,
        subcluster: &SubclusterName,
    ) -> Result<Vec<RefValue>, Error> {
        // libgit2 skips refs that it cannot read, so a corrupt branch would look as if it did not exist.
        for protected in [BOOT, RUNNING] {
            ref_on_disk(repository, protected)?;
        }
        let mut refs = Vec::new();
        for reference in repository.references()? {
            let reference = reference?;
            // This server never creates symbolic refs or non-UTF-8 names.
            let (Ok(name), Some(target)) = (reference.name(), reference.target()) else { continue };
            if !ref_names::is_allowed(name) {
                continue;
            }
            match RefValue::read(repository, name.to_owned(), target.into()) {
                Ok(value) => refs.push(value),
                Err(error) if name == BOOT => return Err(error),
                Err(error) => tracing::warn!(
                    %subcluster,
                    reference = name,
                    "ignoring {name} in subcluster {subcluster}, which points to a missing object: {error}",
                ),
            }
        }
        Ok(refs)
    }

    /// All refs, sorted by name.
    pub fn refs(&self) -> &[RefValue] {
        &self.refs
    }

    /// Looks up a ref by its full name.
    pub fn get(&self, name: &str) -> Option<&RefValue> {
        self.refs
            .binary_search_by(|reference| reference.name.as_str().cmp(name))
            .ok()
            .map(|index| &self.refs[index])
    }

    /// The value of a ref, or zero if it does not exist.
    pub(crate) fn target_or_zero(&self, name: &str) -> Id {
        self.get(name).map_or(Id::ZERO, |reference| reference.target)
    }

    /// Looks up a branch by its short name.
    pub fn branch(&self, name: &str) -> Option<&RefValue> {
        self.refs
            .binary_search_by(|reference| reference.name.bytes().cmp(full_name(name)))
            .ok()
            .map(|index| &self.refs[index])
    }

    /// The peeled targets of all refs.
    pub fn commits(&self) -> impl Iterator<Item = Oid> {
        self.refs.iter().map(|reference| reference.peeled.unwrap_or(reference.target).into())
    }

    /// The refs to advertise to a git client.
    pub fn advertised(&self, sees_running: bool) -> impl Iterator<Item = Advertised<'_>> + Clone {
        let visible =
            self.refs.iter().filter(move |reference| sees_running || reference.name != RUNNING);
        visible.map(|reference| Advertised {
            name: &reference.name,
            target: reference.target,
            peeled: reference.peeled,
        })
    }
}

/// The full name of a branch, byte by byte, without an allocation.
fn full_name(branch: &str) -> impl Iterator<Item = u8> {
    "refs/heads/".bytes().chain(branch.bytes())
}

/// The value of a ref on disk, or zero if it does not exist.
pub fn ref_on_disk(repository: &Repository, name: &str) -> Result<Id, Error> {
    match repository.find_reference(name) {
        Ok(reference) => Ok(reference.target().map_or(Id::ZERO, Id::from)),
        Err(error) if error.code() == ErrorCode::NotFound => Ok(Id::ZERO),
        Err(error) => Err(error.into()),
    }
}

/// The newest revision of the live configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The commit of the revision.
    pub commit: Id,
    /// The revision number that users see: the length of the commit's first-parent history.
    pub revision: u64,
}
