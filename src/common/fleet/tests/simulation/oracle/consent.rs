//! Who consented to what: which stops a person has ended, and which changes the options of a commit cover.

use std::collections::BTreeSet;

use ecconfigd_api::{ReleaseId, RolloutAction, RolloutPhase, RolloutStop};
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::SETTINGS_NAME;

use super::releases::{PlanningStep, index_of};
use super::{AcceptedPush, Oracle, Rule};
use crate::history::{ChangeSet, CommitGraph, Heads};
use crate::scenario::{GLOBAL, Pace, Policy, REPOSITORIES, SUBCLUSTERS};

/// A stop, and what people have done about it.
#[derive(Clone)]
pub(super) struct OpenStop {
    origin: usize,
    /// The IDs that the statuses showed.
    ids: Vec<Id>,
    /// The stable release at the time.
    base: ReleaseId,
    release: ReleaseId,
    pushes: Vec<AcceptedPush>,
    /// `pushes` without those that cancel each other out in a repository, and so cannot be the cause.
    suspects: Vec<AcceptedPush>,
    /// Whether the changes to `global` are stopped in all subclusters.
    is_shared: bool,
    /// Whether `origin` may roll out again, because all `suspects` have been undone.
    is_undone: bool,
    /// Whether it has to, because all `pushes` have been undone.
    is_fully_undone: bool,
    is_retried: bool,
    /// Whether the retry was in `origin`, where the changes without a half in `global` are listed.
    is_retried_in_origin: bool,
    /// The stopped lines that have been in the newest revisions ever since.
    lines: ChangeSet,
}

/// The least that the authors of a candidate's changes have asked for.
#[derive(Clone)]
pub(super) struct Demands {
    /// Whether all of them have asked to skip the waves.
    pub(super) is_urgent: bool,
    pub(super) waves: BTreeSet<&'static str>,
    pub(super) bake: u32,
    /// Whether the settings apply to any of the changes.
    pub(super) follows_settings: bool,
    /// Whether any of the changes has its own waves.
    pub(super) has_own_waves: bool,
}

impl OpenStop {
    fn has_successor(&self, heads: &[Id]) -> bool {
        self.release != ReleaseId { own: heads[self.origin], global: heads[GLOBAL] }
    }
}

impl Oracle {
    /// The pushes that a release has and `base` lacks, oldest first.
    fn pushes_between(
        &self,
        history: &CommitGraph,
        index: usize,
        base: ReleaseId,
        release: ReleaseId,
    ) -> Vec<AcceptedPush> {
        let halves = [(index, base.own, release.own), (GLOBAL, base.global, release.global)];
        let is_between = |push: &&AcceptedPush| {
            halves.into_iter().any(|(part, base, head)| {
                let commit = push.after[part];
                push.changes(history, part)
                    && history.contains(head, commit)
                    && !history.contains(base, commit)
            })
        };
        self.ledger.accepted.iter().filter(is_between).cloned().collect()
    }

    /// Whether a later push, up to these heads, has reverted this one and has not been reverted itself.
    fn is_reverted(&self, history: &CommitGraph, push: &AcceptedPush, heads: &[Id]) -> bool {
        self.ledger.accepted.iter().any(|later| {
            let is_included =
                heads.iter().any(|head| history.log(*head).any(|(id, _)| later.has_commit(&id)));
            later.options.reverts.iter().any(|commit| push.has_commit(commit))
                && is_included
                && !self.is_reverted(history, later, heads)
        })
    }

    pub(super) fn note_stop(
        &mut self,
        step: &PlanningStep<'_>,
        stop: &RolloutStop,
        is_shared: bool,
    ) {
        let history = step.history;
        let shown = (0..REPOSITORIES.len()).flat_map(|index| step.view.state(index).own_stops());
        let copies =
            shown.filter(|copy| copy.subcluster == stop.subcluster && copy.release == stop.release);
        let origin = index_of(&stop.subcluster);
        let base = stop.base.id();
        let release = stop.release.id();
        let pushes = self.pushes_between(history, origin, base, release);
        let mut suspects = pushes.clone();
        let halves = [(origin, base.own, release.own), (GLOBAL, base.global, release.global)];
        suspects.retain(|push| {
            halves.into_iter().any(|(part, before, after)| {
                push.changes(history, part) && history.tree(before) != history.tree(after)
            })
        });
        let mut lines = history.files(release) & !history.files(base);
        // A joint change of another subcluster is stopped as a whole, unless that one has already completed it.
        for push in pushes.iter().filter(|_| is_shared) {
            let lacks_global = |part: usize| {
                history.tree(self.ledger.subclusters[part].stable.global)
                    != history.tree(release.global)
            };
            for part in SUBCLUSTERS.filter(|part| *part != origin && lacks_global(*part)) {
                let added = history.tree(push.after[part]) & !history.tree(push.before[part]);
                // As in the origin, lines that are stable are not stopped.
                lines |= added & !history.tree(self.ledger.subclusters[part].stable.own);
            }
        }
        // If the lines of a change that was reverted before the stop are back, another change has them.
        for push in pushes.iter().filter(|push| self.is_reverted(history, push, &step.view.heads)) {
            for (before, after) in push.before.into_iter().zip(push.after) {
                lines &= history.tree(before) | !history.tree(after);
            }
        }
        let stop = OpenStop {
            origin,
            ids: copies.chain([stop]).map(|copy| copy.change).collect(),
            base,
            release,
            pushes,
            suspects,
            is_shared,
            // The half in the subcluster may have been undone before the stop.
            is_undone: is_shared && history.changed_files(base.own, release.own).is_empty(),
            is_fully_undone: false,
            is_retried: false,
            is_retried_in_origin: false,
            lines,
        };
        self.ledger.stops.push(stop);
    }

