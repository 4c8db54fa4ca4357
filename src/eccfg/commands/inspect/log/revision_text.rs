//! Formats one revision for `eccfg log`.

use std::collections::BTreeMap;

use ecconfigd_base::print::printable;
use ecconfigd_git::commit_signature::CommitSignature;
use ecconfigd_git::protocol::Id;
use ecconfigd_policy::signatures;
use ecconfigd_settings::Settings;
use ecconfigd_worktree::Checkout;
use git2::Commit;
use serde_json::{Value, json};

use super::SelectedRevision;
use crate::Error;
use crate::cli::args::LogOptions;
use crate::history::{ChangedPath, History, changed_paths, decode, format_time, with_account};
use crate::output::color::Highlight;
use crate::output::patch::{PatchFormat, PatchStyle};
use crate::session::Session;

/// Separates revisions, as in Subversion.
pub const SEPARATOR: &str =
    "------------------------------------------------------------------------";

/// Formats the revisions of a checkout according to the options.
pub struct RevisionText<'a> {
    pub checkout: &'a Checkout,
    pub session: &'a Session,
    pub options: &'a LogOptions,
    /// The account that pushed each commit, if it is not the author.
    pub pushed_by: &'a BTreeMap<Id, String>,
    /// The reason given with `--force-invalid`, by commit.
    pub forced: &'a BTreeMap<Id, String>,
    /// The settings, which list the known signing keys.
    pub settings: &'a Settings,
}

impl RevisionText<'_> {
    pub fn text(
        &self,
        history: &History<'_>,
        revision: &SelectedRevision,
    ) -> Result<Vec<u8>, Error> {
        let commit = history.revision(revision.number)?.commit;
        let (number, id) = (revision.number, Id::from(commit.id()));
        let author = decode(&commit, commit.author().name_bytes());
        let author = with_account(&author, self.pushed_by.get(&id));
        let (author, time) = (printable(author.as_bytes()), format_time(commit.time()));
        let message = decode(&commit, commit.message_bytes());
        let mut lines = message.trim_end().lines().map(|line| printable(line.as_bytes()));
        let mut text = Vec::new();
        let colors = self.session.output.colors;
        if self.options.oneline {
            let date = time.split(' ').next().unwrap_or_default();
            colors.paint(Highlight::Revision, format!("r{number} {id:.7}").as_bytes(), &mut text);
            let subject = lines.next().map(|line| line.to_string()).unwrap_or_default();
            text.extend(format!(" {date} {author}: {subject}\n").bytes());
            if self.options.verbose {
                text.extend(self.changed_files(&commit)?.bytes());
            }
        } else {
            text.extend(format!("{SEPARATOR}\n").bytes());
            let heading = format!("r{number} | {author} | {time} | {id:.7}\n");
            colors.paint(Highlight::Revision, heading.as_bytes(), &mut text);
            if let Some(reason) = self.forced.get(&id) {
                let reason = printable(reason.as_bytes());
                text.extend(format!("Validation overridden: {reason}\n").bytes());
            }
            if let Some(signature) = self.signature(&commit) {
                text.extend(format!("Signature: {}\n", printable(signature.as_bytes())).bytes());
            }
            text.extend(format!("Changed paths:\n{}\n", self.changed_files(&commit)?).bytes());
            lines.for_each(|line| text.extend(format!("{line}\n").bytes()));
        }
        if self.options.patch || self.options.stat {
            text.push(b'\n');
            text.extend(self.patch(&commit, &revision.paths)?);
        }
        Ok(text)
    }

    /// Describes the commit's signature, if it has one.
    fn signature(&self, commit: &Commit<'_>) -> Option<String> {
        signatures::describe(
            self.settings,
            &CommitSignature::of(&self.checkout.repository, commit.id()),
        )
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
    fn patch(&self, commit: &Commit<'_>, paths: &[Vec<u8>]) -> Result<Vec<u8>, Error> {
        let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
        let after = commit.tree()?;
        let colors = self.session.output.colors;
        let format = if self.options.stat { PatchFormat::Counts } else { PatchFormat::Lines };
        let style = PatchStyle { colors, format };
        let mut patch = Vec::new();
        for path in paths {
            patch.extend(style.between_trees(
                self.checkout,
                before.as_ref(),
                Some(&after),
                path,
            )?);
        }
        Ok(patch)
    }

    pub fn json(&self, history: &History<'_>, revision: &SelectedRevision) -> Result<Value, Error> {
        let commit = history.revision(revision.number)?.commit;
        let path =
            |path: &[u8]| String::from_utf8_lossy(&self.checkout.tree_path(path)).into_owned();
        let changes = changed_paths(&self.checkout.repository, &commit)?;
        let changes = changes.iter().map(|change| {
            let from = change.renamed_from.as_deref().map(path);
            json!({ "path": path(&change.path), "status": change.status.word(), "from": from })
        });
        Ok(json!({
            "revision": revision.number,
            "commit": commit.id().to_string(),
            "author": decode(&commit, commit.author().name_bytes()),
            "pushed_by": self.pushed_by.get(&commit.id().into()),
            "forced": self.forced.get(&commit.id().into()),
            "signature": self.signature(&commit),
            "time": commit.time().seconds(),
            "message": decode(&commit, commit.message_bytes()),
            "changes": changes.collect::<Value>(),
        }))
    }
}
