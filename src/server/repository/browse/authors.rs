//! The authors of revisions, and the accounts that pushed them.

use ecconfigd_git::protocol::Id;
use git2::Commit;

use crate::{Author, BOOT, Error, Subcluster};

/// Maximum length of a displayed author name, in characters.
const MAX_NAME: usize = 100;
/// The message of every reflog entry that this server writes.
const PUSH: &str = "push";

/// Returns a commit's author name, truncated and with control characters replaced.
pub fn author_name(commit: &Commit<'_>) -> String {
    let author = commit.author();
    let name = String::from_utf8_lossy(author.name_bytes());
    name.chars().take(MAX_NAME).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Whether the author of a commit is this account.
pub fn matches_account(author: &str, account: &str) -> bool {
    author.eq_ignore_ascii_case(account)
}

/// The name of a commit's author. Blocks.
pub fn author_of(subcluster: &Subcluster, commit: Id) -> Result<String, Error> {
    subcluster.read(|repository| Ok(author_name(&repository.find_commit(commit.into())?)))
}

/// Searches the reflog of `boot` for those of the newest `count` revisions that were pushed by an account other than
/// their author. Returns each commit with the account that pushed it. Blocks.
pub fn logged_pushers(subcluster: &Subcluster, count: usize) -> Result<Vec<(Id, String)>, Error> {
    let mut pushers = Vec::new();
    let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
    let oldest = newest.saturating_sub(count as u64);
    subcluster.read(|repository| {
        for line in repository.reflog(BOOT)?.iter() {
            let who = line.committer();
            let account = who.name().unwrap_or("");
            let address = who.email().unwrap_or("");
            // Manual updates and repairs also write to the reflog.
            let is_push = address.strip_prefix(account).is_some_and(|rest| rest.starts_with('@'))
                && line.message().ok().flatten() == Some(PUSH)
                && account != Author::SERVER;
            if !is_push {
                continue;
            }

            let Some(before) = subcluster.revision_number(line.id_old()) else { continue };
            let Some(last) = subcluster.revision_number(line.id_new()) else { continue };
            for revision in before.max(oldest) + 1..=last {
                let Some(id) = subcluster.revision_commit(revision) else { break };
                if !matches_account(&author_name(&repository.find_commit(id)?), account) {
                    pushers.push((id.into(), account.to_owned()));
                }
            }
        }
        Ok(pushers)
    })
}
