//! Formats one revision for `eccfg log`.

use std::collections::BTreeMap;

use ecconfigd_api::attribution;
use ecconfigd_api::output::{LoggedPath, LoggedRevision};
use ecconfigd_base::print::printable;
use ecconfigd_git::merge::revision::origin_of;
use ecconfigd_git::protocol::Id;
use ecconfigd_worktree::Checkout;
use git2::Commit;

use super::SelectedRevision;
use crate::Error;
use crate::cli::args::LogOptions;
use crate::history::{ChangedPath, History, changed_paths, decode, format_time};
use crate::output::color::{Highlight, PaintedText};
use crate::output::patch::PatchFormat;

/// Separates revisions, as in Subversion.
pub const SEPARATOR: &str =
    "------------------------------------------------------------------------";

/// Formats the revisions of a checkout according to the options.
pub struct RevisionText<'a> {
    pub checkout: &'a Checkout,
    pub options: &'a LogOptions,
    /// The account that pushed each commit, if it is not the author.
    pub pushed_by: &'a BTreeMap<Id, String>,
    pub approved_by: &'a BTreeMap<Id, Vec<String>>,
    /// The reason given with `--force-invalid`, by commit.
    pub forced: &'a BTreeMap<Id, String>,
}

impl RevisionText<'_> {
    /// The entry of one revision: a line with `--oneline`, or else a block, and then any requested patch.
    pub fn text(
        &self,
        history: &History<'_>,
        revision: &SelectedRevision,
    ) -> Result<PaintedText, Error> {
        let commit = history.revision(revision.number)?.commit;
        let number = revision.number;
        let id = Id::from(commit.id());
        let author = decode(&commit, commit.author().name_bytes());
        let pushed_by = self.pushed_by.get(&id).map(String::as_str);
        let author = attribution(&author, pushed_by, self.approvers(id));
        let author = printable(author.as_bytes());
        let time = format_time(history.time_of(&commit));
        let message = decode(&commit, commit.message_bytes());
        let mut lines = message.trim_end().lines().map(|line| printable(line.as_bytes()));

        let mut text = PaintedText::default();
        if self.options.oneline {
            let date = time.split(' ').next().unwrap_or_default();
            text.paint(Highlight::Revision, format!("r{number} {id:.7}"));
            let subject = lines.next().map(|line| line.to_string()).unwrap_or_default();
            // Name the source of a cherry-pick, unless the subject already does.
            let origin = origin_of(&message).filter(|_| origin_of(&subject).is_none());
            let origin = origin.map(|origin| format!(" (from {})", printable(origin.as_bytes())));
            text.push(format!(" {date} {author}: {subject}{}\n", origin.unwrap_or_default()));
            if self.options.verbose {
                text.push(self.changed_files(&commit)?);
            }
        } else {
            text.push(format!("{SEPARATOR}\n"));
            let heading = format!("r{number} | {author} | {time} | {id:.7}\n");
            text.paint(Highlight::Revision, heading);
            if let Some(reason) = self.forced.get(&id) {
                let reason = printable(reason.as_bytes());
                text.push(format!("Validation overridden: {reason}\n"));
            }
            text.push(format!("Changed paths:\n{}\n", self.changed_files(&commit)?));
            lines.for_each(|line| text.push(format!("{line}\n")));
        }

        if self.options.patch || self.options.stat {
            text.push("\n");
            text.append(self.patch(&commit, &revision.paths)?);
        }
        Ok(text)
    }

    fn approvers(&self, commit: Id) -> &[String] {
        self.approved_by.get(&commit).map_or(&[], Vec::as_slice)
    }

    fn changed_files(&self, commit: &Commit<'_>) -> Result<String, Error> {
        let line = |ChangedPath { status, path, renamed_from }: &ChangedPath| {
            let path = self.checkout.tree_path(path);
            let from = renamed_from.as_ref().map(|from| self.checkout.tree_path(from));
            let from = from.map(|from| format!(" (from {})", printable(&from)));
            format!("   {status} {}{}\n", printable(&path), from.unwrap_or_default())
        };
        Ok(changed_paths(&self.checkout.repository, commit)?.iter().map(line).collect())
    }

    /// The commit's changes to these paths.
    fn patch(&self, commit: &Commit<'_>, paths: &[Vec<u8>]) -> Result<PaintedText, Error> {
        let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
        let after = commit.tree()?;
        let format = if self.options.stat { PatchFormat::Counts } else { PatchFormat::Lines };
        let mut patch = PaintedText::default();
        for path in paths {
            patch.append(format.between_trees(
                self.checkout,
                before.as_ref(),
                Some(&after),
                path,
            )?);
        }
        Ok(patch)
    }

    pub fn document(
        &self,
        history: &History<'_>,
        revision: &SelectedRevision,
    ) -> Result<LoggedRevision, Error> {
        let commit = history.revision(revision.number)?.commit;
        let path =
            |path: &[u8]| String::from_utf8_lossy(&self.checkout.tree_path(path)).into_owned();
        let changes = changed_paths(&self.checkout.repository, &commit)?;
        let changes = changes.iter().map(|change| {
            let from = change.renamed_from.as_deref().map(path);
            LoggedPath { path: path(&change.path), status: change.status.word(), from }
        });
        let id = Id::from(commit.id());
        Ok(LoggedRevision {
            revision: revision.number,
            commit: commit.id().to_string(),
            author: decode(&commit, commit.author().name_bytes()),
            pushed_by: self.pushed_by.get(&id).cloned(),
            approved_by: self.approvers(id).to_vec(),
            forced: self.forced.get(&id).cloned(),
            time: history.time_of(&commit).seconds(),
            message: decode(&commit, commit.message_bytes()),
            changes: changes.collect(),
        })
    }
}
