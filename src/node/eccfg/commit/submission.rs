//! The start and the end that all committing commands share.

use ecconfigd_api::output::{CommitResult, PendingProposal, ScheduledCommit};

use super::schedule;
use crate::Error;
use crate::outcome::{Completion, CreatedProposal};
use crate::output::printer::Printer;
use crate::session::Session;

/// What a committing command is given, and what it has done so far. The latter matters even if it fails.
pub struct CommitSubmission {
    /// The time of `--at`, in Unix seconds. Commits then become scheduled changes.
    pub scheduled_at: Option<i64>,
    pub result: CommitResult,
}

impl CommitSubmission {
    pub fn new(scheduled_at: Option<i64>) -> Self {
        Self { scheduled_at, result: CommitResult::default() }
    }

    /// Completes the result, and hands it to the printer.
    pub fn finish(
        mut self,
        session: &Session,
        outcome: Result<Completion, Error>,
        printer: &mut Printer,
    ) -> Result<Completion, Error> {
        self.result.held_back = matches!(outcome, Ok(Completion::HeldBack));
        let outcome = match outcome {
            Ok(Completion::Proposed(proposal)) => Ok(self.record_proposal(session, proposal)),
            other => other,
        };
        printer.set_result(self.result);
        outcome
    }

    /// A scheduled change is done, unless it still needs approval.
    fn record_proposal(&mut self, session: &Session, proposal: CreatedProposal) -> Completion {
        self.result.local.changed.mark();
        if let Some(at) = self.scheduled_at {
            self.result.scheduled.push(ScheduledCommit { name: proposal.name.clone(), at });
            schedule::report(session, &proposal, at);
            if proposal.approvals.is_none_or(|(given, required)| given >= required) {
                return Completion::Done;
            }
            session
                .output
                .warn("the change will be cancelled unless it is approved before that time");
        }
        let (approvals, required) = proposal.approvals.unzip();
        self.result.proposals.push(PendingProposal {
            name: proposal.name.clone(),
            approvals,
            required,
        });
        Completion::Proposed(proposal)
    }
}