    /// Ends the stops that somebody has retried in this step, and notes what has been undone.
    pub(super) fn end_stops(&mut self, step: &PlanningStep<'_>) {
        let history = step.history;
        let heads = step.view.heads;
        // An undo counts even if the planner sees it together with the next commit.
        let moments: Vec<Heads> =
            step.pushes.iter().map(|push| push.before).chain([heads]).collect();
        for mut stop in std::mem::take(&mut self.ledger.stops) {
            let is_retry =
                step.control.is_some_and(|(_, action, _)| action == RolloutAction::Retry);
            let is_commanded = is_retry && self.shown_stop.is_some_and(|id| stop.ids.contains(&id));
            let retries = step.pushes.iter().filter_map(|push| push.options.retries.as_ref());
            let retries: Vec<_> =
                retries.filter(|named| stop.ids.contains(&named.change)).collect();
            let is_named = !retries.is_empty();
            stop.is_retried_in_origin |= is_commanded
                && step.control.is_some_and(|(target, ..)| target == stop.origin)
                || retries.iter().any(|named| index_of(&named.subcluster) == stop.origin);
            if is_named {
                self.count("retries by a commit");
                self.retries.push(self.checked);
            }
            // Other subclusters may keep their halves of it, and another stop may name the same change.
            stop.is_retried |= is_commanded || is_named;
            for heads in &moments {
                let has_release = history.contains(heads[stop.origin], stop.release.own)
                    && history.contains(heads[GLOBAL], stop.release.global);
                if has_release && stop.has_successor(heads) {
                    stop.lines &= heads.iter().fold(0, |lines, head| lines | history.tree(*head));
                    // `lines` keeps the half in `global` from going out, so the halves may be undone one by one.
                    let mut heads = *heads;
                    if stop.is_shared && stop.origin != GLOBAL {
                        heads[GLOBAL] = stop.base.global;
                    }
                    stop.is_undone |= self.is_undone(history, &stop, &stop.suspects, &heads);
                }
            }
            stop.lines &= heads.iter().fold(0, |lines, head| lines | history.tree(*head));
            if !stop.is_fully_undone && stop.has_successor(&heads) {
                stop.is_undone |= self.is_undone(history, &stop, &stop.suspects, &heads);
                let newest = ReleaseId { own: heads[stop.origin], global: heads[GLOBAL] };
                // Rotating the key leaves the stopped plaintexts in place.
                let differences = history.files(newest) ^ history.files(stop.release);
                let stopped = history.files(stop.release) ^ history.files(stop.base);
                let is_committed_again = differences & (stopped | !history.keys()) == 0;
                stop.is_fully_undone =
                    !is_committed_again && self.is_undone(history, &stop, &stop.pushes, &heads);
                if stop.is_fully_undone {
                    self.count("stops undone");
                }
            }
            if !stop.is_undone && !stop.is_retried && !step.pushes.is_empty() {
                self.count("commits behind a stop");
            }
            self.ledger.stops.push(stop);
        }
    }

    fn is_undone(
        &self,
        history: &CommitGraph,
        stop: &OpenStop,
        pushes: &[AcceptedPush],
        heads: &[Id],
    ) -> bool {
        let stable = self.ledger.subclusters[stop.origin].stable;
        let newest = ReleaseId { own: heads[stop.origin], global: heads[GLOBAL] };
        let is_restored = |push: &AcceptedPush| {
            [(stop.origin, stop.base.own), (GLOBAL, stop.base.global)].into_iter().all(
                |(part, base)| {
                    let mut files = history.changed_files(push.before[part], push.after[part]);
                    files.remove(SETTINGS_NAME);
                    files.is_disjoint(&history.changed_files(base, heads[part]))
                },
            )
        };
        // If only a key has changed, the plaintexts say nothing.
        let is_visible =
            (history.files(stop.release) ^ history.files(stop.base)) & !history.keys() != 0;
        history.files(newest) == history.files(stable)
            || pushes.iter().all(|push| {
                self.is_reverted(history, push, heads) || is_visible && is_restored(push)
            })
    }

