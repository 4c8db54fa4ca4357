//! Overrides: per-subcluster state that administrators set, stored in a file in the repository directory.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_state::Overrides;

use crate::subclusters::SubclusterWriter;
use crate::{Applied, Error, FILE_MODE};

/// The file name in the repository directory.
pub(crate) const FILE: &str = "ecconfigd-orders.json";

pub(crate) fn read(repository: &Path) -> Result<Overrides, Error> {
    let corrupt = |error| io::Error::new(io::ErrorKind::InvalidData, format!("{FILE}: {error}"));
    match files::if_present(fs::read(repository.join(FILE)))? {
        None => Ok(Overrides::default()),
        Some(content) => Ok(serde_json::from_slice(&content).map_err(corrupt)?),
    }
}

/// The default overrides need no file.
pub(crate) fn write(repository: &Path, overrides: &Overrides) -> Result<(), Error> {
    let file = repository.join(FILE);
    if *overrides == Overrides::default() {
        return Ok(files::remove_durably(&file)?);
    }
    let content = serde_json::to_vec(overrides).map_err(io::Error::other)?;
    Ok(files::replace(&file, &content, FILE_MODE, None)?)
}

impl SubclusterWriter<'_> {
    /// Updates the overrides. They are durable and visible to readers on return.
    pub(crate) fn change_overrides(
        &self,
        change: impl FnOnce(&Overrides) -> Overrides,
    ) -> Result<Applied, Error> {
        let snapshot = self.snapshot();
        let overrides = change(&snapshot.overrides);
        let unchanged = overrides == snapshot.overrides;
        if !unchanged {
            // Written first, so that readers never act on overrides that could not be stored.
            write(self.path(), &overrides)?;
            self.publish_snapshot(snapshot.with_overrides(overrides));
        }
        Ok(Applied { unchanged, head: snapshot.head, ..Applied::default() })
    }
}
