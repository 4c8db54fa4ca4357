//! Handles a push: receives it into a quarantine, validates it, proposes it to the log, and reports the result.

mod commit;
mod conflict;
mod joint;
mod log;
mod options;
mod report;
mod request;
mod submit;
mod undo;
mod waiting;

use std::io::BufRead;

use ecconfigd_accounts::Role;
use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_changes::{PreparedChange, PushValidation, Verdict};
use ecconfigd_git::protocol::{PushRequest, RefCommand, Reporting, report};
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{InlinePack, PackLimits, Quarantine, ReceiveOptions, Subcluster};

pub use self::joint::JointPush;
pub use self::options::PushOptions;
pub(crate) use self::options::checked_reason;
use self::report::{CommandOutcome, hint_lines, result};
pub(crate) use self::submit::{ChangeOrigin, NewChange, PartUpdates, submit_step};
pub use self::undo::{default_undo, undo_by_id};
pub(crate) use self::undo::{has_newest_files, is_still_urgent, select};
use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::rollouts::RolloutNotice;

/// Maximum number of references updated together in a non-atomic push. Each needs an open file.
const MAX_BATCH: usize = 64;

/// A push to a subcluster.
pub struct Push<'a> {
    /// The receiving server.
    pub app: &'a App,
    /// The subcluster whose references are updated.
    pub subcluster: &'a Subcluster,
    /// The caller to authorize and to log.
    pub caller: &'a Caller,
}

fn allowed_commands(commands: &[RefCommand], verdicts: &[Verdict]) -> Vec<RefCommand> {
    commands
        .iter()
        .zip(verdicts)
        .filter(|(_, verdict)| matches!(verdict, Verdict::Allowed { .. }))
        .map(|(command, _)| command.clone())
        .collect()
}

fn count_refusals(validation: &PushValidation) {
    for verdict in &validation.verdicts {
        match verdict {
            Verdict::Rejected(problem)
                if matches!(
                    problem.code,
                    ErrorCode::InvalidConfiguration | ErrorCode::UnacknowledgedRisk
                ) =>
            {
                METRICS.refusals.count("invalid")
            }
            Verdict::Rejected(_) => METRICS.refusals.count("policy"),
            Verdict::Allowed { .. } => {}
        }
    }
}

