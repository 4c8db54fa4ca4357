//! A joint push: commits or proposals for a subcluster and for `global` that are accepted or rejected together, in one
//! log entry.

use std::io::{BufRead, Read};

use ecconfigd_api::Problem;
use ecconfigd_changes::{JointHalf, PushValidation, Pusher, Verdict, validate_joint_push};
use ecconfigd_git::protocol::{PushRequest, RefCommand, parse_joint_head};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::approval::{ChangeProposal, PROPOSALS};
use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, BOOT, InlinePack, Quarantine, ReceiveOptions};

use super::report::CommandOutcome;
use super::{Push, PushOptions, PushResponse, Pushed, count_refusals};
use crate::error::Error;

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
    pub fn run(
        &self,
        mut input: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<PushResponse, Error> {
        if self.own.subcluster.name() == self.global.subcluster.name() {
            return Err(malformed("it must be sent to a subcluster other than global"));
        }
        let Some(length) = parse_joint_head(&mut input)? else {
            return Ok(PushResponse::default());
        };
        let mut first = (&mut input).take(length);
        let own = ReceivedHalf::receive(&self.own, &mut first, is_wanted)?;
        if first.limit() > 0 {
            return Err(malformed("the first push is shorter than its declared length"));
        }
        let global = ReceivedHalf::receive(&self.global, input, is_wanted)?;
        if own.request.commands[0].name != global.request.commands[0].name {
            return Err(malformed("both pushes must be for the same branch"));
        }
        let schedule = |options: &PushOptions| options.at.map(|at| (at, options.for_rollout()));
        if schedule(&own.options) != schedule(&global.options) {
            return Err(malformed("both pushes must have the same schedule"));
        }
        let halves = [own.as_joint_half(), global.as_joint_half()];
        let mut validations = validate_joint_push(&self.own.app.store, halves, is_wanted)?;
        for (half, validation) in [&own, &global].into_iter().zip(&mut validations) {
            count_refusals(validation);
            validation.findings.text.push_str(&half.options.unknown.concat());
        }
        let halves = [(&own, &validations[0]), (&global, &validations[1])];
        let outcomes = match validations.iter().any(PushValidation::has_rejection) {
            true => vec![Err(Problem::atomic_failure()); halves.len()],
            false => match self.propose(halves.map(|(half, validation)| half.change(validation))) {
                Ok(applied) => applied.into_iter().map(Ok).collect(),
                Err(error) => vec![self.own.outcome(Err(error)); halves.len()],
            },
        };
        let finished = halves.into_iter().zip(outcomes);
        let reports = finished.map(|((half, of_half), outcome)| half.report(of_half, outcome));
        Ok(reports.fold(PushResponse::default(), PushResponse::followed_by))
    }

    /// Commits both halves of an approved proposal, and deletes it. Each half has an update of `boot` with its new
    /// objects. They are validated and logged like a push. Blocks.
    ///
    /// # Errors
    /// If either half is rejected, or the change cannot be committed.
    pub(crate) fn commit_approved(
        &self,
        halves: [(&ChangeProposal, &RefCommand, Option<&Quarantine>); 2],
        options: &PushOptions,
    ) -> Result<Vec<Applied>, Error> {
        let (pushes, force_invalid) = ([&self.own, &self.global], options.force_invalid.as_deref());
        let joint_half = |half: usize| {
            let (push, (proposal, command, quarantine)) = (pushes[half], halves[half]);
            let source = ChangeSource::Approved(proposal);
            let pusher = Pusher { source, force_invalid, ..push.pusher(&[]) };
            JointHalf { subcluster: push.subcluster, quarantine, command, pusher }
        };
        let validations =
            validate_joint_push(&self.own.app.store, [0, 1].map(joint_half), &|| true)?;
        validations.iter().for_each(count_refusals);
        for verdict in validations.iter().flat_map(|validation| &validation.verdicts) {
            if let Verdict::Rejected(reason) = verdict {
                return Err(reason.clone().into());
            }
        }
        let commands = halves.map(|(proposal, boot, _)| [boot.clone(), proposal.deletion()]);
        let applied = self.propose([0, 1].map(|half| {
            (&commands[half][..], Pushed::new(halves[half].2, &validations[half], options))
        }))?;
        for (half, push) in pushes.into_iter().enumerate() {
            let (boot, outcome) = (&commands[half][..1], Ok(applied[half]));
            push.log(&boot[0], &validations[half].verdicts[0], &outcome);
            push.log_findings(boot, &validations[half], &[outcome]);
        }
        Ok(applied)
    }

    /// Deletes both halves of a proposal. Blocks.
    ///
    /// # Errors
    /// If either half has moved, or the change cannot be committed.
    pub(crate) fn delete_proposal(
        &self,
        halves: [&ChangeProposal; 2],
        options: &PushOptions,
    ) -> Result<(), Error> {
        let commands = halves.map(|proposal| [proposal.deletion()]);
        let validation = PushValidation::default();
        let pushed = Pushed::new(None, &validation, options);
        self.propose([0, 1].map(|half| (&commands[half][..], pushed)))?;
        Ok(())
    }

    /// Updates the references of both halves in one log entry. Returns one result for each half.
    fn propose(&self, halves: [(&[RefCommand], Pushed<'_>); 2]) -> Result<Vec<Applied>, Error> {
        let pushes = [&self.own, &self.global];
        let halves = [0, 1].map(|half| {
            let joint_with = Some(pushes[1 - half].subcluster.name().as_str());
            (pushes[half], halves[half].0, Pushed { joint_with, ..halves[half].1 })
        });
        let [own, global] = halves.map(|(push, commands, pushed)| push.entry(commands, pushed));
        let entries = [own?, global?];
        let mut submission = self.own.submission(halves[0].2);
        submission.options = self.own.change_options(halves[0].1, halves[0].2)?.map(Box::new);
        for (push, commands, pushed) in halves {
            submission.intent.extend(push.describe_options(commands, pushed.options));
        }
        let changes = [0, 1].map(|half| (&entries[half], halves[half].2.quarantine));
        let mut applied = self.own.app.log.propose_all(submission, &changes)?;
        // A resubmitted entry succeeds even if its results cannot be looked up.
        applied.resize_with(halves.len(), Default::default);
        for (push, applied) in pushes.into_iter().zip(&applied) {
            push.warn_renumbered(applied.renumbered);
        }
        Ok(applied)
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
        let receiving = ReceiveOptions { limits: push.pack_limits(), should_continue: is_wanted };
        let quarantine = match Quarantine::receive(push.subcluster, pack, &receiving) {
            Err(repository::Error::Cancelled) => return Err(Error::ClientDisconnected),
            quarantine => quarantine?,
        };
        if !InlinePack::can_inline(&quarantine) {
            quarantine.start_sync();
        }
        Ok(Self { push, request, options, quarantine })
    }

    fn as_joint_half(&self) -> JointHalf<'_> {
        let (subcluster, command) = (self.push.subcluster, &self.request.commands[0]);
        let force_invalid = self.options.force_invalid.as_deref();
        // The nodes with keys matter only on the branch `running`.
        let pusher = Pusher { force_invalid, ..self.push.pusher(&[]) };
        JointHalf { subcluster, quarantine: Some(&self.quarantine), command, pusher }
    }

    fn change<'b>(&'b self, validation: &'b PushValidation) -> (&'b [RefCommand], Pushed<'b>) {
        (&self.request.commands, Pushed::new(Some(&self.quarantine), validation, &self.options))
    }

    /// Logs the outcome and returns the report. `outcome` applies unless this half itself was rejected.
    fn report(&self, validation: &PushValidation, outcome: CommandOutcome) -> PushResponse {
        let Self { push, request, .. } = self;
        let outcomes = push.outcomes(request, &validation.verdicts, vec![outcome]);
        push.log_findings(&request.commands, validation, &outcomes);
        push.report_of(request, validation, outcomes)
    }
}

fn malformed(reason: &str) -> Error {
    Error::BadRequest(format!("invalid joint push: {reason}"))
}
