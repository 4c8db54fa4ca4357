//! `eccfg info`: prints the same lines as `svn info`, which scripts parse.

use std::fmt::Display;

use ecconfigd_api::output::WorkingCopyInfo;
use ecconfigd_worktree::{Checkout, WorkingCopy, revisions};
use git2::{Commit, Oid};
use serde::Serialize;

use crate::Error;
use crate::history::{decode, format_time};
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

pub fn run(session: &Session) -> Result<impl CommandReport, Error> {
    let working_copy = session.working_copy()?;
    let checkout = working_copy.own_checkout();
    let origin = checkout.origin()?;
    let revisions = revisions(&checkout.repository, server_revision(&working_copy, checkout)?)?;
    let commit: Commit<'_> = checkout.repository.find_commit(revisions[0])?;
    let author = decode(&commit, commit.author().name_bytes());
    let time = commit.time();
    drop(commit);
    Ok(InfoReport { working_copy, origin: origin.to_string(), revisions, author, time })
}

struct InfoReport {
    working_copy: WorkingCopy,
    origin: String,
    /// The checked-out revision and all earlier ones, newest first.
    revisions: Vec<Oid>,
    author: String,
    time: git2::Time,
}

impl CommandReport for InfoReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(WorkingCopyInfo {
            path: self.working_copy.paths.tree.to_string_lossy().into_owned(),
            subcluster: self.working_copy.own_checkout().subcluster.clone(),
            server: self.working_copy.origin()?.to_string(),
            url: self.origin.clone(),
            revision: self.revisions.len(),
            commit: self.revisions[0].to_string(),
            author: self.author.clone(),
            time: self.time.seconds(),
        })
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let Self { working_copy, origin, revisions, author, time } = self;
        let checkout = working_copy.own_checkout();
        let print = |name: &str, value: &dyn Display| {
            output.print(format_args!("{name}: {value}"));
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
        print("Last Changed Date", &format_time(*time));
        print("Commit", &revisions[0]);
        Ok(())
    }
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
