//! What the person and the journal are told of the checks of a pushed configuration.

use ecconfigd_base::events;
use ecconfigd_git::protocol::{FORCE_INVALID, RefCommand};
use ecconfigd_repository::{Applied, BOOT, Judgement};

use super::caller::Caller;
use super::push::Push;
use super::push_report::CommandOutcome;

/// The text for the person who pushes: each mistake, and what becomes of them.
pub(super) fn text(Judgement { findings, forced, .. }: &Judgement) -> String {
    let end = match forced {
        Some(reason) => format!("This goes live all the same: {reason}\n"),
        None if findings.has_errors => format!(
            "Nothing was changed. If this must go live all the same:\n\
             git push -o {FORCE_INVALID}=REASON, or eccfg commit --{FORCE_INVALID} REASON\n"
        ),
        None => String::new(),
    };
    format!("{}{end}", findings.text)
}

impl Push<'_> {
    /// Tells the journal of mistakes that have gone live. That of a refused push has them as the reason.
    pub(super) fn log_findings(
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
}
