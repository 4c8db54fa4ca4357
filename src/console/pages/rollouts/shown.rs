//! Finds the rollout that a page shows, which may be current or past.

use ecconfigd_api::{IncludedRevision, Release, RolloutPhase, RolloutRecord, RolloutStatus};
use ecconfigd_control::{Error, included, rollouts};
use ecconfigd_momentum::GLOBAL;
use tokio::runtime::Handle;

use super::badges::{has_succeeded, is_unsettled, record_of};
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

/// The release that was stable before a past rollout. `earlier` are the older records, newest first. If none of them
/// succeeded, only the revision numbers are set, to those before the first attempt.
pub(super) fn base_of<'a>(
    visit: &Visit,
    name: &str,
    record: &'a RolloutRecord,
    earlier: impl Iterator<Item = &'a RolloutRecord>,
) -> Release {
    let mut first = record;
    for older in earlier {
        if has_succeeded(older.outcome) {
            return older.release;
        }
        first = older;
    }
    let mut base = first.release;
    let global = rollouts::state_of(&visit.app, GLOBAL);
    // A change to `global` starts a rollout in `global` too.
    let changes_global = global
        .history()
        .iter()
        .any(|it| (it.started, it.release.global) == (first.started, base.global));
    base.global.revision = base.global.revision.saturating_sub(changes_global.into());
    base.own.revision =
        base.own.revision.saturating_sub((name == GLOBAL || !changes_global).into());
    base
}

fn wave_starts(record: &RolloutRecord) -> Vec<u64> {
    record.waves.iter().map(|wave| wave.started).collect()
}

impl ShownRollout {
    /// The rollout that the parameters `started` and `r` select, by default the latest. Blocks.
    ///
    /// # Errors
    /// If a parameter is not a number.
    pub(super) fn select(visit: &Visit, name: &str) -> Result<Option<Self>, Error> {
        let started = visit.parameters.number("started")?;
        let revision = visit.parameters.number("r")?;
        let is_selected = |it: &Self| match (started, revision) {
            (Some(_), _) => {
                it.status.started == started
                    && revision.is_none_or(|r| r == it.release.own.revision)
            }
            (None, Some(_)) => revision > it.status.completed,
            (None, None) => true,
        };
        if let Some(current) = Self::current(visit, name).filter(is_selected) {
            return Ok(Some(current));
        }
        let history = rollouts::history(&visit.app, name);
        let record = match (started, revision) {
            (Some(started), _) => history.iter().find(|it| {
                it.started == started && revision.is_none_or(|r| r == it.release.own.revision)
            }),
            (None, Some(revision)) => record_of(&history, revision),
            (None, None) => history.first(),
        };
        Ok(record.map(|record| Self::past(visit, name, record, &history)))
    }

    /// The rollout that is in progress, waiting or stopped. Blocks.
    pub(super) fn current(visit: &Visit, name: &str) -> Option<Self> {
        let mut status = Some(Handle::current().block_on(rollouts::status(&visit.app, name)))
            .filter(is_unsettled)?;
        let release = status.release?;
        let state = rollouts::state_of(&visit.app, name);
        status.includes = included::revisions(&visit.app, &status);
        let is_stopped = status.state == RolloutPhase::Stopped;
        let record =
            state.history().first().filter(|it| is_stopped && it.release == release).cloned();
        if let Some(record) = &record {
            status.started = Some(record.started);
        }
        let wave_starts = record.as_ref().map_or_else(|| state.wave_starts(), wave_starts);
        Some(Self { release, status, record, is_current: true, wave_starts })
    }

    fn past(visit: &Visit, name: &str, record: &RolloutRecord, history: &[RolloutRecord]) -> Self {
        let earlier = history.iter().skip_while(|it| *it != record).skip(1);
        let mut status = RolloutStatus {
            subcluster: name.to_owned(),
            release: Some(record.release),
            stable: Some(base_of(visit, name, record, earlier)),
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
    pub(super) fn ranges(&self) -> Vec<(&str, [u64; 2])> {
        let (name, Some(stable)) = (&*self.status.subcluster, self.status.stable) else {
            return Vec::new();
        };
        let own =
            (name != GLOBAL).then_some((name, [stable.own.revision, self.release.own.revision]));
        // A change to the settings alone is not part of a rollout.
        let changes_global = self.revisions().any(|included| included.subcluster == GLOBAL);
        let global = changes_global
            .then_some((GLOBAL, [stable.global.revision, self.release.global.revision]));
        own.into_iter().chain(global).filter(|(_, [from, to])| from < to).collect()
    }
}
