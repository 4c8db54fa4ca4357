//! The changes that a node has and the servers have lost, which `eccfg commit --retry` brings back.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::secret_path;
use ecconfigd_worktree::{FileEdits, FileVersion, WorkingCopy, with_edits};

use super::commit::{LocalEdits, edits_of};
use crate::Error;
use crate::commands::secret::{current_recipient, encrypt};
use crate::commit::Submitter;

/// For each checkout, how its files with the `local` edits differ from the last revision that the servers have too.
pub(super) fn edits<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &'a WorkingCopy,
    local: &[LocalEdits<'_>],
) -> Result<Vec<LocalEdits<'a>>, Error> {
    let checkouts = Vec::from_iter(&working_copy.checkouts);
    let mut all = Vec::new();
    for (newest, checkout) in submitter.fetch_heads(&checkouts)?.into_iter().zip(checkouts) {
        let head = working_copy.head(checkout)?;
        let common = newest.and_then(|newest| checkout.repository.merge_base(newest, head).ok());
        let base = checkout.files(common.or(newest))?;
        let mut files = checkout.files(Some(head))?;
        if let Some(local) = edits_of(local, checkout) {
            files = with_edits(&files, &local.edits);
        }

        let mut edits = FileEdits::new();
        for path in
            base.keys().chain(files.keys()).filter(|path| base.get(*path) != files.get(*path))
        {
            edits.insert(path.clone(), files.get(path).copied());
        }
        // The servers may have lost the key of a secret too.
        for (path, file) in
            edits.iter_mut().filter(|(path, _)| secret_path::decrypted(path).is_some())
        {
            if let Some(FileVersion { id, .. }) = file
                && let Some(plaintext) = working_copy.secrets().cached(*id)?
            {
                let remote = &mut submitter.remote;
                let recipient =
                    current_recipient(remote, &checkout.subcluster, &mut ChangeFlag::default())?;
                *id =
                    checkout.repository.blob(encrypt(&recipient, path, &plaintext)?.as_bytes())?;
            }
        }
        if !edits.is_empty() {
            all.push(LocalEdits { checkout, base, edits });
        }
    }
    Ok(all)
}
