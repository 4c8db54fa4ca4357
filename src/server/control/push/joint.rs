//! A joint push: commits or proposals for a subcluster and for `global` that are accepted or rejected together, in one
//! log entry.

use std::io::{BufRead, Read};

use ecconfigd_api::{CommitResponse, Problem};
use ecconfigd_changes::PushValidation;
use ecconfigd_git::protocol::{PushRequest, RefCommand, parse_joint_head};
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository as repository;
use ecconfigd_repository::{BOOT, Quarantine};

use super::commit::PendingHalf;
use super::{NewChange, PartUpdates, Push, PushOptions, count_refusals};
use crate::error::Error;
use crate::rollouts::RolloutNotice;

/// A push to a subcluster together with one to `global`, by the same caller.
pub struct JointPush<'a> {
    /// The push to the subcluster.
    pub own: Push<'a>,
    /// The push to `global`.
    pub global: Push<'a>,
}

/// One of the two pushes, with its pack in quarantine. It has exactly one command, which moves `boot` or creates a
/// proposal.
struct ReceivedHalf<'a> {
    push: &'a Push<'a>,
    request: PushRequest,
    options: PushOptions,
    quarantine: Quarantine,
}

impl JointPush<'_> {
    /// Processes both pushes and returns their reports, the subcluster's first. The pushes are
    /// canceled when `is_wanted` returns false, unless they have already been proposed. Blocks.
    ///
    /// # Errors
    /// If the request is malformed or cannot be stored, a subcluster is in CONFLICT, or the client has disconnected.
    /// Nothing has been changed in these cases. Problems with the commits are in the reports.
    pub fn run(&self, input: impl BufRead, is_wanted: &dyn Fn() -> bool) -> Result<Vec<u8>, Error> {
        let halves = self.receive(input, is_wanted)?;
        let [own, global] = match &halves[..] {
            [] => return Ok(Vec::new()),
            [own, global] => [own, global],
            _ => return Err(malformed("the push to global is missing")),
        };

        own.options.check_commands(&own.request.commands).map_err(Error::BadRequest)?;
        let change = NewChange::pushed(&self.own, vec![own.part(), global.part()], &own.options);
        let mut validations = change.validate(is_wanted)?;
        validations.iter().for_each(count_refusals);
        let mut warnings = own.options.unknown.concat();
        // The notice ends the last report.
        let mut notices = [RolloutNotice::default(), RolloutNotice::default()];
        let outcomes = if validations.iter().any(PushValidation::has_rejection) {
            // `finish` uses this only for a half that has no rejection of its own.
            vec![Err(Problem::atomic_failure()); change.parts.len()]
        } else {
            match change.submit(&validations) {
                Ok(accepted) => {
                    warnings += &accepted.warnings();
                    notices[1] = accepted.notice;
                    accepted.applied.into_iter().map(Ok).collect()
                }
                Err(error) => vec![Err(self.own.report_failure(&error)); change.parts.len()],
            }
        };
        validations[0].findings.text.push_str(&warnings);

        let mut reports = Vec::new();
        for (index, outcome) in outcomes.into_iter().enumerate() {
            let ReceivedHalf { push, request, .. } = &halves[index];
            reports.extend(push.finish(
                request,
                &validations[index],
                vec![outcome],
                &notices[index],
            ));
        }
        Ok(reports)
    }

    /// What the pushes would do, as for a commit request with `dry_run`. The push to `global` may be missing. Blocks.
    ///
    /// # Errors
    /// Those of [`Self::run`], and any reason for which the pushes would be rejected, except for validation errors.
    pub fn preview(&self, input: impl BufRead) -> Result<CommitResponse, Error> {
        let received = self.receive(input, &|| true)?;
        let options = received.first().map(|half| half.request.options.clone()).unwrap_or_default();
        let mut halves = Vec::new();
        for ReceivedHalf { push, mut request, quarantine, .. } in received {
            let name = push.subcluster.name().as_str();
            push.app.authorize(push.caller.actor(), Action::Push(name))?;
            let boot = request.commands.remove(0);
            // The commit has not been checked yet, so it must not be read.
            let change_id = boot.new;
            let subcluster = push.app.store.get(name)?;
            halves.push(PendingHalf { subcluster, parent: 0, boot, quarantine, change_id });
        }
        if halves.first().is_none_or(|half| half.boot.name != BOOT) {
            return Err(malformed("a preview must update the branch boot"));
        }
        self.own.preview_halves(halves, &options)
    }

    /// Receives no push, that to the subcluster, or both.
    fn receive(
        &self,
        mut input: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Vec<ReceivedHalf<'_>>, Error> {
        let Some(length) = parse_joint_head(&mut input)? else { return Ok(Vec::new()) };
        let mut first = (&mut input).take(length);
        let own = ReceivedHalf::receive(&self.own, &mut first, is_wanted)?;
        // The remaining bytes would be parsed as the start of the second push.
        if first.limit() > 0 {
            return Err(malformed("the first push is shorter than its declared length"));
        }
        if input.fill_buf().map_err(repository::Error::from)?.is_empty() {
            return Ok(vec![own]);
        }

        if self.own.subcluster.name() == self.global.subcluster.name() {
            return Err(malformed("it must be sent to a subcluster other than global"));
        }
        let global = ReceivedHalf::receive(&self.global, input, is_wanted)?;
        // The halves become one change, which takes its branch and its options from the first.
        if own.request.commands[0].name != global.request.commands[0].name {
            return Err(malformed("both pushes must be for the same branch"));
        }
        if own.options != global.options {
            return Err(malformed("both pushes must have the same options"));
        }
        Ok(vec![own, global])
    }
}

impl<'a> ReceivedHalf<'a> {
    fn receive(
        push: &'a Push<'a>,
        input: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Self, Error> {
        let (request, pack) = PushRequest::parse(input)?;
        let is_allowed = |RefCommand { name, old, new }: &RefCommand| {
            !new.is_zero() && (name == BOOT || name.starts_with(PROPOSALS) && old.is_zero())
        };
        if !matches!(&request.commands[..], [command] if is_allowed(command)) {
            return Err(malformed(
                "each push must only update the branch boot or create a proposal",
            ));
        }
        push.subcluster.check_not_in_conflict()?;
        let options = PushOptions::read(&request.options).map_err(Error::BadRequest)?;
        let quarantine = match push.receive(pack, is_wanted) {
            Err(repository::Error::Cancelled) => return Err(Error::ClientDisconnected),
            quarantine => quarantine?,
        };
        Ok(Self { push, request, options, quarantine })
    }

    fn part(&self) -> PartUpdates<'_> {
        PartUpdates {
            subcluster: self.push.subcluster,
            quarantine: Some(&self.quarantine),
            commands: &self.request.commands,
        }
    }
}

fn malformed(reason: &str) -> Error {
    Error::BadRequest(format!("invalid joint push: {reason}").into())
}
