//! Overrides: what administrators have set for a subcluster beside its content. They are kept in a
//! file of the repository.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;

use crate::subclusters::SubclusterWriter;
use crate::{Applied, Error, FILE_MODE, Overrides};

/// The name of the file in the repository.
pub(crate) const FILE: &str = "ecconfigd-orders.json";

pub(crate) fn read(repository: &Path) -> Result<Overrides, Error> {
    let damaged = |error| io::Error::new(io::ErrorKind::InvalidData, format!("{FILE}: {error}"));
    match fs::read(repository.join(FILE)) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Overrides::default()),
        Err(e) => Err(e.into()),
        Ok(content) => Ok(serde_json::from_slice(&content).map_err(damaged)?),
    }
}

pub(crate) fn write(repository: &Path, overrides: &Overrides) -> Result<(), Error> {
    let file = repository.join(FILE);
    if *overrides == Overrides::default() {
        return Ok(files::remove_durably(&file)?);
    }
    let content = serde_json::to_vec(overrides).expect("overrides are text and numbers");
    Ok(files::replace(&file, &content, FILE_MODE, None)?)
}

impl SubclusterWriter<'_> {
    /// Changes the overrides. When this returns, they are on the disk and readers see them.
    pub(crate) fn change_overrides(
        &self,
        change: impl FnOnce(&mut Overrides),
    ) -> Result<Applied, Error> {
        let snapshot = self.snapshot();
        let mut overrides = snapshot.overrides.clone();
        change(&mut overrides);
        let unchanged = overrides == snapshot.overrides;
        if !unchanged {
            write(self.path(), &overrides)?;
            self.publish_snapshot(snapshot.with(overrides));
        }
        Ok(Applied { unchanged, head: snapshot.head, ..Applied::default() })
    }
}
