//! A joint push: commits or proposals for a subcluster and for `global` that are accepted or rejected together, in one
//! log entry.

use std::io::{BufRead, Read};

use ecconfigd_api::Problem;
use ecconfigd_changes::PushValidation;
use ecconfigd_git::protocol::{PushRequest, RefCommand, parse_joint_head};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository as repository;
use ecconfigd_repository::{BOOT, Quarantine};

use super::undo::verify_undo;
use super::{NewChange, PartUpdates, Push, PushOptions, PushResponse, count_refusals};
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
        // The remaining bytes would be parsed as the start of the second push.
        if first.limit() > 0 {
            return Err(malformed("the first push is shorter than its declared length"));
        }
        let global = ReceivedHalf::receive(&self.global, input, is_wanted)?;
        // The halves become one change, which takes its branch and its options from the first.
        if own.request.commands[0].name != global.request.commands[0].name {
            return Err(malformed("both pushes must be for the same branch"));
        }
        if own.options != global.options {
            return Err(malformed("both pushes must have the same options"));
        }

        let change = NewChange::pushed(&self.own, vec![own.part(), global.part()], &own.options);
        let mut validations = change.validate(is_wanted)?;
        validations.iter().for_each(count_refusals);
        let mut warnings = own.options.unknown.concat();
        let outcomes = if validations.iter().any(PushValidation::has_rejection) {
            // `finish` uses this only for a half that has no rejection of its own.
            vec![Err(Problem::atomic_failure()); change.parts.len()]
        } else {
            let submit = |options| {
                NewChange::pushed(&self.own, change.parts.clone(), &options).submit(&validations)
            };
            match verify_undo(&change, &validations).and_then(submit) {
                Ok(accepted) => {
                    warnings += &accepted.warnings();
                    accepted.applied.into_iter().map(Ok).collect()
                }
                Err(error) => vec![Err(self.own.report_failure(&error)); change.parts.len()],
            }
        };
        validations[0].findings.text.push_str(&warnings);

        let mut response = PushResponse::default();
        for ((half, validation), outcome) in [&own, &global].iter().zip(&validations).zip(outcomes)
        {
            response =
                response.followed_by(half.push.finish(&half.request, validation, vec![outcome]));
        }
        Ok(response)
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
        options.check_commands(&request.commands).map_err(Error::BadRequest)?;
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
