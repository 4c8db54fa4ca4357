//! Overrides: per-subcluster state that administrators set, stored in a file in the repository directory.
//!
//! A higher layer defines their type. This crate stores them and publishes them together with the refs, but reads only
//! whether the subcluster is in CONFLICT.

use std::any::Any;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use ecconfigd_base::files;
use serde::Serialize;

use crate::subclusters::SubclusterWriter;
use crate::{Applied, Author, Error, FILE_MODE};

/// The file name in the repository directory.
pub(crate) const FILE: &str = "ecconfigd-orders.json";

/// Parses the content of the file.
pub type ParseOverrides = fn(&[u8]) -> serde_json::Result<StoredOverrides>;

/// The overrides of one subcluster. The default is none, which needs no file.
#[derive(Clone, Debug, Default)]
pub struct StoredOverrides {
    pub(crate) conflict: Option<Author>,
    value: Option<Arc<dyn OverridesValue>>,
}

trait OverridesValue: Any + Debug + Send + Sync {
    fn to_json(&self) -> Vec<u8>;

    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + Debug + PartialEq + Serialize + Send + Sync> OverridesValue for T {
    fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("overrides always serialize")
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

impl StoredOverrides {
    /// `conflict` is who put the subcluster into CONFLICT according to `value`.
    pub fn new<T>(value: T, conflict: Option<Author>) -> Self
    where
        T: Any + Debug + Default + PartialEq + Serialize + Send + Sync,
    {
        if value == T::default() {
            return Self::default();
        }
        Self { conflict, value: Some(Arc::new(value)) }
    }

    /// The value that was passed to [`Self::new`], unless it was the default.
    pub fn value(&self) -> Option<&dyn Any> {
        Some(self.value.as_deref()?)
    }
}

impl PartialEq for StoredOverrides {
    fn eq(&self, other: &Self) -> bool {
        match (self.value.as_deref(), other.value()) {
            (Some(own), Some(other)) => own.equals(other),
            (own, other) => own.is_none() && other.is_none(),
        }
    }
}

impl Eq for StoredOverrides {}

pub(crate) fn read(repository: &Path, parse: ParseOverrides) -> Result<StoredOverrides, Error> {
    let corrupt = |error| io::Error::new(io::ErrorKind::InvalidData, format!("{FILE}: {error}"));
    match files::if_present(fs::read(repository.join(FILE)))? {
        None => Ok(StoredOverrides::default()),
        Some(content) => Ok(parse(&content).map_err(corrupt)?),
    }
}

pub(crate) fn write(repository: &Path, overrides: &StoredOverrides) -> Result<(), Error> {
    let file = repository.join(FILE);
    match overrides.value.as_deref() {
        Some(value) => Ok(files::replace(&file, &value.to_json(), FILE_MODE, None)?),
        None => Ok(files::remove_durably(&file)?),
    }
}

impl SubclusterWriter<'_> {
    /// Updates the overrides. They are durable and visible to readers on return.
    pub(crate) fn change_overrides(
        &self,
        change: impl FnOnce(&StoredOverrides) -> StoredOverrides,
    ) -> Result<Applied, Error> {
        let snapshot = self.snapshot();
        let overrides = change(&snapshot.stored_overrides);
        let unchanged = overrides == snapshot.stored_overrides;
        if !unchanged {
            // Written first, so that readers never act on overrides that could not be stored.
            write(self.path(), &overrides)?;
            self.publish_snapshot(snapshot.with_overrides(overrides));
        }
        Ok(Applied { unchanged, head: snapshot.head, ..Applied::default() })
    }
}
