//! What the planner will do with the newest release, for those who are about to commit it or just have.

use ecconfigd_api::{Release, RolloutStop, WaitReason};

use super::nodes::NodeTable;
use super::planner::{Draft, Planner, PlannerInput};
use super::queue;

/// How the newest release of a subcluster gets to its nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outlook {
    /// All nodes are assigned it.
    Released,
    /// It rolls out in waves.
    Waves,
    /// It waits for the rollout of this release.
    Behind(Release),
    /// It waits for this stop to end.
    Stopped(Box<RolloutStop>),
    /// It waits for the rollout that this account has paused.
    Paused(String),
    /// It waits for the freeze to end.
    Frozen,
    /// It waits for the maintenance window to open.
    Window,
}

/// Takes a planning step that nobody stores, and returns where that leaves the newest release. `None` if the subcluster
/// has none.
///
/// Any member can do this, because the reports mostly decide how rollouts end. The queue needs only two things from
/// them: a mail server in `input.nodes`, if there is one, and whether none can confirm the candidate (`is_blocked`).
pub fn outlook(input: &PlannerInput<'_>, name: &str, is_blocked: bool) -> Option<Outlook> {
    // Without all reports, no rollout passes or fails, and none starts in waves.
    let without_reports =
        PlannerInput { has_asked_all_members: false, nodes: &NodeTable::default(), ..*input };
    let mut draft = Draft::new(&without_reports);
    Planner::default().settle(&mut draft);

    let with_reports = PlannerInput { has_asked_all_members: true, ..*input };
    let mut draft = Draft { input: &with_reports, ..draft };
    let draft = draft.subcluster(name)?;
    let state = &*draft.state;
    let paused_by = state.rollout.as_ref().and_then(|rollout| rollout.paused_by.clone());
    // That rollout would start paused.
    if let Some(pause) = &state.carried_pause {
        return Some(Outlook::Paused(pause.by.clone()));
    }
    let pending = draft.pending(state.newest);
    let next = queue::next_rollout(&draft, &pending, is_blocked);
    let is_urgent = queue::is_urgent(&pending, &draft.pending(state.released()));
    let obstacle =
        queue::obstacle(draft.input, name, state, draft.tested_global).filter(|_| !is_urgent);

    Some(if let Some(is_direct) = next {
        if is_direct { Outlook::Released } else { Outlook::Waves }
    } else if !state.has_queued && state.candidate().is_none_or(|own| own == state.released()) {
        Outlook::Released
    } else if let Some(stop) = state.stop() {
        Outlook::Stopped(stop.clone().into())
    } else if let Some(account) = paused_by {
        Outlook::Paused(account)
    } else if !state.has_queued {
        Outlook::Waves
    } else if obstacle == Some(WaitReason::Freeze) {
        Outlook::Frozen
    } else if obstacle == Some(WaitReason::Window) {
        Outlook::Window
    } else {
        state.candidate().map_or(Outlook::Waves, Outlook::Behind)
    })
}
