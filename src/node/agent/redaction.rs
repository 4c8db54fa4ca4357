//! The secrets that this machine redacts: those in its cache, and those that it has deleted from there.

use std::fs;
use std::path::PathBuf;

use ecconfigd_base::files;
use ecconfigd_client::{Redactor, RetiredSecrets};
use ecconfigd_worktree::{SecretCache, WorkingCopyPaths};

use crate::{Context, Error};

/// Loads the secrets of the node's working copy and of the one that the command uses.
///
/// # Errors
/// [`Error::Worktree`] or [`Error::File`] if they cannot be read. No text must then be sent.
pub fn load_redactor(context: Context<'_>) -> Result<Redactor, Error> {
    let node = WorkingCopyPaths::of(&context.layout.working_copy())?;
    let used = context.host.working_copy_paths()?;
    let mut plaintexts = Vec::new();
    let mut retired = Vec::new();
    let working_copies: &[_] = if used.tree == node.tree { &[node] } else { &[node, used] };
    for paths in working_copies {
        // In this order, a secret that is being retired right now is in at least one of the two.
        plaintexts.extend(SecretCache::of(paths).plaintexts()?);
        retired.push(load_retired(paths)?);
    }
    Ok(Redactor::new(&plaintexts, &retired))
}

/// Like [`load_redactor`] for work that must continue. If the secrets cannot be read, all text is withheld.
pub fn redactor(context: Context<'_>) -> Redactor {
    load_redactor(context).unwrap_or_else(|error| {
        tracing::debug!("cannot read the secrets to redact: {error}");
        Redactor::withholding_everything()
    })
}

/// Keeps plaintexts recognizable after their deletion. The caller holds the lock of the working copy.
pub fn retire(paths: &WorkingCopyPaths, plaintexts: &[Vec<u8>]) -> Result<(), Error> {
    if plaintexts.is_empty() {
        return Ok(());
    }
    let mut retired = load_retired(paths)?;
    retired.add(plaintexts);
    let file = retired_file(paths);
    files::replace_private(&file, &retired.to_bytes()).map_err(Error::file(&file))
}

fn load_retired(paths: &WorkingCopyPaths) -> Result<RetiredSecrets, Error> {
    let file = retired_file(paths);
    let bytes = files::if_present(fs::read(&file)).map_err(Error::file(&file))?;
    Ok(RetiredSecrets::from_bytes(&bytes.unwrap_or_default()))
}

fn retired_file(paths: &WorkingCopyPaths) -> PathBuf {
    paths.state.join("retired-secrets")
}
