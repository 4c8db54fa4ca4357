//! Which mail server goes first in the default plan, and what a manual pull gets.
//!
//! The planner *offers* the first place to one mail server after another, until one fetches the candidate. A manual pull
//! takes the place if none has. The other offers then end, so that a silent node that returns is not a second one to try it.

use ecconfigd_api::PullWait;
use ecconfigd_settings::RolloutSettings;

use super::progress::{NodeProgress, Tally};
use super::state::RolloutState;
use super::waves::{has_witness, witnesses};

/// Whether a mail server has fetched the candidate or has asked for it, and can still confirm it.
fn is_place_taken(tally: &Tally<'_>) -> bool {
    let offered = &tally.rollout.waves[0].offered;
    has_witness(tally, |node: &NodeProgress<'_>| {
        node.can_vouch() && (node.has_fetched || !offered.contains(node.name))
    })
}

/// The nodes whose offers end, because another one has taken the first place.
pub(super) fn overtaken(tally: &Tally<'_>) -> Vec<String> {
    let has_fetched =
        |name: &str| tally.nodes.iter().any(|node| node.name == name && node.has_fetched);
    let offered = tally.rollout.waves[tally.rollout.current()].offered.iter();
    let late: Vec<String> = offered.filter(|name| !has_fetched(name)).cloned().collect();
    if !late.is_empty() && is_place_taken(tally) { late } else { Vec::new() }
}

/// Whether a manual pull gives a node the candidate before the first verdict. A node without a mail server, such as the
/// cluster manager, risks no mail.
pub(super) fn admits_pull(tally: &Tally<'_>, name: &str) -> bool {
    let Some(node) = tally.nodes.iter().find(|node| node.name == name) else { return false };
    let can_go_first = || {
        node.is_counted()
            && !is_place_taken(tally)
            && witnesses(tally).iter().any(|witness| witness.name == name)
    };
    tally.rollout.is_at_first_node()
        && tally.rollout.paused_by.is_none()
        && node.report.is_some_and(|report| !report.agent.has_mail_server || can_go_first())
}

impl RolloutState {
    /// Whether a manual pull on a node might take the first place. Only the leader can tell.
    pub fn may_admit_pull(&self, node: &str) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| {
            let wave = &rollout.waves[0];
            rollout.is_at_first_node()
                && (!wave.added.contains(node) || wave.offered.contains(node))
        })
    }

    /// What a manual pull on a mail server waits for. It does not wait for a person, a window or configured waves.
    pub fn pull_wait(&self, node: &str, settings: &RolloutSettings) -> Option<PullWait> {
        let rollout = self.rollout.as_ref();
        let is_paused = rollout.is_some_and(|rollout| rollout.paused_by.is_some());
        if settings.waves.is_some() || self.is_held(node) || self.stop().is_some() || is_paused {
            return None;
        }
        let is_reached = self.rollout_of(node).is_some();
        let is_first = is_reached && rollout.is_some_and(|rollout| rollout.is_at_first_node());
        let is_next_due = self.has_queued && !settings.is_frozen && settings.windows.is_empty();
        let release = match rollout {
            _ if is_next_due => self.newest,
            Some(rollout) if is_first || !is_reached => rollout.candidate,
            _ => return None,
        };
        Some(PullWait { release, is_first })
    }
}
