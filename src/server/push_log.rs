//! What the journal is told of a push.

use ecconfigd_base::events;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_repository::{Applied, BOOT, Verdict};

use super::caller::Caller;
use super::error::Error;
use super::push::Push;
use super::push_report::CommandOutcome;

impl Push<'_> {
    /// Tells what has become of a command.
    pub(super) fn log(&self, command: &RefCommand, verdict: &Verdict, outcome: &CommandOutcome) {
        let Self { caller: Caller { account, client, .. }, subcluster, .. } = self;
        let (who, name, reference) = (&account.name, subcluster.name(), &command.name);
        let paths = paths(verdict);
        match outcome {
            Err(reason) => tracing::info!(
                message_id = events::COMMIT_REFUSED,
                account = who,
                %client,
                subcluster = %name,
                reference,
                commit = %command.new,
                reason,
                "push of {who} from {client} to {reference} of {name} refused: {reason}",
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

    /// Tells why a push has failed: the client does not learn all of it.
    pub(super) fn log_failure(&self, error: &Error) {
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
    pub(super) fn warn_renumbered(&self, revisions: usize) {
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
