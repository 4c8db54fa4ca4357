//! What a node tells the servers, and how closely it has to watch its mail server.

use std::time::Duration;

use ecconfigd_api::{
    AgentReport, HandledAssignment, NodeHealth, Obstacle, ReleaseId, UpdateMethod,
};

use super::health::HealthRecord;
use super::memory::{NodeMemory, Phase, StrikeLevel};
use super::tree::NodeTree;

/// The time between health checks while a failure is only reported.
const IDLE_INTERVAL: Duration = Duration::from_secs(20);
/// The same while a failure reverts the files, or the node waits for the mail server to work again.
const WATCHING_INTERVAL: Duration = Duration::from_secs(5);
/// The same while the checks are failing, until the `confirm` time decides.
const FAILING_INTERVAL: Duration = Duration::from_secs(1);

impl NodeMemory {
    /// The node's part of its report. `is_blocked` means that its last update could not build a tree.
    pub fn report(
        &self,
        checked_out: ReleaseId,
        has_mail_server: bool,
        is_blocked: bool,
        updates: UpdateMethod,
    ) -> AgentReport {
        let assignment = &self.assignment;
        let obstacle = if self.has_rejected_assignment(has_mail_server) {
            Some(Obstacle::Rejected)
        } else {
            (is_blocked && !self.is_assigned(self.current)).then_some(Obstacle::Blocked)
        };
        let handled = self.has_assignment().then_some(HandledAssignment {
            epoch: assignment.epoch,
            generation: assignment.generation,
            retries: assignment.retries,
            release: assignment.release.id(),
            obstacle,
        });
        let loaded = if has_mail_server { self.loaded() } else { Some(self.current) };
        // Without a mail server, there is nothing to watch.
        let healthy_for =
            if has_mail_server { self.health.passing_for() } else { Some(assignment.bake) };
        AgentReport {
            handled,
            has_fetched: Some(!assignment.is_held || self.is_assigned(self.current)),
            checked_out,
            loaded: loaded.map(|tree| tree.release.id()),
            health: if has_mail_server { self.health() } else { NodeHealth::Healthy },
            healthy_for: healthy_for.filter(|_| loaded.is_some()).unwrap_or(0).min(assignment.bake),
            stable_works: self.does_stable_work(),
            is_edited: has_mail_server && loaded.is_some() && self.is_touched,
            has_mail_server,
            is_manager: false,
            updates,
        }
    }

    /// What the health checks have shown.
    pub fn health(&self) -> NodeHealth {
        self.health.reported()
    }

    /// The tree that the mail server has passed a trial with. `None` until one passes.
    pub fn loaded(&self) -> Option<NodeTree> {
        let has_passed = matches!(self.phase, Phase::Watching { .. } | Phase::Idle);
        has_passed.then_some(self.current)
    }

    /// Whether the assigned release has failed, or the node does not try it because others have.
    pub fn has_rejected_assignment(&self, has_mail_server: bool) -> bool {
        let has_given_up = has_mail_server && self.needs_retry() && !self.is_assigned(self.current);
        has_given_up || self.has_assigned_failed()
    }

    /// Whether the mail server may have loaded other files than `current`, because somebody has written to them.
    pub fn is_touched(&self) -> bool {
        self.is_touched
    }

    /// Whether a failure would revert `current`.
    pub fn is_watching(&self) -> bool {
        matches!(self.phase, Phase::Watching { .. }) && !self.assignment.is_held
    }

    /// Whether the mail server has passed a trial with the assigned release, or with what the node keeps instead.
    pub fn is_settled(&self) -> bool {
        matches!(self.phase, Phase::Watching { .. } | Phase::Idle) || self.assignment.is_held
    }

    /// Whether the node is in its first round after a failure, which must not wait for a server.
    pub fn is_reverting(&self) -> bool {
        let is_first_round =
            matches!(&self.phase, Phase::Loading(round) if round.failed_rounds == 0);
        is_first_round && !self.snapshots.is_empty() && !self.assignment.is_held
    }

    /// Whether the node has tried every tree since a failure, and none has worked.
    pub(super) fn has_failed_round(&self) -> bool {
        matches!(&self.phase, Phase::Loading(round) if round.failed_rounds > 0)
    }

    /// Whether only a person can start the mail server.
    pub fn awaits_start(&self) -> bool {
        matches!(self.phase, Phase::Waiting { .. })
    }

    /// Whether the live directory can change nothing that [`Self::next`] decides, so that it need not be scanned.
    pub fn is_at_rest(&self) -> bool {
        let is_confirmed = self.snapshots.first().is_some_and(|snapshot| snapshot.is_confirmed);
        self.phase == Phase::Idle
            && is_confirmed
            && self.is_assigned(self.current)
            && !self.current.is_modified()
            && !self.is_touched
    }

    /// The time until another health check is due, if the last one was `age` ago.
    pub fn until_check(&self, age: Duration, now: u64) -> Duration {
        let interval = match self.health {
            HealthRecord::Failing { .. } | HealthRecord::Unknown => FAILING_INTERVAL,
            _ if self.phase == Phase::Idle || self.assignment.is_held => IDLE_INTERVAL,
            _ => WATCHING_INTERVAL,
        };
        let bake = self.assignment.bake;
        let until_baked = match self.health {
            // The rollout waits for the check that completes the bake time.
            HealthRecord::Passing { since, seconds } if seconds < bake => {
                Duration::from_millis((since + u64::from(bake) * 1000).saturating_sub(now))
            }
            _ => Duration::MAX,
        };
        interval.saturating_sub(age).min(until_baked)
    }

    fn does_stable_work(&self) -> bool {
        let is_stable = |tree: NodeTree| tree.release == self.assignment.stable && !tree.is_foreign;
        let mut passed = self.snapshots().map(|(tree, _)| tree).chain(self.last_stable);
        let has_worked = passed.any(|tree| is_stable(tree) && !self.is_rejected(tree));
        // An earlier release counts too: the node may have given up because of it, without trying the stable one.
        let has_failed = self.strikes.iter().any(|strike| {
            strike.level >= StrikeLevel::Rejected
                && !strike.tree.is_foreign
                && self.assignment.stable.contains(strike.tree.release)
        });
        has_worked || (!self.has_confirmed() && !has_failed)
    }
}
