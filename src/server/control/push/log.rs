//! The log entries for a push.

use ecconfigd_base::events;
use ecconfigd_changes::{PushValidation, Verdict};
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository::{Applied, BOOT};

use super::Push;
use super::report::CommandOutcome;
use crate::error::Error;

impl Push<'_> {
    /// Logs the outcome of a command.
    pub fn log(&self, command: &RefCommand, verdict: &Verdict, outcome: &CommandOutcome) {
        let account = self.caller.account();
        let client = self.caller.client;
        let who = self.caller.label();
        let name = self.subcluster.name();
        let reference = &command.name;
        let paths = paths(verdict);
        match outcome {
            Err(reason) => tracing::info!(
                message_id = events::COMMIT_REJECTED,
                account = account.name,
                %client,
                subcluster = %name,
                reference,
                commit = %command.new,
                reason = reason.detail,
                "rejected push by {who} from {client} to {reference} of {name}: {}",
                reason.detail,
            ),
            Ok(Applied { head: Some(head), .. }) if reference == BOOT => tracing::info!(
                message_id = events::COMMITTED,
                account = account.name,
                %client,
                subcluster = %name,
                reference,
                revision = head.revision,
                commit = %command.new,
                paths,
                "{who} committed revision {} of {name} from {client}: {paths}",
                head.revision,
            ),
            Ok(_) if command.new.is_zero() => tracing::info!(
                message_id = events::COMMITTED,
                account = account.name,
                %client,
                subcluster = %name,
                reference,
                commit = %command.old,
                "{who} deleted {reference} of {name} from {client} (was {})",
                command.old,
            ),
            Ok(_) => tracing::info!(
                message_id = events::COMMITTED,
                account = account.name,
                %client,
                subcluster = %name,
                reference,
                commit = %command.new,
                paths,
                "{who} {} from {client}: {paths}",
                describe_update(command, name.as_str()),
            ),
        }
    }

    /// Logs the diagnostics of a committed revision. For a rejected push, they are part of the logged reason.
    pub(crate) fn log_findings(
        &self,
        commands: &[RefCommand],
        validation: &PushValidation,
        outcomes: &[CommandOutcome],
    ) {
        let mut finished = commands.iter().zip(outcomes);
        let live = finished.find(|(command, _)| command.name == BOOT);
        let Some((_, Ok(Applied { head: Some(head), .. }))) = live else { return };
        let account = self.caller.account();
        let client = self.caller.client;
        let who = self.caller.label();
        let name = self.subcluster.name();
        let revision = head.revision;
        let found = &validation.findings.summary;
        match &validation.forced {
            Some(reason) => tracing::warn!(
                message_id = events::INVALID_FORCED,
                account = account.name,
                %client,
                subcluster = %name,
                revision,
                reason,
                found,
                "{who} forced invalid revision {revision} of {name} from {client} ({found}): \
                 {reason}",
            ),
            None if !found.is_empty() => tracing::info!(
                account = account.name,
                %client,
                subcluster = %name,
                revision,
                found,
                "revision {revision} of {name} was committed with validation warnings: {found}",
            ),
            None => {}
        }
    }

    /// Logs the full cause of a failure, which the client does not see.
    pub(crate) fn log_failure(&self, error: &Error) {
        let account = self.caller.account();
        let client = self.caller.client;
        let who = self.caller.label();
        let name = self.subcluster.name();
        let cause = error.chain();
        if error.is_unexpected() {
            let message_id = error.event();
            tracing::error!(
                message_id,
                account = account.name,
                %client,
                subcluster = %name,
                "push by {who} to {name} failed: {cause}",
            );
        } else {
            tracing::debug!(
                account = account.name,
                %client,
                subcluster = %name,
                "rejected push by {who} to {name}: {cause}",
            );
        }
    }
}

fn describe_update(command: &RefCommand, subcluster: &str) -> String {
    let RefCommand { name, old, new } = command;
    match name.strip_prefix(PROPOSALS) {
        Some(proposal) if old.is_zero() => {
            format!("created proposal {proposal} for {subcluster} with commit {new}")
        }
        Some(proposal) => format!("updated proposal {proposal} for {subcluster} to {new}"),
        None => format!("updated {name} of {subcluster} to {new}"),
    }
}

fn paths(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Allowed { paths, more: 0, .. } => paths.join(" "),
        Verdict::Allowed { paths, more, .. } => format!("{} and {more} more", paths.join(" ")),
        Verdict::Rejected(_) => String::new(),
    }
}
