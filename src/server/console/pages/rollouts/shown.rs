//! Finds the rollout that a page shows, which may be current or past.

use ecconfigd_api::{IncludedRevision, Release, RolloutPhase, RolloutRecord, RolloutStatus};
use ecconfigd_control::{Error, included, rollouts};
use ecconfigd_momentum::GLOBAL;
use tokio::runtime::Handle;

use super::badges::{is_unsettled, record_of};
use crate::visit::Visit;

pub(super) struct ShownRollout {
    pub(super) release: Release,
    /// For a past rollout, it has only the releases, the revisions, the start and the gates.
    pub(super) status: RolloutStatus,
    /// How the rollout ended. A stopped rollout has ended, but stays current while it holds back newer releases.
    pub(super) record: Option<RolloutRecord>,
    pub(super) is_current: bool,
    /// When each wave started, in Unix seconds.
    pub(super) wave_starts: Vec<u64>,
}

/// The stable and the new revision of a subcluster.
pub(super) struct ChangedRange<'a> {
    pub(super) name: &'a str,
    pub(super) from: u64,
    pub(super) to: u64,
}

fn wave_starts(record: &RolloutRecord) -> Vec<u64> {
    record.waves.iter().map(|wave| wave.started).collect()
}

impl ShownRollout {
    /// The rollout that the parameters `started` and `r` select, by default the latest. Blocks.
    pub(super) fn select(visit: &Visit, name: &str) -> Result<Option<Self>, Error> {
        let started = visit.parameters.number("started")?;
        let revision = visit.parameters.number("r")?;
        let has_revision =
            |release: Release| revision.is_none_or(|number| number == release.own.revision);
        let is_selected = |current: &Self| {
            if started.is_some() {
                current.status.started == started && has_revision(current.release)
            } else {
                // Any revision that is not stable yet is in the current rollout, or queued behind it.
                revision.is_none() || revision > current.status.completed
            }
        };
        if let Some(current) = Self::current(visit, name).filter(is_selected) {
            return Ok(Some(current));
        }
        let history = rollouts::history(&visit.app, name);
        let record = match (started, revision) {
            (Some(started), _) => history
                .iter()
                .find(|record| record.started == started && has_revision(record.release)),
            (None, Some(revision)) => record_of(&history, revision),
            (None, None) => history.first(),
        };
        Ok(record.map(|record| Self::past(visit, name, record)))
    }

    /// The rollout that is in progress, waiting or stopped. Blocks.
    pub(super) fn current(visit: &Visit, name: &str) -> Option<Self> {
        let mut status = Handle::current().block_on(rollouts::status(&visit.app, name));
        visit.add_output(&mut status);
        if !is_unsettled(&status) {
            return None;
        }
        let release = status.release?;
        let state = rollouts::state_of(&visit.app, name)?;
        status.includes = included::revisions(&visit.app, &status);
        let is_stopped = status.state == RolloutPhase::Stopped;
        let record =
            state.history.first().filter(|latest| is_stopped && latest.release == release).cloned();
        if let Some(record) = &record {
            status.started = Some(record.started);
        }
        let wave_starts = record.as_ref().map_or_else(|| state.wave_starts(), wave_starts);
        Some(Self { release, status, record, is_current: true, wave_starts })
    }

    fn past(visit: &Visit, name: &str, record: &RolloutRecord) -> Self {
        let mut status = RolloutStatus {
            subcluster: name.to_owned(),
            release: Some(record.release),
            stable: Some(record.base),
            started: Some(record.started),
            gates: Vec::from_iter(record.gates.clone()),
            ..RolloutStatus::default()
        };
        status.includes = included::revisions(&visit.app, &status);
        let release = record.release;
        let wave_starts = wave_starts(record);
        Self { release, status, record: Some(record.clone()), is_current: false, wave_starts }
    }

    /// Whether the release has a revision, as opposed to the revision being queued behind it.
    pub(super) fn contains(&self, included: &IncludedRevision) -> bool {
        let part =
            if included.subcluster == GLOBAL { self.release.global } else { self.release.own };
        included.revision <= part.revision
    }

    /// The revisions that the release adds to the stable one: the subcluster's own and then those of `global`, each
    /// newest first.
    pub(super) fn revisions(&self) -> impl Iterator<Item = &IncludedRevision> {
        self.status.includes.iter().filter(|included| self.contains(included))
    }

    pub(super) fn title(&self) -> String {
        let subject = self.revisions().next().map(|newest| newest.subject.clone());
        subject.filter(|subject| !subject.trim().is_empty()).unwrap_or_else(|| {
            format!("Rollout of {} r{}", self.status.subcluster, self.release.own.revision)
        })
    }

    /// The stable and the new revision of each repository that the release changes.
    pub(super) fn ranges(&self) -> Vec<ChangedRange<'_>> {
        let Some(stable) = self.status.stable else { return Vec::new() };
        let name = self.status.subcluster.as_str();
        let mut ranges = Vec::new();
        if name != GLOBAL {
            ranges.push(ChangedRange {
                name,
                from: stable.own.revision,
                to: self.release.own.revision,
            });
        }
        // A change to the settings alone is not part of a rollout.
        if self.revisions().any(|included| included.subcluster == GLOBAL) {
            ranges.push(ChangedRange {
                name: GLOBAL,
                from: stable.global.revision,
                to: self.release.global.revision,
            });
        }
        ranges.retain(|range| range.from < range.to);
        ranges
    }
}
