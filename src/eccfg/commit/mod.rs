//! Makes a commit on top of the newest one of the server, and pushes it.

pub mod message;
pub mod signer;

use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{PushResult, Remote, TransferProgress};
use ecconfigd_worktree::{BOOT, Checkout, TreeFiles, revisions, write_tree};
use git2::{Commit, FileMode, Oid, Repository, Signature};

use crate::Error;
use crate::agent::heads::{fetch_commit, request_heads};
use crate::output::Output;
use crate::output::diagnostics::tell_server_words;
use crate::session::Session;

/// How many times to start again because somebody else has committed meanwhile.
const MAX_ATTEMPTS: usize = 20;

/// The branch of the saved running configurations.
pub const RUNNING: &str = "running";

/// Where a commit goes, and what is recorded with it.
pub struct NewCommit<'a> {
    /// The subcluster.
    pub checkout: &'a Checkout,
    /// [`BOOT`] or [`RUNNING`].
    pub branch: &'a str,
    /// Why the commit is made.
    pub message: &'a str,
}

/// A commit that the server has taken.
pub struct PushedCommit {
    /// The commit.
    pub commit: Oid,
    /// The files of the branch before this commit.
    pub before: TreeFiles,
    /// Whether the server has put it on top of still newer ones.
    pub is_rebased: bool,
    /// The number of the revision, on the branch [`BOOT`].
    pub revision: Option<u64>,
}

/// Calls `edit` with the newest files, commits the files that it returns, and pushes the commit.
/// Starts again if the branch has moved meanwhile. Returns `None` if `edit` changes nothing.
///
/// # Errors
/// The error of `edit` or of the server; [`Error::Refused`] if others keep committing in between.
pub fn commit_and_push(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    mut edit: impl FnMut(&TreeFiles) -> Result<TreeFiles, Error>,
) -> Result<Option<PushedCommit>, Error> {
    let mut sent = None;
    for _ in 0..MAX_ATTEMPTS {
        let parent = fetch_branch(session, remote, new)?;
        let before = new.checkout.files(parent)?;
        if let Some((sent, newest)) = sent.zip(parent)
            && remote.may_rebase
            && let Some((commit, revision)) = find_rebased(&new.checkout.repository, sent, newest)?
        {
            new.checkout.set_upstream(newest)?;
            return Ok(Some(PushedCommit {
                commit,
                before,
                revision: Some(revision),
                is_rebased: true,
            }));
        }
        let files = edit(&before)?;
        if files == before {
            return Ok(None);
        }
        let commit = create_commit(session, new, parent, &files)?;
        match push_commit(session, remote, new, parent, commit) {
            Ok(PushResult { revision, rebased }) => {
                let commit = rebased.unwrap_or(commit);
                // It is committed in any case, and the next pull fetches what cannot be fetched now.
                if new.branch == BOOT && fetch_commit(session, remote, new.checkout, commit).is_ok()
                {
                    new.checkout.set_upstream(commit)?;
                }
                return Ok(Some(PushedCommit {
                    commit,
                    before,
                    revision,
                    is_rebased: rebased.is_some(),
                }));
            }
            Err(Error::Remote(client::Error::Stale { .. })) => sent = Some(commit),
            Err(error) => return Err(error),
        }
    }
    Err(Error::refused(
        format!(
            "others committed to {} {MAX_ATTEMPTS} times while this commit was on its way",
            new.checkout.subcluster
        ),
        ["try again"],
    ))
}

/// Pushes a commit that was made on top of `parent`.
///
/// # Errors
/// [`client::Error::Stale`] if the branch is not at `parent` any more, [`Error::Proposed`] if the commit has
/// become a proposal, or the error of the server.
pub fn push_commit(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    commit: Oid,
) -> Result<PushResult, Error> {
    if !session.proposes.get() {
        match push(session, remote, new, parent, commit) {
            Err(client::Error::NeedsApproval(_)) => {}
            pushed => return Ok(pushed?),
        }
    }
    let name = format!("{commit:.7}");
    let proposal = NewCommit { branch: &format!("proposals/{name}"), ..*new };
    match push(session, remote, &proposal, None, commit) {
        // The same command twice within a second makes the same commit.
        Ok(_) | Err(client::Error::Stale { .. }) => Err(Error::Proposed {
            proposals: vec![(new.checkout.subcluster.clone(), name)],
            options: String::new(),
        }),
        Err(error) => Err(error.into()),
    }
}

fn push(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    commit: Oid,
) -> Result<PushResult, client::Error> {
    let (name, repository) = (&new.checkout.subcluster, &new.checkout.repository);
    let (mut display, mut said) = (session.output.progress(), String::new());
    let progress = &mut |progress: TransferProgress<'_>| match progress {
        TransferProgress::Server(line) => said.extend([line, "\n"]),
        other => display.update(other),
    };
    let pushed = timed(format_args!("send {commit} to {name}"), || {
        remote.push(name, repository, new.branch, parent, commit, progress)
    });
    drop(display);
    tell_server_words(session, &said, &pushed);
    pushed
}

