//! The changes that a node has and the servers have lost, which `eccfg commit --retry` brings back.

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::RESTORES;
use ecconfigd_worktree::{FileEdits, FileVersion, GLOBAL, WorkingCopy, with_edits};

use super::commit::{LocalEdits, edits_of};
use crate::Error;
use crate::commands::rollout::request_status;
use crate::commands::secret::{current_recipient, encrypt};
use crate::commit::Submitter;
use crate::login::LoginAs;
use crate::session::Session;

/// How many lost commits of each repository are named. A node that has an older one needs a decision of its own.
const MAX_NAMED: usize = 128;

/// Whether rollouts have stopped for nodes that are ahead.
///
/// # Errors
/// [`Error::Refused`] if one of them has changes that this working copy lacks.
pub(super) fn is_awaited(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let own = working_copy.own_checkout();
    let mut remote = session.connect(working_copy, own, LoginAs::Caller)?;
    let stop = request_status(&mut remote, &own.subcluster)?.stop;
    let Some(stop) = stop.filter(|stop| stop.has_nodes_ahead) else { return Ok(false) };
    let mut rows = remote.nodes(Some(&stop.subcluster))?.rows;
    rows.retain(|row| stop.nodes.iter().any(|ahead| ahead.node == row.node));
    for checkout in &working_copy.checkouts {
        let head = working_copy.head(checkout)?;
        for row in &rows {
            let half = if checkout.subcluster == GLOBAL { &row.global } else { &row.own };
            if let Some(commit) = half.commit.filter(|_| half.revision.is_none())
                && checkout.repository.merge_base(head, commit.into()).ok() != Some(commit.into())
            {
                return Err(Error::refused(
                    format!("node {} has lost changes that this working copy lacks", row.node),
                    ["to bring them back, run `eccfg commit --retry` on that node"],
                ));
            }
        }
    }
    Ok(true)
}

/// For each checkout, how its files with the `local` edits differ from the last revision that the servers have too.
/// Has the `submitter` name the lost commits.
pub(super) fn edits<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &'a WorkingCopy,
    local: &[LocalEdits<'_>],
) -> Result<Vec<LocalEdits<'a>>, Error> {
    let checkouts = Vec::from_iter(&working_copy.checkouts);
    let mut all = Vec::new();
    let mut commits = Vec::new();
    for (newest, checkout) in submitter.fetch_heads(&checkouts)?.into_iter().zip(checkouts) {
        let head = working_copy.head(checkout)?;
        let common = newest.and_then(|newest| checkout.repository.merge_base(newest, head).ok());
        let mut lost = checkout.repository.revwalk()?;
        lost.push(head)?;
        common.iter().try_for_each(|common| lost.hide(*common))?;
        let mut base = checkout.files(common.or(newest))?;
        let stored = checkout.files(newest)?;
        for commit in lost.flatten().take(MAX_NAMED) {
            commits.push(commit.to_string());
            // A node that was lagging may have brought back these versions already.
            let files = checkout.files(Some(commit))?.into_iter();
            base.extend(files.filter(|(path, file)| stored.get(path) == Some(file)));
        }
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
    submitter.restores = Some(format!("{RESTORES}={}", commits.join(",")));
    Ok(all)
}
