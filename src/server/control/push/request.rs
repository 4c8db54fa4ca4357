//! The commit request: file changes, an undo, a cherry-pick or a copy, from eccfg, the console or the API.

use std::io::BufRead;

use ecconfigd_api::{
    ChangeSelector, CommitOutcome, CommitRequest, CommitResponse, RolloutStatus, SubclusterRevision,
};
use ecconfigd_base::message::Message;
use ecconfigd_changes::NewFiles;
use ecconfigd_git::merge::revision::{copy_message, with_origin};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::{Subcluster, browse};

use super::commit::{DraftCommit, DraftContent, add_warnings};
use super::undo::{later_global_change, require_own_files, returns_to_stopped};
use super::{JointPush, Push, conflict, select};
use crate::rollouts::local_status;
use crate::subclusters::{
    Administrator, PickPurpose, cherry_pick, overlaid_files, require_not_stopped,
};
use crate::{Error, included};

impl Administrator {
    /// Carries out a commit request for a subcluster, to which the caller must be allowed to push. Blocks.
    ///
    /// # Errors
    /// If the request combines several kinds of change, or its undo or cherry-pick has conflicts. A problem with the code
    /// `stale` if the expected revision is not the newest, or the reason for which a push would fail. A dry run reports
    /// validation errors in its response instead.
    pub fn commit(
        &self,
        subcluster: &Subcluster,
        request: &CommitRequest,
    ) -> Result<CommitResponse, Error> {
        let push = Push { app: &self.app, subcluster, caller: &self.caller };
        let draft = DraftCommit {
            parent: request.expected_revision,
            content: DraftContent::Files(NewFiles::Edited(&request.changes)),
            message: &request.message,
            options: &request.options,
            propose: request.propose,
            dry_run: request.dry_run,
        };
        let CommitRequest { changes, undo, cherry_pick, paths, copy, .. } = request;
        if cherry_pick.is_none() && !paths.is_empty() {
            return Err(Error::BadRequest("paths requires cherry_pick".into()));
        }
        match (&changes[..], undo, cherry_pick, copy) {
            (_, None, None, None) => push.commit_draft(&draft),
            ([], Some(selector), None, None) => self.undo(&push, draft, selector),
            ([], None, Some(source), None) => self.cherry_pick(&push, draft, source, paths),
            ([], None, None, Some(source)) => self.copy(&push, draft, source),
            _ => Err(Error::BadRequest(
                "only one of changes, undo, cherry_pick and copy may be given".into(),
            )),
        }
    }

    /// The dry run of a push to a subcluster, and perhaps to `global`. `body` is that of a joint push. Blocks.
    ///
    /// # Errors
    /// The reason for which the push would fail, except for validation errors, which are in the response.
    pub fn preview(
        &self,
        subcluster: &Subcluster,
        body: impl BufRead,
    ) -> Result<CommitResponse, Error> {
        let Self { app, caller, .. } = self;
        let own = Push { app, subcluster, caller };
        let global = Push { app, subcluster: &*app.store.get(GLOBAL)?, caller };
        JointPush { own, global }.preview(body)
    }

    fn undo(
        &self,
        push: &Push<'_>,
        draft: DraftCommit<'_>,
        selector: &ChangeSelector,
    ) -> Result<CommitResponse, Error> {
        let name = push.subcluster.name().as_str();
        if *selector == ChangeSelector::Revision(1) {
            return Err(Error::Rejected(
                format!("cannot undo revision 1, which has created {name}").into(),
            ));
        }
        let selection = select(&self.app, &self.caller, name, selector)?;
        let parts = &selection.parts;
        // Otherwise later edits would look like a conflict, whose ways out bring the change back.
        if let ChangeSelector::Revision(revision) = selector
            && !included::contains(&self.app, name, push.subcluster.head()?.commit, *revision)
        {
            return Ok(push.unchanged());
        }
        for part in parts {
            // The request was authorized for one subcluster, but a joint change also has another.
            self.app.authorize(self.caller.actor(), Action::Push(&part.subcluster))?;
            conflict::check_undo(&self.app, part, selector)?;
            require_own_files(&self.app, part)?;
        }
        let mut warnings =
            Vec::from_iter(later_global_change(&self.app, name, &selection, selector)?);
        warnings.extend(returns_to_stopped(&self.app, &selection)?);
        if parts.iter().any(|part| part.kept.is_some()) {
            warnings.push(
                Message::new("the settings in global/ecconfigd.conf stay as they are")
                    .hint("to undo a change to them, run `eccfg undo --global REVISION`"),
            );
        }

        let default = selector.undo_message();
        let message = or_default(draft.message, &default);
        let content = DraftContent::Undo(selector, &selection);
        let mut response = push.commit_draft(&DraftCommit { content, message, ..draft })?;
        if let (ChangeSelector::After(revision), CommitOutcome::Unchanged) =
            (selector, response.outcome)
        {
            let other = format!(
                "to undo revision {revision} itself, run `eccfg undo --subcluster {name} {revision}`"
            );
            let message = Message::new(format!(
                "nothing to roll back: {name} already has the files of revision {revision}"
            ))
            .note("rollback undoes the changes after the revision that it is given")
            .hints((*revision > 1).then_some(other));
            return Err(Error::Rejected(warnings.into_iter().fold(message, Message::detail)));
        }
        for part in parts {
            self.list_revisions(&mut response, &part.subcluster, part.revisions());
        }
        add_warnings(&mut response, &warnings);
        Ok(response)
    }

