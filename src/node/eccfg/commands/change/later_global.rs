//! A time and HEAD seem to cover all files of a node, but an undo starts from one repository. Undoing a change to
//! `global` affects every subcluster, so the user has to choose.

use ecconfigd_api::AcceptedCommits;
use ecconfigd_base::message::Message;
use ecconfigd_client::Remote;
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_worktree::{Checkout, TreeFiles, WorkingCopy};

use crate::Error;
use crate::commit::undo::Undo;
use crate::history::{History, Revision, request_accepted};
use crate::session::Session;

/// The changes to `global`, for an undo in a subcluster.
pub struct GlobalChanges<'a> {
    checkout: &'a Checkout,
    history: History<'a>,
    accepted: Vec<AcceptedCommits>,
    subcluster: &'a str,
    /// The `--subcluster` option that hints have to repeat.
    option: String,
}

impl<'a> GlobalChanges<'a> {
    pub fn load(
        session: &Session,
        remote: &mut Remote,
        working_copy: &'a WorkingCopy,
        checkout: &'a Checkout,
    ) -> Result<Self, Error> {
        let accepted = request_accepted(remote, &checkout.subcluster)?;
        let history = History::of(working_copy, checkout)?.dated(&accepted);
        let subcluster = &working_copy.own_checkout().subcluster;
        let option =
            session.options.subcluster.as_ref().map(|name| format!(" --subcluster {name}"));
        Ok(Self { checkout, history, accepted, subcluster, option: option.unwrap_or_default() })
    }

    /// Fails unless the rollback to the subcluster's revision `target` leaves `global` as it was at `time`.
    pub fn ensure_restored(&self, undo: &Undo<'_>, time: &str, target: usize) -> Result<(), Error> {
        let Self { subcluster, option, .. } = self;
        let then = match self.history.find(time) {
            Err(Error::BeforeFirstRevision { .. }) => 1,
            found => found?.number,
        };
        let result = match undo.part(self.checkout) {
            Some(part) => without_settings(part.merged.files.clone()),
            None => self.files(self.history.newest())?,
        };
        if result == self.files(then)? {
            return Ok(());
        }
        Err(Error::Refused(
            Message::new("cannot roll back: global has changed since that time")
                .note("nothing was committed")
                .hint(format!("to roll back global first, for all subclusters, run `eccfg rollback{option} --global {then}`"))
                .hint(format!("to roll back only {subcluster}, run `eccfg rollback{option} {target}`")),
        ))
    }

    /// A warning if `global` has changed since the subcluster's latest revision. `own` are the subcluster's changes.
    pub fn warning_about_head(
        &self,
        head: &Revision<'_>,
        own: &[AcceptedCommits],
    ) -> Result<Option<Message>, Error> {
        let Self { subcluster, option, .. } = self;
        let record = own.iter().find(|change| change.commit == head.commit.id().into());
        let is_later = |change: &&AcceptedCommits| match record {
            Some(record) => change.number > record.number,
            None => change.time >= head.time.seconds(),
        };
        for change in self.accepted.iter().rev().take_while(is_later) {
            // The user cannot mean a change that has arrived since the fetch.
            let Some(last) = self.history.number_of(change.commit.into()) else { continue };
            let base = last.saturating_sub(change.revisions as usize).max(1);
            if self.files(base)? != self.files(last)? {
                let number = head.number;
                return Ok(Some(
                    Message::new(format!("HEAD is revision {number} of {subcluster}, but the latest change was to global"))
                        .hint(format!("to undo that one, for all subclusters, run `eccfg revert-revision{option} --global {last}`")),
                ));
            }
        }
        Ok(None)
    }

    fn files(&self, revision: usize) -> Result<TreeFiles, Error> {
        let commit = self.history.revision(revision)?.commit.id();
        Ok(without_settings(self.checkout.files(Some(commit))?))
    }
}

/// No mail server reads the settings, and a freeze must not get in the way of an undo.
fn without_settings(mut files: TreeFiles) -> TreeFiles {
    files.remove(SETTINGS_NAME.as_bytes());
    files
}
