//! `eccfg info`: prints the same lines as `svn info`, which scripts parse.

use std::fmt::Display;

use ecconfigd_base::json;
use ecconfigd_worktree::{Checkout, WorkingCopy, revisions};
use git2::{Commit, Oid};

use crate::Error;
use crate::history::{decode, format_time};
use crate::session::Session;

pub fn run(session: &Session) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let checkout = &working_copy.checkouts[0];
    let origin = checkout.origin()?;
    let revisions = revisions(&checkout.repository, server_revision(&working_copy, checkout)?)?;
    let commit: Commit<'_> = checkout.repository.find_commit(revisions[0])?;
    let author = decode(&commit, commit.author().name_bytes());
    if json::is_requested() {
        json::print(&serde_json::json!({
            "path": working_copy.paths.tree.to_string_lossy(),
            "subcluster": checkout.subcluster,
            "server": working_copy.origin()?.to_string(),
            "url": origin.to_string(),
            "revision": revisions.len(),
            "commit": commit.id().to_string(),
            "author": author,
            "time": commit.time().seconds(),
        }));
        return Ok(());
    }
    let print = |name: &str, value: &dyn Display| {
        session.output.print(format_args!("{name}: {value}"));
    };
    print("Path", &working_copy.paths.tree.display());
    print("Subcluster", &checkout.subcluster);
    print("URL", &format_args!("{origin}/boot"));
    print("Repository Root", &origin);
    let oldest = revisions.last().expect("the list includes at least the latest revision");
    print("Repository UUID", &oldest);
    print("Revision", &revisions.len());
    print("Last Changed Author", &author);
    print("Last Changed Rev", &revisions.len());
    print("Last Changed Date", &format_time(commit.time()));
    print("Commit", &revisions[0]);
    Ok(())
}

/// The checked-out revision. After concurrent commits, the node may have a local commit on top of it that the server
/// does not know.
fn server_revision(working_copy: &WorkingCopy, checkout: &Checkout) -> Result<Oid, Error> {
    let head = working_copy.head(checkout)?;
    let Some(newest) = checkout.upstream() else { return Ok(head) };
    let at_server = revisions(&checkout.repository, newest)?;
    let here = revisions(&checkout.repository, head)?;
    Ok(here.into_iter().find(|id| at_server.contains(id)).unwrap_or(head))
}
