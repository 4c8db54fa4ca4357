//! `eccfg subcluster copy`: creates a subcluster with another's history, or commits another's files over its own.

use ecconfigd_api::output::CommitResult;
use ecconfigd_api::{CommitRequest, CopyRequest, SubclusterRevision, stopped_source};
use ecconfigd_client::{Remote, SubclusterHead, percent_encode};
use hyper::Method;

use crate::Error;
use crate::cli::args::SubmitOptions;
use crate::commands::rollout::request_status;
use crate::commit::request::RequestedChange;
use crate::commit::submission::CommitSubmission;
use crate::commit::{Submitter, record_revision};
use crate::outcome::Completion;
use crate::session::Session;

/// The arguments of the command.
pub struct SubclusterCopy<'a> {
    pub session: &'a Session,
    pub submit: &'a SubmitOptions,
    pub source: &'a str,
    pub destination: &'a str,
}

impl SubclusterCopy<'_> {
    /// `heads` has all subclusters, including the source.
    pub fn run(
        &self,
        mut remote: Remote,
        heads: &[SubclusterHead],
        with_history: bool,
        submission: &mut CommitSubmission,
    ) -> Result<Completion, Error> {
        let Self { session, submit, source, destination } = *self;
        let head = heads.iter().find(|head| head.name == source);
        let revision = head.and_then(|head| head.revision).unwrap_or(0);
        if heads.iter().all(|head| head.name != destination) {
            // The name may be a typo.
            if !with_history {
                return Err(Error::refused(
                    format!("subcluster {destination:?} does not exist"),
                    ["to create it, add `--with-history`"],
                ));
            }
            return self.create(&mut remote, revision, &mut submission.result);
        }
        if with_history {
            return Err(Error::refused(
                format!("subcluster {destination:?} already exists"),
                [&format!("to copy the latest files of {source} over it, omit `--with-history`")],
            ));
        }

        let copy = Some(SubclusterRevision { subcluster: source.to_owned(), revision });
        let build = |_: &mut Remote, expected_revision| {
            Ok(CommitRequest { expected_revision, copy: copy.clone(), ..CommitRequest::default() })
        };
        let question =
            format!("Subcluster {destination} already exists. Copy the files of {source} over it?");
        // The original asks nothing, and scripts rely on that.
        let asks = !submit.yes && session.output.can_prompt();
        Submitter::new(session, submit, remote, None, submission).request(&RequestedChange {
            subcluster: destination,
            build: &build,
            question: asks.then_some(question.as_str()),
            unchanged: &format!("Subcluster {destination} already has the files of {source}."),
            pulls: false,
        })
    }

    /// Creates the destination with the history of the source.
    fn create(
        &self,
        remote: &mut Remote,
        revision: u64,
        result: &mut CommitResult,
    ) -> Result<Completion, Error> {
        let Self { session, submit, source, destination } = *self;
        // The server refuses too, but a dry run does not reach it.
        if request_status(remote, source)?.holds_back(revision) {
            return Err(Error::Refused(stopped_source(source, revision)));
        }
        if submit.dry_run {
            session.output.info(format_args!(
                "Dry run: subcluster {destination} would be created with revision {revision} of {source}."
            ));
            return Ok(Completion::Done);
        }
        if submit.needs_revision() || submit.message.is_some() {
            return Err(Error::usage(
                format!(
                    "subcluster {destination:?} does not exist, and creating it commits nothing"
                ),
                ["to create it, omit the options of a commit"],
            ));
        }

        let path = format!("/subclusters/{}/copy", percent_encode(source));
        let request = CopyRequest { to: destination.to_owned() };
        let created: SubclusterHead = remote.send(Method::POST, &path, &request)?;
        if let Some(revision) = created.revision {
            record_revision(destination, revision, result);
        }
        result.local.changed.mark();
        session
            .output
            .info(format_args!("Created subcluster {destination} with the history of {source}."));
        Ok(Completion::Done)
    }
}
