//! Changes that the server itself has prepared take the way of a push.

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_policy::ChangeSource;
use ecconfigd_repository::{Applied, PreparedChange, Pusher, Quarantine, RefUpdate, Verdict};

use super::{Push, PushOptions, Pushed};
use crate::error::Error;

impl Push<'_> {
    /// Commits a change that the server itself has prepared. It is judged and logged like a push.
    /// Blocks.
    ///
    /// # Errors
    /// If the change is refused or could not be committed.
    pub fn commit(&self, prepared: &PreparedChange) -> Result<(), Error> {
        let PreparedChange { change, quarantine } = prepared;
        let command = |RefUpdate { name, old, new }| RefCommand { old, new, name };
        let commands: Vec<RefCommand> = change.updates.iter().cloned().map(command).collect();
        self.commit_commands(
            &commands,
            Some(quarantine),
            ChangeSource::Server,
            &PushOptions::default(),
        )
        .map(drop)
    }

    /// The same for any commands, which succeed or fail together. Blocks.
    ///
    /// # Errors
    /// If one is refused, or they could not be committed.
    pub fn commit_commands(
        &self,
        commands: &[RefCommand],
        quarantine: Option<&Quarantine>,
        source: ChangeSource<'_>,
        options: &PushOptions,
    ) -> Result<Applied, Error> {
        let force_invalid = options.force_invalid.as_deref();
        // Which node's files they change was judged when the server took those.
        let pusher = Pusher { source, force_invalid, ..self.pusher(&[]) };
        let judgement = self.judge(quarantine, commands, pusher, &|| true)?;
        for verdict in &judgement.verdicts {
            if let Verdict::Refused(reason) = verdict {
                return Err(reason.clone().into());
            }
        }
        let applied = self.propose(commands, Pushed::new(quarantine, &judgement, options))?;
        for (command, verdict) in commands.iter().zip(&judgement.verdicts) {
            self.log(command, verdict, &Ok(applied));
        }
        self.log_findings(commands, &judgement, &vec![Ok(applied); commands.len()]);
        Ok(applied)
    }
}
