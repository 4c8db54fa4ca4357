//! What the settings demand of a change of the live configuration, or of a proposal for one: who may write the files,
//! signatures, and approval. The settings are those before the change, even if it changes them.

use git2::{Oid, Repository};

use super::Pusher;
use crate::commit_signature::{CommitSignature, fingerprint};
use crate::protocol::{NEEDS_APPROVAL, RefCommand};
use crate::repository::{BOOT, ChangeProposal, Error};
use crate::validation::{CommitRules, SETTINGS_FILE};

/// Maximum number of commits of one push whose signatures are verified.
const MAX_SIGNED: usize = 1_000;

/// Where the commits of a change come from.
#[derive(Clone, Copy, Debug)]
pub enum ChangeSource<'a> {
    /// The account has pushed them.
    Push,
    /// The server has made them for the account. They need no signature.
    Server,
    /// They are those of a proposal that has its approvals.
    Approved(&'a ChangeProposal),
}

/// Why the rules refuse this command, which changes these files; `None` if it may go on. `live` is the newest
/// revision before it, or zero.
pub(super) fn check(
    repository: &Repository,
    rules: &CommitRules,
    pusher: Pusher<'_>,
    (command, live): (&RefCommand, Oid),
    paths: &[String],
) -> Result<Option<String>, Error> {
    let account = [pusher.account.to_owned()];
    let (writers, signed, approvals) = match pusher.source {
        ChangeSource::Push => (&account[..], Some(command.new), 0),
        ChangeSource::Server => (&account[..], None, 0),
        // The rules may be newer than the proposal.
        ChangeSource::Approved(it) => (&it.proposed_by[..], Some(it.commit), it.approved_by.len()),
    };
    if let Some(reason) = writers.iter().find_map(|writer| rules.refuse_writer(writer, paths)) {
        return Ok(Some(reason));
    }
    if let Some(tip) = signed.filter(|_| rules.requires_signatures)
        && let Some(reason) = check_signatures(repository, rules, live, tip.into())?
    {
        return Ok(Some(reason));
    }
    let protected =
        paths.iter().find(|path| command.name == BOOT && rules.approvals_for(path) > approvals);
    Ok(protected.map(|path| {
        let (path, commit) = (path.escape_debug(), command.new.to_string());
        let way = match pusher.source {
            ChangeSource::Push => {
                format!("git push origin {commit:.12}:refs/heads/proposals/{commit:.7}")
            }
            _ => "eccfg commit, or push it to the branch proposals/NAME".to_owned(),
        };
        format!("{NEEDS_APPROVAL} for {path}; propose the change with {way}")
    }))
}

fn check_signatures(
    repository: &Repository,
    rules: &CommitRules,
    live: Oid,
    tip: Oid,
) -> Result<Option<String>, Error> {
    let mut commits = repository.revwalk()?;
    commits.push(tip)?;
    if !live.is_zero() {
        commits.hide(live)?;
    }
    for (number, commit) in commits.enumerate() {
        if number == MAX_SIGNED {
            return Ok(Some(format!("push at most {MAX_SIGNED} signed commits at a time")));
        }
        let commit = commit?;
        let fault = match CommitSignature::of(repository, commit) {
            CommitSignature::By(key) if rules.signer(&key).is_some() => continue,
            CommitSignature::By(key) => format!("is signed by the key {}, which no signer in {SETTINGS_FILE} has", fingerprint(&key)),
            CommitSignature::Invalid => "has a signature that does not fit it".to_owned(),
            CommitSignature::Missing => "must be signed with an SSH key: give eccfg the file of yours with --signing-key, or use git commit -S with gpg.format=ssh".to_owned(),
        };
        return Ok(Some(format!("commit {commit:.7} {fault}")));
    }
    Ok(None)
}