    fn cherry_pick(
        &self,
        push: &Push<'_>,
        draft: DraftCommit<'_>,
        source: &SubclusterRevision,
        paths: &[String],
    ) -> Result<CommitResponse, Error> {
        // Checked before the merge, which reads secrets and may create a key.
        push.check_draft(&draft)?;
        let name = &source.subcluster;
        let target = push.subcluster.name().as_str();
        let merged = cherry_pick(self, source, paths, target, purpose_of(&draft))?;
        let last = merged.origin.last;
        if !merged.conflicts.is_empty() {
            return Err(conflict::pick_error(
                &self.app,
                &format!("{name}:{last}"),
                target,
                &merged.conflicts,
            )?);
        }
        // If a commit has arrived since the check above, the files were merged with another parent.
        push.check_draft(&draft)?;

        let original = self.app.revision_info(&*self.app.store.get(name)?, last)?.message;
        let text = or_default(draft.message, &original);
        let message = &with_origin(text, name, last, merged.origin.commit.into());
        let content = DraftContent::Files(NewFiles::Merged(&merged.changes));
        let mut response = push.commit_draft(&DraftCommit { content, message, ..draft })?;
        self.list_revisions(&mut response, name, (merged.origin.first..=last).rev());
        self.warn_if_stopped(&mut response, source);
        Ok(response)
    }

    fn copy(
        &self,
        push: &Push<'_>,
        draft: DraftCommit<'_>,
        source: &SubclusterRevision,
    ) -> Result<CommitResponse, Error> {
        // Checked before the secrets are read, which may create a key.
        push.check_draft(&draft)?;
        let SubclusterRevision { subcluster: name, revision } = source;
        self.app.authorize(self.caller.actor(), Action::ReadFiles(name))?;
        let other = self.app.store.get(name)?;
        let commit = browse::commit_of(&other, *revision)?;
        require_not_stopped(&self.app, name, *revision)?;
        let copied =
            overlaid_files(self, &other, commit.into(), push.subcluster, purpose_of(&draft))?;

        let default = copy_message(name, *revision, commit, push.subcluster.name().as_str());
        let message = or_default(draft.message, &default);
        let content = DraftContent::Files(NewFiles::Overlaid(&copied));
        let mut response = push.commit_draft(&DraftCommit { content, message, ..draft })?;
        self.warn_if_stopped(&mut response, source);
        Ok(response)
    }

    fn list_revisions(
        &self,
        response: &mut CommitResponse,
        name: &str,
        revisions: impl Iterator<Item = u64>,
    ) {
        if let Some(preview) = &mut response.preview {
            let newest = revisions.take(RolloutStatus::MAX_INCLUDES);
            preview
                .revisions
                .extend(newest.filter_map(|number| included::revision(&self.app, name, number)));
        }
    }

    /// Stands in for [`require_not_stopped`] until the cluster format is raised.
    fn warn_if_stopped(&self, response: &mut CommitResponse, source: &SubclusterRevision) {
        let name = &source.subcluster;
        if response.outcome != CommitOutcome::Unchanged
            && local_status(&self.app, name).holds_back(source.revision)
        {
            let warning =
                Message::new(format!("this includes changes that a stop holds back in {name}"))
                    .hint(format!("to see why, run `eccfg rollout --subcluster {name}`"));
            add_warnings(response, &[warning]);
        }
    }
}

fn purpose_of(draft: &DraftCommit<'_>) -> PickPurpose {
    if draft.dry_run { PickPurpose::Preview } else { PickPurpose::Commit }
}

fn or_default<'a>(message: &'a str, default: &'a str) -> &'a str {
    if message.trim().is_empty() { default } else { message }
}
