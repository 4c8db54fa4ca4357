//! Keeps nodes from going back when the servers have lost part of their history.
//!
//! A node is *ahead* if it comes from that history with a release that is not stable here. It is held until a rollout
//! reaches it. If the servers lack the release altogether, the subcluster also stops until a person decides.

use std::collections::BTreeSet;

use ecconfigd_api::{AgentReport, Assignment, FailedNode, NodeSample, ReleaseId};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::change::ChangeOptions;
use super::plan::bucket_of;
use super::planner::SubclusterDraft;
use super::state::RolloutState;
use super::stops::{self, StopCause};

/// Maximum number of kept releases, and of discarded ones. A node with a further one refuses to go back by itself.
const MAX_RELEASES: usize = 32;

/// The releases of the nodes that are or were ahead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct LostReleases {
    /// Their nodes are held, unless a rollout has reached them.
    pub(super) kept: Vec<ReleaseId>,
    /// A person has decided about these, so a node that reports one late does not stop the subcluster again.
    discarded: Vec<ReleaseId>,
    /// The lost commits whose files a change has brought back, newest last.
    #[serde(default)]
    restored: Vec<Id>,
    /// The hashes of the keys that have added a release. Each may do so once in an epoch, so that a stolen one cannot
    /// halt a site.
    pub(super) spent_keys: BTreeSet<u64>,
}

/// The revision number of a commit in a subcluster, if it has that commit.
pub type RevisionOf<'a> = &'a dyn Fn(&str, Id) -> Option<u64>;

impl LostReleases {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn all(&self) -> impl Iterator<Item = ReleaseId> {
        self.kept.iter().chain(&self.discarded).copied()
    }

    fn is_kept(&self, report: &AgentReport) -> bool {
        report.releases().any(|release| self.kept.contains(&release))
    }

    /// Adds what a node that may be ahead has to know. The request that confirms a new epoch has no `report`.
    pub(super) fn add_to(
        &self,
        assignment: &mut Assignment,
        report: Option<&AgentReport>,
        is_reached: bool,
    ) {
        let has = |release| report.is_none_or(|report| report.releases().any(|own| own == release));
        if !assignment.is_held {
            assignment.lost = self.all().filter(|release| has(*release)).collect();
            assignment.is_held = !is_reached && self.kept.iter().copied().any(has);
        }
    }
}

impl RolloutState {
    /// The releases that a node with this `key` shows to be ahead, and that are not known yet. `name` is the subcluster
    /// of this state, among all `subclusters`.
    pub fn newly_ahead(
        &self,
        name: &str,
        report: &AgentReport,
        key: &str,
        subclusters: &[&str],
        revision_of: RevisionOf<'_>,
    ) -> BTreeSet<ReleaseId> {
        let is_from_elsewhere = report.handled.is_some_and(|seen| seen.epoch != self.epoch.number);
        let may_add =
            !self.lost.spent_keys.contains(&bucket_of(key)) && self.lost.kept.len() < MAX_RELEASES;
        let is_ahead = |release: &ReleaseId| {
            let is_stable = |half| {
                let revision = revision_of(half, release.half(half));
                revision.is_some_and(|revision| revision <= self.stable.half(half).revision)
            };
            let is_moving = revision_of(name, release.own).is_none()
                && subclusters.iter().any(|other| revision_of(other, release.own).is_some());
            !(is_moving || is_stable(name) && is_stable(GLOBAL))
        };
        let releases = report.releases().filter(|_| is_from_elsewhere && may_add);
        releases
            .filter(|release| self.lost.all().all(|known| known != *release))
            .filter(is_ahead)
            .collect()
    }

    /// Whether a person has yet to decide about a release that the servers lack.
    pub(super) fn awaits_decision(&self) -> bool {
        self.stop().is_some_and(|stop| stop.has_nodes_ahead)
    }
}

/// Whether the servers lack a half of a release, and no change has brought its files back.
fn is_missing(draft: &SubclusterDraft<'_>, release: &ReleaseId) -> bool {
    [draft.name, GLOBAL].into_iter().any(|name| {
        let commit = release.half(name);
        draft.input.log.revision(name, commit).is_none()
            && !draft.state.lost.restored.contains(&commit)
    })
}

/// Records which lost commits a change brings back. That ends the stop only if no node has any other, because a node that
/// was lagging must not take the others back with it.
pub(super) fn restore(draft: &mut SubclusterDraft<'_>, commits: &[Id]) {
    let restored = &mut draft.state.lost.restored;
    restored.extend(commits);
    restored.drain(..restored.len().saturating_sub(ChangeOptions::MAX_RESTORED));
    if !draft.state.lost.kept.iter().any(|release| is_missing(draft, release)) {
        end_stop(draft.state);
    }
}

/// Ends the stop for nodes that are ahead. They get the next release that rolls out.
pub(super) fn end_stop(state: &mut RolloutState) {
    state.stops.retain(|stop| !stop.details.has_nodes_ahead);
}

/// Records the nodes that are ahead, and stops the subcluster if one has a release that the servers lack.
pub(super) fn update(draft: &mut SubclusterDraft<'_>) {
    let SubclusterDraft { input, name, .. } = *draft;
    let subclusters = Vec::from_iter(input.heads.keys().map(String::as_str));
    let revision_of = |subcluster: &str, commit| input.log.revision(subcluster, commit);
    let mut must_stop = false;
    for (_, node) in input.nodes.of(name).filter(|(_, node)| node.has_key) {
        // Most steps have only nodes of this epoch, and need not look up their keys.
        if node.agent.handled.is_none_or(|seen| seen.epoch == draft.state.epoch.number) {
            continue;
        }
        let Some(key) = (input.key_of)(name, &node.node) else { continue };
        for release in draft.state.newly_ahead(name, &node.agent, &key, &subclusters, &revision_of)
        {
            must_stop |= is_missing(draft, &release);
            draft.state.lost.kept.push(release);
            draft.state.lost.spent_keys.insert(bucket_of(&key));
        }
    }
    if !must_stop && !draft.state.awaits_decision() {
        return;
    }

    let ahead = input.nodes.of(name).filter(|(_, node)| draft.state.lost.is_kept(&node.agent));
    let ahead = Vec::from_iter(ahead.map(|(_, node)| FailedNode {
        node: node.node.clone(),
        reason: "keeps a release that the servers have lost".to_owned(),
        failure: None,
    }));
    if !draft.state.awaits_decision() {
        stops::stop(draft, draft.state.stable, draft.state.stable, StopCause::Ahead(ahead));
    } else if input.has_asked_all_members && !ahead.is_empty() {
        draft.state.stops[0].name_nodes(ahead, NodeSample::MAX_NAMES);
    }
}

/// Lets the nodes leave their releases. Call it when no change is pending that they would first have to go back for.
pub(super) fn discard_if_decided(state: &mut RolloutState) {
    if !state.awaits_decision() {
        let LostReleases { kept, discarded, .. } = &mut state.lost;
        discarded.append(kept);
        discarded.drain(..discarded.len().saturating_sub(MAX_RELEASES));
    }
}
