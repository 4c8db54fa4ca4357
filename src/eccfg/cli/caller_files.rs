//! Files named on the command line that perhaps only the caller may read.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use ecconfigd_client::trust::TrustStore;

use super::args::{EccfgCommand, PutOptions};
use crate::Error;

/// The content of such files, read before root becomes the service's user.
#[derive(Default)]
pub struct CallerFiles {
    /// The authorities in the file of `--ca-file`.
    pub authorities: Option<TrustStore>,
    /// The content of the file that `eccfg put` puts into the repository.
    pub put_source: Vec<u8>,
    /// The files that `eccfg check` names, as far as they can be read from the current directory.
    pub checked: BTreeMap<PathBuf, Vec<u8>>,
}

impl CallerFiles {
    /// Reads the files that this command names.
    pub fn read(command: &EccfgCommand) -> Result<Self, Error> {
        let verification = match command {
            EccfgCommand::Bootstrap(options) => &options.contact.verification,
            EccfgCommand::Takeover(options) => &options.contact.verification,
            EccfgCommand::Join(options) => &options.verification,
            EccfgCommand::Trust(options) => &options.verification,
            EccfgCommand::Put(PutOptions { source, destination: Some(_), .. }) => {
                return Ok(Self { put_source: read_file(source)?, ..Self::default() });
            }
            EccfgCommand::Check(options) => {
                let files = options.files.iter().filter(|file| file.is_file());
                let checked = files.filter_map(|file| Some((file.clone(), fs::read(file).ok()?)));
                return Ok(Self { checked: checked.collect(), ..Self::default() });
            }
            _ => return Ok(Self::default()),
        };
        let ca_file = verification.ca_file.as_deref();
        let authorities = ca_file.map(TrustStore::of_authorities).transpose()?;
        Ok(Self { authorities, ..Self::default() })
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    let path = std::path::absolute(path).map_err(Error::file(path))?;
    fs::read(&path).map_err(Error::file(&path))
}
