//! The authors of revisions, and the accounts that pushed them.

use ecconfigd_git::protocol::Id;
use git2::Commit;

use crate::{Author, BOOT, Error, Subcluster};

/// Maximum number of characters of an author's name that are shown.
const MAX_NAME: usize = 100;
/// The message of each line that this server writes into the log of a reference.
const PUSH: &str = "push";

/// The name of a commit's author, as it can be shown in a line.
pub(crate) fn author_name(commit: &Commit<'_>) -> String {
    let name = commit.author();
    let name = String::from_utf8_lossy(name.name_bytes());
    name.chars().take(MAX_NAME).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Whether an author has the name of this account.
pub(crate) fn is_of_account(author: &str, account: &str) -> bool {
    author.eq_ignore_ascii_case(account)
}

/// The name of a commit's author. Blocks.
///
/// # Errors
/// If the commit cannot be read.
pub fn author_of(subcluster: &Subcluster, commit: Id) -> Result<String, Error> {
    subcluster.read(|repository| Ok(author_name(&repository.find_commit(commit.into())?)))
}

/// Which accounts have pushed revisions of other authors, according to the log of the live
/// configuration: the newest `count` revisions are looked at. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn logged_pushers(subcluster: &Subcluster, count: usize) -> Result<Vec<(Id, String)>, Error> {
    let mut pushers = Vec::new();
    let oldest = subcluster.snapshot().head.map_or(0, |head| head.revision);
    let oldest = oldest.saturating_sub(count as u64);
    subcluster.read(|repository| {
        for line in repository.reflog(BOOT)?.iter() {
            let who = line.committer();
            let (account, address) = (who.name().unwrap_or(""), who.email().unwrap_or(""));
            // Others write into the log, too: whoever changes the repository by hand, and repairs.
            let is_push = address.strip_prefix(account).is_some_and(|it| it.starts_with('@'))
                && line.message().ok().flatten() == Some(PUSH)
                && account != Author::SERVER;
            let range = subcluster
                .revision_number(line.id_old())
                .zip(subcluster.revision_number(line.id_new()));
            let Some((before, last)) = range.filter(|_| is_push) else { continue };
            for revision in before.max(oldest) + 1..=last {
                let Some(id) = subcluster.revision_commit(revision) else { break };
                if !is_of_account(&author_name(&repository.find_commit(id)?), account) {
                    pushers.push((id.into(), account.to_owned()));
                }
            }
        }
        Ok(pushers)
    })
}