impl Push<'_> {
    /// Processes the push and returns the report for the client. Blocks.
    ///
    /// If the pack is accepted, `used_quarantine` is set to the emptied quarantine for the caller to remove. A rejected
    /// push's quarantine is removed here. The push is canceled when `is_wanted` returns false, unless it has already
    /// been proposed. `on_waiting` is called when a small push has nothing left to do but wait for the log.
    ///
    /// # Errors
    /// If the request is malformed or the client has disconnected. Problems with the push itself are in the report.
    pub fn run(
        &self,
        input: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
        on_waiting: impl FnOnce(),
        used_quarantine: &mut Option<Quarantine>,
    ) -> Result<Vec<u8>, Error> {
        let (request, pack) = PushRequest::parse(input)?;
        if request.commands.is_empty() {
            return Ok(Vec::new());
        }
        if let Err(error) = request.check_count() {
            return Ok(self.unpack_failed(&request, error.into()));
        }
        if let Err(error) = self.subcluster.check_not_in_conflict() {
            return Ok(self.reject(&request, error.into()));
        }
        let options = PushOptions::read(&request.options)
            .and_then(|options| options.check_commands(&request.commands).map(|()| options));
        let options = match options {
            Ok(options) => options,
            Err(message) => return Ok(self.reject(&request, Error::BadRequest(message))),
        };

        let quarantine = if request.has_pack() {
            match self.receive(pack, is_wanted) {
                Ok(quarantine) => Some(quarantine),
                Err(repository::Error::Cancelled) => return Err(Error::ClientDisconnected),
                Err(error) => return Ok(self.unpack_failed(&request, error.into())),
            }
        } else {
            None
        };

        let part = PartUpdates {
            subcluster: self.subcluster,
            quarantine: quarantine.as_ref(),
            commands: &request.commands,
        };
        let change = NewChange::pushed(self, vec![part], &options);
        let mut validation = match change.validate(is_wanted) {
            // The settings are in another repository. Use the report, because git would hide an HTTP error.
            Err(error @ repository::Error::Unreadable { .. }) => {
                return Ok(self.reject(&request, error.into()));
            }
            validations => validations?.remove(0),
        };
        count_refusals(&validation);
        validation.findings.text.push_str(&options.unknown.concat());

        // `on_waiting` may free this push's worker. A push that still has a large pack to replicate, or
        // several entries to submit, must keep it, or nothing would limit that work.
        if request.commands.len() == 1 && quarantine.iter().all(InlinePack::can_inline) {
            on_waiting();
        }
        let allowed = allowed_commands(&request.commands, &validation.verdicts);
        let part = PartUpdates { commands: &allowed, ..part };
        let mut notice = RolloutNotice::default();
        let changed = if request.atomic && validation.has_rejection() {
            vec![Err(Problem::atomic_failure()); allowed.len()]
        } else {
            self.submit_in_batches(part, &options, request.atomic, &mut validation, &mut notice)
        };
        // Removing the quarantine is slow, so the caller does that after responding.
        if changed.iter().any(Result::is_ok) {
            *used_quarantine = quarantine;
        }
        Ok(self.finish(&request, &validation, changed, &notice))
    }

    /// Stores a pack in a quarantine. Blocks.
    fn receive(
        &self,
        pack: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Quarantine, repository::Error> {
        let limits = match self.caller.role() {
            Role::Administrator => PackLimits::ADMINISTRATOR,
            Role::Service | Role::Reader => PackLimits::NODE,
        };
        let options = ReceiveOptions { limits, should_continue: is_wanted };
        let quarantine = Quarantine::receive(self.subcluster, pack, &options)?;
        // A small pack becomes durable in its log entry. A larger one is synced during the validation.
        if !InlinePack::can_inline(&quarantine) {
            quarantine.start_sync();
        }
        Ok(quarantine)
    }

    /// Rejects all commands without reading the pack.
    fn reject(&self, request: &PushRequest, error: Error) -> Vec<u8> {
        let reject = |_: &RefCommand| Verdict::Rejected(error.problem());
        let verdicts = request.commands.iter().map(reject).collect();
        let validation = PushValidation { verdicts, ..PushValidation::default() };
        self.finish(request, &validation, Vec::new(), &RolloutNotice::default())
    }

    /// Returns a report of why the push could not be received. git treats an HTTP error here as a broken connection and
    /// prints "Everything up-to-date". Blocks.
    ///
    /// # Errors
    /// `failure`, if the client did not request a report.
    pub fn fail(&self, input: impl BufRead, failure: Error) -> Result<Vec<u8>, Error> {
        match PushRequest::parse(input) {
            Ok((request, _)) if request.reporting == Reporting::Status => {
                Ok(self.unpack_failed(&request, failure))
            }
            _ => Err(failure),
        }
    }

    fn unpack_failed(&self, request: &PushRequest, error: Error) -> Vec<u8> {
        self.log_failure(&error);
        let results: Vec<_> = request
            .commands
            .iter()
            .map(|command| result(command, Some("unpacker error".into())))
            .collect();
        let problem = error.problem();
        report(request, Err(&problem.detail), &results, &hint_lines([&problem]))
    }

    /// Submits allowed commands, and adds the warnings to `validation`. Unless `is_atomic`, they are independent, and
    /// are updated in batches of one log entry each. If a single reference causes a batch to fail, the batch is bisected.
    fn submit_in_batches(
        &self,
        part: PartUpdates<'_>,
        options: &PushOptions,
        is_atomic: bool,
        validation: &mut PushValidation,
        notice: &mut RolloutNotice,
    ) -> Vec<CommandOutcome> {
        let count = part.commands.len();
        if count == 0 {
            return Vec::new();
        }
        if is_atomic || count <= MAX_BATCH {
            let change = NewChange::pushed(self, vec![part], options);
            match change.submit(std::slice::from_ref(validation)) {
                Ok(accepted) => {
                    validation.findings.text.push_str(&accepted.warnings());
                    if accepted.notice.text().is_some() {
                        *notice = accepted.notice;
                    }
                    return vec![Ok(accepted.applied[0]); count];
                }
                // One ref can cause these, and must not fail the others.
                Err(error) if !is_atomic && count > 1 && error.may_concern_one_ref() => {}
                Err(error) => return vec![Err(self.report_failure(&error)); count],
            }
        }

        let (first, second) = part.commands.split_at(count / 2);
        let mut submit = |commands| {
            self.submit_in_batches(
                PartUpdates { commands, ..part },
                options,
                false,
                validation,
                notice,
            )
        };
        [submit(first), submit(second)].concat()
    }

    /// Logs the outcome of each command, and returns the report. `changed` has the outcomes of the allowed commands.
    fn finish(
        &self,
        request: &PushRequest,
        validation: &PushValidation,
        changed: Vec<CommandOutcome>,
        notice: &RolloutNotice,
    ) -> Vec<u8> {
        let mut changed = changed.into_iter();
        let mut outcomes = Vec::new();
        for (command, verdict) in request.commands.iter().zip(&validation.verdicts) {
            let outcome = match verdict {
                Verdict::Allowed { .. } => {
                    changed.next().expect("each allowed command has an outcome")
                }
                Verdict::Rejected(reason) => Err(reason.clone()),
            };
            self.log(command, verdict, &outcome);
            outcomes.push(outcome);
        }
        self.log_findings(&request.commands, validation, &outcomes);
        self.report_of(request, validation, outcomes, notice)
    }

    /// Counts or logs a failed submission, and returns the problem for the client.
    fn report_failure(&self, error: &Error) -> Problem {
        if matches!(error, Error::Repository(repository::Error::Stale { .. })) {
            METRICS.refusals.count("stale");
            return Problem::fetch_first();
        }
        self.log_failure(error);
        error.problem()
    }

    /// Commits a change that the server has prepared. It is validated and logged like a push. Blocks.
    pub fn commit(&self, prepared: &PreparedChange, submission: Submission) -> Result<(), Error> {
        let PreparedChange { change, quarantine } = prepared;
        let Self { app, subcluster, caller } = *self;
        let parts = vec![PartUpdates {
            subcluster,
            quarantine: Some(quarantine),
            commands: &change.updates,
        }];
        let options = &PushOptions::default();
        let origin = ChangeOrigin::Server;
        NewChange { app, caller, parts, options, origin, submission }.commit().map(drop)
    }
}
