//! Files named on the command line, which may be readable only by the caller.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ecconfigd_client::trust::TrustStore;
use ecconfigd_secrets::MAX_PLAINTEXT_BYTES;

use super::args::{EccfgCommand, PutOptions, SecretCommand};
use super::secret_editor::SecretEditor;
use crate::Error;

/// The contents of the files named on the command line, read before root switches to the service user.
#[derive(Default)]
pub struct CallerFiles {
    /// The CA certificates from `--ca-file`.
    pub authorities: Option<TrustStore>,
    /// The source file of `eccfg put` or `eccfg secret add --from`.
    pub source: Vec<u8>,
    /// The editor for `eccfg secret edit`, whose temporary file belongs to the caller.
    pub editor: Option<SecretEditor>,
    /// The arguments of `eccfg check` that are readable files relative to the current directory.
    pub checked: BTreeMap<PathBuf, Vec<u8>>,
}

impl CallerFiles {
    /// Reads what this command needs. No command needs more than one of the fields.
    pub fn read(command: &EccfgCommand) -> Result<Self, Error> {
        match command {
            EccfgCommand::Put(PutOptions { source, destination: Some(_), .. }) => {
                return Ok(Self { source: read_file(source)?, ..Self::default() });
            }
            EccfgCommand::Secret(SecretCommand::Add { from: Some(source), .. }) => {
                return Ok(Self { source: read_secret(source)?, ..Self::default() });
            }
            EccfgCommand::Secret(SecretCommand::Edit { .. }) => {
                return Ok(Self { editor: Some(SecretEditor::start()?), ..Self::default() });
            }
            EccfgCommand::Check(options) => {
                let files = options.files.iter().filter(|file| file.is_file());
                let checked = files.filter_map(|file| Some((file.clone(), fs::read(file).ok()?)));
                return Ok(Self { checked: checked.collect(), ..Self::default() });
            }
            _ => {}
        }
        let ca_file = command.verification().and_then(|options| options.ca_file.as_deref());
        let authorities = ca_file.map(TrustStore::from_ca_file).transpose()?;
        Ok(Self { authorities, ..Self::default() })
    }
}

fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    let path = std::path::absolute(path).map_err(Error::file(path))?;
    fs::read(&path).map_err(Error::file(&path))
}

/// Reads a file, or standard input for `-`. Stops just past the size limit, which encryption then reports.
fn read_secret(path: &Path) -> Result<Vec<u8>, Error> {
    let source: Box<dyn Read> = if path == Path::new("-") {
        Box::new(io::stdin())
    } else {
        Box::new(File::open(path).map_err(Error::file(path))?)
    };
    let mut content = Vec::new();
    let read = source.take(MAX_PLAINTEXT_BYTES as u64 + 1).read_to_end(&mut content);
    read.map(|_| content).map_err(Error::file(path))
}
