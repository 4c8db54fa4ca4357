//! Files named on the command line, which may be readable only by the caller.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use ecconfigd_client::trust::TrustStore;

use super::args::{EccfgCommand, PutOptions};
use crate::Error;

/// The contents of the files named on the command line, read before root switches to the service user.
#[derive(Default)]
pub struct CallerFiles {
    /// The CA certificates from `--ca-file`.
    pub authorities: Option<TrustStore>,
    /// The source file of `eccfg put`.
    pub put_source: Vec<u8>,
    /// The arguments of `eccfg check` that are readable files relative to the current directory.
    pub checked: BTreeMap<PathBuf, Vec<u8>>,
}

impl CallerFiles {
    pub fn read(command: &EccfgCommand) -> Result<Self, Error> {
        let verification = match command {
            EccfgCommand::Bootstrap(options) => &options.enrollment.verification,
            EccfgCommand::Takeover(options) => &options.enrollment.verification,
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
        let authorities = ca_file.map(TrustStore::from_ca_file).transpose()?;
        Ok(Self { authorities, ..Self::default() })
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    let path = std::path::absolute(path).map_err(Error::file(path))?;
    fs::read(&path).map_err(Error::file(&path))
}
