//! Overrides: what administrators have set for a subcluster beside its content. They are kept in a
//! file of the repository.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;
use ecconfigd_fleet::rollout::Rollouts;
use serde::{Deserialize, Serialize};

use crate::{Applied, Author, Error, FILE_MODE, Subcluster};

/// The name of the file in the repository.
pub(crate) const FILE: &str = "ecconfigd-orders.json";

/// The overrides in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overrides {
    /// Who put the subcluster into CONFLICT. Updates and commits are refused until an administrator
    /// ends it.
    pub conflict: Option<Author>,
    /// The host name of the member that is MASTER without an election.
    pub master: Option<String>,
    /// Which revisions nodes are to run, if not all of them the newest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollouts: Option<Rollouts>,
}

impl Overrides {
    /// Takes a new state of the rollouts, unless it was made of an older one than there is: two servers may
    /// have decided at once. A server that has missed some takes the next.
    pub fn take_rollouts(&mut self, next: &Rollouts) {
        let serial = self.rollouts.as_ref().map_or(0, |rollouts| rollouts.serial);
        if next.serial > serial {
            self.rollouts = Some(next.clone());
        }
    }

    pub(crate) fn read(repository: &Path) -> Result<Self, Error> {
        let damaged =
            |error| io::Error::new(io::ErrorKind::InvalidData, format!("{FILE}: {error}"));
        match fs::read(repository.join(FILE)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(e) => Err(e.into()),
            Ok(content) => Ok(serde_json::from_slice(&content).map_err(damaged)?),
        }
    }

    pub(crate) fn write(&self, repository: &Path) -> Result<(), Error> {
        let file = repository.join(FILE);
        if *self == Self::default() {
            return Ok(files::remove_durably(&file)?);
        }
        let content = serde_json::to_vec(self).expect("overrides are text and numbers");
        Ok(files::replace(&file, &content, FILE_MODE, None)?)
    }
}

impl Subcluster {
    /// Changes the overrides. When this returns, they are on the disk and readers see them.
    pub(crate) fn change_overrides(
        &self,
        change: impl FnOnce(&mut Overrides),
    ) -> Result<Applied, Error> {
        let _one_at_a_time = self.writer();
        let snapshot = self.snapshot();
        let mut overrides = snapshot.overrides.clone();
        change(&mut overrides);
        let unchanged = overrides == snapshot.overrides;
        if !unchanged {
            overrides.write(self.path())?;
            self.publish_snapshot(snapshot.with(overrides));
        }
        Ok(Applied { unchanged, head: snapshot.head, ..Applied::default() })
    }

    /// Checks that the subcluster is not in CONFLICT.
    ///
    /// # Errors
    /// [`Error::InConflict`] if it is.
    pub fn check_not_in_conflict(&self) -> Result<(), Error> {
        match self.snapshot().overrides.conflict {
            Some(_) => Err(Error::InConflict(self.name().clone())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_has_missed_orders_takes_the_next_and_nobody_an_old_one() {
        let mut overrides = Overrides::default();
        let of = |serial| Rollouts { serial, ..Rollouts::default() };
        for (serial, kept) in [(1, 1), (4, 4), (4, 4), (2, 4), (5, 5)] {
            overrides.take_rollouts(&of(serial));
            assert_eq!(overrides.rollouts, Some(of(kept)));
        }
    }
}
