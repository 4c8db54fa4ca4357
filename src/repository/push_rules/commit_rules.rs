//! What the settings demand of a change of the live configuration, or of a proposal for one: who may write the files,
//! signatures, and approval. The settings are those before the change, even if it changes them.

use std::collections::BTreeSet;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_git::commit_signature::{CommitSignature, fingerprint};
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::{CommitRules, SETTINGS_FILE};
use git2::{Oid, Repository};

use super::{Pusher, changed_between};
use crate::{BOOT, ChangeProposal, Error};

/// Maximum number of commits of one push that are judged one by one.
const MAX_COMMITS: usize = 1_000;

/// Where the commits of a change come from.
#[derive(Clone, Copy, Debug)]
pub enum ChangeSource<'a> {
    /// The account has pushed them.
    Push,
    /// The server has made them for the account. They need no signature, unless they could change the rules.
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
) -> Result<Option<Problem>, Error> {
    let is_direct = matches!(pusher.source, ChangeSource::Push) && command.name == BOOT;
    let paths = match is_direct && rules.restricts(pusher.account) {
        true => &touched_paths(repository, live, command.new.into())?,
        false => paths,
    };
    let account = [pusher.account.to_owned()];
    let (writers, signed, approvals) = match pusher.source {
        ChangeSource::Push => (&account[..], Some(command.new), 0),
        ChangeSource::Server if rules.subcluster == GLOBAL => (&account[..], Some(command.new), 0),
        ChangeSource::Server => (&account[..], None, 0),
        // The rules may be newer than the proposal.
        ChangeSource::Approved(it) => (&it.proposed_by[..], Some(it.commit), it.approved_by.len()),
    };
    if let Some(reason) = writers.iter().find_map(|writer| rules.refuse_writer(writer, paths)) {
        return Ok(Some(Problem::new(ErrorCode::Rejected, reason)));
    }
    if let Some(tip) = signed.filter(|_| rules.requires_signatures)
        && let Some(reason) = check_signatures(repository, rules, live, tip.into())?
    {
        return Ok(Some(Problem::new(ErrorCode::Rejected, reason)));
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
        let detail = format!("approval is needed for {path}; propose the change with {way}");
        Problem::new(ErrorCode::ApprovalRequired, detail)
    }))
}

fn check_signatures(
    repository: &Repository,
    rules: &CommitRules,
    live: Oid,
    tip: Oid,
) -> Result<Option<String>, Error> {
    for commit in new_commits(repository, live, tip)? {
        let fault = match CommitSignature::of(repository, commit) {
            CommitSignature::By(key) if rules.signer(&key).is_some() => continue,
            CommitSignature::By(key) => format!("is signed by the key {}, which no signer in {SETTINGS_FILE} has", fingerprint(&key)),
            CommitSignature::Invalid => "has a signature that does not fit it".to_owned(),
            CommitSignature::Missing => "must be signed with an SSH key: name the file of yours with the option --signing-key, or use git commit -S with gpg.format=ssh".to_owned(),
        };
        return Ok(Some(format!("commit {commit:.7} {fault}")));
    }
    Ok(None)
}

/// The files that any of the new commits changes. One whose change a later one undoes is a revision all the same, at
/// which a node could be held.
fn touched_paths(repository: &Repository, live: Oid, tip: Oid) -> Result<Vec<String>, Error> {
    let mut paths = BTreeSet::new();
    for commit in new_commits(repository, live, tip)? {
        let parents: Vec<Oid> = repository.find_commit(commit)?.parent_ids().collect();
        for parent in if parents.is_empty() { vec![Oid::ZERO_SHA1] } else { parents } {
            paths.extend(changed_between(repository, parent, commit)?);
        }
    }
    Ok(paths.into_iter().collect())
}

fn new_commits(repository: &Repository, live: Oid, tip: Oid) -> Result<Vec<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    walk.push(tip)?;
    if !live.is_zero() {
        walk.hide(live)?;
    }
    let commits: Vec<Oid> = walk.take(MAX_COMMITS + 1).collect::<Result<_, _>>()?;
    match commits.len() > MAX_COMMITS {
        true => Err(Error::BadPack(format!("push at most {MAX_COMMITS} commits at a time"))),
        false => Ok(commits),
    }
}