/// Prints which revision or commit was made, if any.
pub fn print_result(output: Output, checkout: &Checkout, pushed: Option<&PushedCommit>) {
    match pushed {
        None => output.info("Nothing to commit"),
        Some(PushedCommit { revision: Some(revision), .. }) => {
            print_revision(output, checkout, *revision);
        }
        Some(PushedCommit { commit, .. }) => output.info(format_args!("Committed {commit:.12}.")),
    }
}

/// Prints the number of a new revision.
pub fn print_revision(output: Output, checkout: &Checkout, revision: u64) {
    let of = if checkout.prefix.is_empty() { "" } else { " of global" };
    output.info(format_args!("Committed revision {revision}{of}."));
}

/// Fetches the newest commit of the branch; `None` if there is no such branch yet.
fn fetch_branch(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
) -> Result<Option<Oid>, Error> {
    let heads = request_heads(remote, &[&new.checkout.subcluster])?;
    let head = heads.first();
    let newest = match new.branch {
        RUNNING => head.and_then(|head| head.running),
        _ => head.and_then(|head| head.commit),
    }
    .map(Oid::from);
    if let Some(newest) = newest {
        fetch_commit(session, remote, new.checkout, newest)?;
    }
    Ok(newest)
}

/// Writes a commit with these files into the repository of the working copy.
///
/// # Errors
/// [`Error::Worktree`] if it cannot be written, [`Error::Refused`] if it cannot be signed.
pub fn create_commit(
    session: &Session,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    files: &TreeFiles,
) -> Result<Oid, Error> {
    let repository = &new.checkout.repository;
    let tree = repository.find_tree(write_tree(repository, files)?)?;
    let parent = parent.map(|id| repository.find_commit(id)).transpose()?;
    let who = signature(session.author())?;
    let parents: Vec<_> = parent.iter().collect();
    let Some(signer) = &mut *session.signer.borrow_mut() else {
        return Ok(repository.commit(None, &who, &who, new.message, &tree, &parents)?);
    };
    let commit = repository.commit_create_buffer(&who, &who, new.message, &tree, &parents)?;
    let commit = String::from_utf8_lossy(&commit);
    Ok(repository.commit_signed(&commit, &signer.sign(&commit)?, None)?)
}

/// The author, with the name of this machine and the current time.
fn signature(author: &str) -> Result<Signature<'static>, Error> {
    let host = nix::unistd::gethostname().unwrap_or_else(|_| "localhost".into());
    Ok(Signature::now(author, &format!("{author}@{}", host.to_string_lossy()))?)
}

/// The commit and the number of a revision up to `newest` with the author, time, message and changes of `sent`.
pub fn find_rebased(
    repository: &Repository,
    sent: Oid,
    newest: Oid,
) -> Result<Option<(Oid, u64)>, Error> {
    let (sent, all) = (repository.find_commit(sent)?, revisions(repository, newest)?);
    for (index, &id) in
        all.iter().enumerate().take_while(|(_, id)| sent.parent_ids().next() != Some(**id))
    {
        let other = repository.find_commit(id)?;
        if other.author() == sent.author()
            && other.message_bytes() == sent.message_bytes()
            && changes(repository, &other)? == changes(repository, &sent)?
        {
            return Ok(Some((id, (all.len() - index) as u64)));
        }
    }
    Ok(None)
}

fn changes(
    repository: &Repository,
    commit: &Commit<'_>,
) -> Result<Vec<(Vec<u8>, Oid, FileMode)>, Error> {
    let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
    let diff = repository.diff_tree_to_tree(before.as_ref(), Some(&commit.tree()?), None)?;
    let files = diff.deltas().map(|delta| delta.new_file());
    Ok(files
        .map(|file| (file.path_bytes().unwrap_or_default().to_vec(), file.id(), file.mode()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_change_counts_whatever_came_before_and_after() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let who = git2::Signature::now("admin", "admin@localhost").unwrap();
        let add = |parent: Option<Oid>, name: &str| {
            let parent = parent.map(|id| repository.find_commit(id).unwrap());
            let mut tree = repository
                .treebuilder(parent.as_ref().map(|it| it.tree().unwrap()).as_ref())
                .unwrap();
            tree.insert(name, repository.blob(b"").unwrap(), 0o100644).unwrap();
            let tree = repository.find_tree(tree.write().unwrap()).unwrap();
            repository.commit(None, &who, &who, "Same", &tree, &Vec::from_iter(&parent)).unwrap()
        };
        let first = Some(add(None, "a"));
        let (sent, other) = (add(first, "mine"), add(first, "b"));
        assert_eq!(find_rebased(&repository, sent, other).unwrap(), None);
        let rebased = add(Some(other), "mine");
        assert_eq!(
            find_rebased(&repository, sent, add(Some(rebased), "c")).unwrap(),
            Some((rebased, 3))
        );
    }
}
