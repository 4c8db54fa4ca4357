//! Changes that the server prepares: an undo, a rollback, a cherry-pick, a copy or a freeze.

use ecconfigd_agent as agent;
use ecconfigd_agent::{UpdateMode, pull};
use ecconfigd_api::{CommitOutcome, CommitRequest, CommitResponse, ErrorCode};
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use ecconfigd_worktree::GLOBAL;
use hyper::Method;

use super::retry::Retries;
use super::{NewRevisions, Submitter, finish, record_revision};
use crate::Error;
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::diagnostics::print_server_messages;

/// How a command has the server prepare its change.
pub struct RequestedChange<'a> {
    pub subcluster: &'a str,
    /// Returns the request for the subcluster's newest revision, which is its argument. It is called again if somebody
    /// else commits first.
    pub build: &'a dyn Fn(&mut Remote, u64) -> Result<CommitRequest, Error>,
    /// See [`Submitter::review`].
    pub question: Option<&'a str>,
    /// What to print if the files would not change.
    pub unchanged: &'a str,
    /// Whether to update the working copy afterward, if it has the changed files.
    pub pulls: bool,
}

impl Submitter<'_> {
    /// Previews and commits a change, and does everything that follows a commit.
    pub fn request(mut self, change: &RequestedChange<'_>) -> Result<Completion, Error> {
        let Self { session, options, .. } = self;
        let mut retries = Retries::new(change.subcluster.to_owned());
        let response = loop {
            match self.attempt(change) {
                Err(Error::Remote(error)) if error.code() == ErrorCode::Stale => {
                    retries.back_off()?
                }
                Ok(None) => return Ok(Completion::Done),
                Ok(Some(response)) => break response,
                Err(error) => return Err(error),
            }
            if change.question.is_some() && !options.yes && !options.dry_run {
                print::warning(format_args!(
                    "{} has just received a new revision, so review the change again",
                    change.subcluster
                ));
                // The deadline is for races, and not for the time that the user takes.
                retries = Retries::new(change.subcluster.to_owned());
            }
        };

        print_server_messages(
            session,
            &response.messages,
            &Ok::<_, client::Error>(()),
            &mut self.messages,
        );
        self.messages.add_notice(response.rollout.as_deref().unwrap_or_default());
        let name = sanitize(response.subcluster.as_bytes());
        if let Some(proposal) = response.proposal {
            let proposal = self.describe_proposal(&[&name], sanitize(proposal.as_bytes()))?;
            return Ok(Completion::Proposed(proposal));
        }
        let Some(revision) =
            response.revision.filter(|_| response.outcome == CommitOutcome::Committed)
        else {
            if options.at.is_some() {
                return Err(Error::refused(
                    Message::new("nothing was scheduled, because the change is already in effect")
                        .note("it is compared with the latest revision, without other scheduled changes"),
                    ["run this command again once those have been committed"],
                ));
            }
            session.output.info(change.unchanged);
            // An earlier attempt may have committed it and timed out while waiting.
            return finish(session, &options.wait, &NewRevisions::default());
        };

        let global = response.global_revision.map(|revision| (GLOBAL.to_owned(), revision));
        let revisions = Vec::from_iter([(name, revision)].into_iter().chain(global));
        let working_copy = session.working_copy_for_names().ok();
        let local = working_copy.as_ref().map(|own| own.subclusters()).unwrap_or_default();
        for (name, revision) in &revisions {
            let of = if local.first() == Some(&name.as_str()) {
                String::new()
            } else {
                format!(" of {name}")
            };
            session.output.info(format_args!("Committed revision {revision}{of}."));
            record_revision(name, *revision, &mut self.submission.result);
        }
        self.messages.print_next_steps(session.output);
        if change.pulls && revisions.iter().any(|(name, _)| local.contains(&name.as_str())) {
            self.pull()?;
        }
        finish(
            session,
            &options.wait,
            &NewRevisions { revisions, is_held_back: response.held_back },
        )
    }

    /// `None` after a dry run.
    fn attempt(&mut self, change: &RequestedChange<'_>) -> Result<Option<CommitResponse>, Error> {
        let heads = self.remote.confirmed_subclusters(&[change.subcluster])?;
        let head = heads.iter().find(|head| head.name == change.subcluster);
        let newest = head.and_then(|head| head.revision).unwrap_or(0);
        let mut request = (change.build)(&mut self.remote, newest)?;
        request.message = self.options.message.clone().unwrap_or(request.message);
        // An earlier attempt was previewed on other files.
        self.acknowledgment = None;
        request.options = self.push_options();

        let path = format!("/subclusters/{}/commits", percent_encode(change.subcluster));
        let dry_run = CommitRequest { dry_run: true, ..request.clone() };
        let preview: CommitResponse = self.remote.query(&path, &dry_run)?;
        // Without a preview, there is nothing to change, or an earlier request has proposed the same.
        if preview.preview.is_none() {
            return Ok(Some(preview));
        }
        if !self.review(&preview, change.question)? {
            return Ok(None);
        }
        if self.session.output.can_prompt() {
            // The server may have closed the idle connection during the prompt.
            (self.remote, _) = self.session.connect_to_any(LoginAs::Caller)?;
        }
        request.options = self.push_options();
        Ok(Some(self.remote.send(Method::POST, &path, &request)?))
    }

    fn pull(&mut self) -> Result<(), Error> {
        let result = &mut self.submission.result.local;
        let pulled = self.session.with_agent(result, |agent| pull(agent, UpdateMode::default()));
        // Not `pull --now`: the newest release may contain other commits that a freeze or a pause is holding back.
        pulled.map_err(Error::from).inspect_err(|error| {
            if !matches!(error, Error::Agent(agent::Error::Reload(_))) {
                // Printed even with `--quiet`, or the error would suggest that nothing was committed.
                print::warning("the new revision was committed and will reach the other nodes, but this node could not pull it");
            }
        })
    }
}