    /// A subcluster has a new candidate.
    pub(super) fn check_stops_hold(
        &mut self,
        history: &CommitGraph,
        index: usize,
        candidate: ReleaseId,
        rule: Rule,
    ) {
        let stable = self.ledger.subclusters[index].stable;
        let new_lines = history.files(candidate) & !history.files(stable);
        let mut proven = history.tree(self.ledger.proven_global);
        // By rule 8, a rollback of `global` is proven at once. It can share lines with a stopped revert.
        if self.ledger.previous_global == Some(history.tree(candidate.global)) {
            proven |= history.tree(candidate.global);
        }
        let is_held = self.ledger.stops.iter().filter(|stop| !stop.is_retried).any(|stop| {
            // A stop that only concerns `global` no longer holds back a subcluster that has no use for it.
            let changes_own = |push: &AcceptedPush| push.moves(index);
            let is_blocked = stop.origin == index
                && !stop.is_undone
                && (!stop.is_shared || stop.pushes.iter().any(changes_own));
            let keys = history.keys();
            let applies = stop.origin == index || stop.is_shared;
            is_blocked || applies && new_lines & stop.lines & !proven & !keys != 0
        });
        let is_unlisted = |push: &AcceptedPush| push.moves(index) && !push.moves(GLOBAL);
        let has_unlisted = self.ledger.stops.iter().any(|stop| {
            stop.origin == index
                && !stop.is_retried_in_origin
                && !stop.is_undone
                && stop.suspects.iter().any(|push| {
                    let lines = history.tree(push.after[index]) & !history.tree(push.before[index]);
                    is_unlisted(push) && new_lines & stop.lines & lines & !history.keys() != 0
                })
        });
        self.require(rule, !is_held && !has_unlisted, || {
            format!(
                "{} rolls out {}, although nobody has ended its stop",
                REPOSITORIES[index],
                history.numbered(candidate)
            )
        });
    }

    /// A subcluster must not show a stop of its own changes once that has been retried or undone.
    pub(super) fn check_stop_is_open(&mut self, index: usize, shown: Option<&RolloutStop>) {
        let Some(shown) = shown else { return };
        let mut stops = self.ledger.stops.iter().filter(|stop| stop.ids.contains(&shown.change));
        let is_justified = stops.any(|stop| {
            stop.is_shared
                || stop.pushes.is_empty()
                || stop.origin != index
                || !stop.is_fully_undone && !stop.is_retried_in_origin
        });
        self.require(Rule::OnlyAPersonEndsAStop, is_justified, || {
            format!("{} is still stopped", REPOSITORIES[index])
        });
    }

    /// `base` is the release that all nodes were assigned before the candidate.
    pub(super) fn demands(
        &mut self,
        step: &PlanningStep<'_>,
        policy: &Policy,
        index: usize,
        base: ReleaseId,
        candidate: ReleaseId,
    ) -> Demands {
        let history = step.history;
        let mut pushes = self.pushes_between(history, index, base, candidate);
        pushes.retain(|push| !self.is_reverted(history, push, &[candidate.own, candidate.global]));
        let is_paused = step.view.status(history, index).state == RolloutPhase::Paused;
        let is_now = |push: &AcceptedPush| {
            !is_paused
                && push.pace == Pace::Now
                && step.pushes.iter().any(|new| new.after == push.after)
        };
        let position =
            |commit: &Id| self.ledger.accepted.iter().position(|push| push.has_commit(commit));
        let is_covered = |push: &AcceptedPush| {
            self.ledger.accepted.iter().any(|later| {
                let own_position =
                    self.ledger.accepted.iter().position(|other| other.after == push.after);
                let named = later.options.includes.as_ref().and_then(position);
                let is_global_only = !SUBCLUSTERS.into_iter().any(|part| later.moves(part));
                let was_shown = later.moves(index) || is_global_only && !push.moves(index);
                named >= own_position && was_shown && (is_now(later) || later.pace.plan().is_some())
            })
        };
        let count = pushes.len();
        pushes.retain(|push| !is_covered(push));
        let has_included = pushes.len() < count;

        let stable = self.ledger.subclusters[index].stable;
        let changes_global = history.tree(candidate.global) != history.tree(stable.global);
        let configured = match policy.waves[index] {
            [] if changes_global => policy.waves[GLOBAL],
            waves => waves,
        };
        // A commit that changes nothing can have options too.
        let has_now = step.pushes.iter().any(|push| push.pace == Pace::Now);
        let is_urgent = has_now && pushes.iter().all(is_now);
        let mut demands = Demands {
            is_urgent,
            waves: BTreeSet::new(),
            bake: 0,
            follows_settings: false,
            has_own_waves: false,
        };
        for push in pushes.iter().filter(|_| !is_urgent) {
            let (waves, bake) = push.pace.plan().unwrap_or((configured, policy.bake));
            demands.follows_settings |= push.pace.plan().is_none();
            demands.has_own_waves |= push.pace.plan().is_some();
            if !waves.is_empty() {
                demands.waves.extend(waves);
                demands.bake = demands.bake.max(bake);
            }
        }
        if has_included {
            self.count("changes included");
        }
        demands
    }
}
