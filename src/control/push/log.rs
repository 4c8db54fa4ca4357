//! What the journal is told of a push.

use ecconfigd_base::events;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_repository::{Applied, BOOT, Judgement, Verdict};

use super::Push;
use super::report::CommandOutcome;
use crate::caller::Caller;
use crate::error::Error;

impl Push<'_> {
    /// Tells what has become of a command.
    pub fn log(&self, command: &RefCommand, verdict: &Verdict, outcome: &CommandOutcome) {
        let Self { caller: Caller { account, client, .. }, subcluster, .. } = self;
        let (who, name, reference) = (&account.name, subcluster.name(), &command.name);
        let paths = paths(verdict);
        match outcome {
            Err(reason) => tracing::info!(
                message_id = events::COMMIT_REJECTED,
                account = who,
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
                account = who,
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
                account = who,
                %client,
                subcluster = %name,
                reference,
                commit = %command.old,
                "{who} deleted {reference} of {name} from {client}; it was {}",
                command.old,
            ),
            Ok(_) => tracing::info!(
                message_id = events::COMMITTED,
                account = who,
                %client,
                subcluster = %name,
                reference,
                commit = %command.new,
                paths,
                "{who} changed {reference} of {name} from {client} to {}: {paths}",
                command.new,
            ),
        }
    }

    /// Tells the journal of mistakes that have gone live. That of a refused push has them as the reason.
    pub(crate) fn log_findings(
        &self,
        commands: &[RefCommand],
        judgement: &Judgement,
        outcomes: &[CommandOutcome],
    ) {
        let mut finished = commands.iter().zip(outcomes);
        let live = finished.find(|(command, _)| command.name == BOOT);
        let Some((_, Ok(Applied { head: Some(head), .. }))) = live else { return };
        let Caller { account, client, .. } = self.caller;
        let (who, name, revision) = (&account.name, self.subcluster.name(), head.revision);
        let found = &judgement.findings.summary;
        match &judgement.forced {
            Some(reason) => tracing::warn!(
                message_id = events::INVALID_FORCED,
                account = who,
                %client,
                subcluster = %name,
                revision,
                reason,
                found,
                "{who} had revision {revision} of {name} go live from {client} although it is invalid ({found}): {reason}",
            ),
            None if !found.is_empty() => tracing::info!(
                account = who,
                %client,
                subcluster = %name,
                revision,
                found,
                "revision {revision} of {name} has what may be a mistake: {found}",
            ),
            None => {}
        }
    }

    /// Tells why a push has failed: the client does not learn all of it.
    pub(crate) fn log_failure(&self, error: &Error) {
        let Self { caller: Caller { account, client, .. }, subcluster, .. } = self;
        let (who, name, cause) = (&account.name, subcluster.name(), error.chain());
        if error.is_ours() {
            let message_id = error.event();
            tracing::error!(message_id, account = who, %client, subcluster = %name, "push of {who} to {name} failed: {cause}");
        } else {
            tracing::debug!(account = who, %client, subcluster = %name, "push of {who} to {name} refused: {cause}");
        }
    }

    /// Warns that revision numbers have changed their meaning.
    pub(crate) fn warn_renumbered(&self, revisions: usize) {
        let (who, name) = (&self.caller.account.name, self.subcluster.name());
        tracing::warn!(
            account = who,
            subcluster = %name,
            revisions,
            "the merge that {who} pushed to {name} has the old head as its second parent: \
             the last {revisions} revision numbers now name other commits; use commit ids for those",
        );
    }
}

fn paths(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Allowed { paths, more: 0, .. } => paths.join(" "),
        Verdict::Allowed { paths, more, .. } => format!("{} and {more} more", paths.join(" ")),
        Verdict::Refused(_) => String::new(),
    }
}
