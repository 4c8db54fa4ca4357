//! The rule that rollouts and waves start in maintenance windows, and as soon as one opens.

use ecconfigd_api::{ReleaseId, RolloutPhase, RolloutStatus, WaitReason};

use super::{Oracle, Rule};
use crate::SECOND;
use crate::calendar::{self, WindowTimes};
use crate::history::CommitGraph;
use crate::scenario::{GLOBAL, Policy, REPOSITORIES};

impl Oracle {
    /// The windows that apply to a release of a subcluster.
    fn windows_for(
        &self,
        (history, policy): (&CommitGraph, &Policy),
        index: usize,
        release: ReleaseId,
    ) -> &'static [WindowTimes] {
        let stable = self.ledger.subclusters[index].stable;
        let changes_global = history.tree(release.global) != history.tree(stable.global);
        match policy.windows[index] {
            [] if changes_global => policy.windows[GLOBAL],
            own => own,
        }
    }

    /// The servers have given a release to more nodes, and no operator has asked for it.
    pub(super) fn require_window(
        &mut self,
        rules @ (history, policy): (&CommitGraph, &Policy),
        index: usize,
        release: ReleaseId,
    ) {
        let windows = self.windows_for(rules, index, release);
        if windows.is_empty() {
            return;
        }
        self.count("starts in a window");
        let is_open = policy.zone == calendar::ZONE && calendar::is_open(windows, self.now);
        self.require(Rule::WindowsHold, is_open, || {
            format!(
                "{} starts {} outside its windows",
                REPOSITORIES[index],
                history.numbered(release)
            )
        });
    }

    /// The leader has nothing left to change.
    pub fn on_window_status(
        &mut self,
        rules @ (_, policy): (&CommitGraph, &Policy),
        index: usize,
        status: &RolloutStatus,
    ) {
        let Some(wait) = status.waiting.as_ref().filter(|wait| wait.reason == WaitReason::Window)
        else {
            return;
        };
        let watch = self.ledger.subclusters[index].rollout.as_ref();
        let running = watch.filter(|watch| !watch.is_finished()).map(|watch| watch.candidate);
        self.count(if running.is_some() {
            "waves wait for a window"
        } else {
            "waits for a window"
        });
        let release = running.unwrap_or(status.queued.or(status.release).unwrap().id());
        let windows = self.windows_for(rules, index, release);
        let is_right = if policy.zone == calendar::ZONE {
            let opens = calendar::next_opening(windows, self.now).map(|time| time / SECOND);
            !calendar::is_open(windows, self.now)
                && (status.state, wait.until) == (RolloutPhase::Running, opens)
        } else {
            status.state == RolloutPhase::Blocked && status.reason.is_some()
        };
        self.require(Rule::WindowsHold, is_right && !windows.is_empty(), || {
            format!("{} is {:?} and shows {wait:?}", REPOSITORIES[index], status.state)
        });
    }
}
