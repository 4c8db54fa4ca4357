//! How a change will reach the nodes. A dry run, a commit, an approval and the scheduler all get their answer here.
//! All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{
    NodeReport, NumberedCommit, Release, ReleaseId, Timestamp, UpdateMethod, WaitReason,
    WindowStatus,
};
use ecconfigd_changes::secrets::changed_plaintexts;
use ecconfigd_changes::{active_settings, settings_at};
use ecconfigd_fleet::rollout::{
    ChangeLog, ChangeOptions, ChangePart, CommittedChange, NodeObservation, NodeTable, Outlook,
    PendingChange, PlannerInput, RolloutState, outlook, window_status,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Quarantine, Subcluster};
use ecconfigd_settings::Settings;
use tokio::runtime::Handle;

use super::change_log::{ComparisonCache, RecordedChanges};
use super::notice::RolloutNotice;
use super::view::{SubclusterRollout, has_safe_defaults, planned, reached_by, time_zones};
use crate::{App, Caller, Error, node_reports, secrets};

/// What becomes of a change in one subcluster.
pub(super) struct SubclusterForecast {
    pub(super) subcluster: String,
    pub(super) outlook: Outlook,
    /// `None` if the change has nothing to roll out, because it only affects the settings or restores stable files.
    pub(super) change: Option<PendingChange>,
    /// The other changes that not all nodes had been assigned, oldest first.
    pub(super) earlier: Vec<PendingChange>,
    pub(super) window: Option<WindowStatus>,
    /// Whether the freeze, if there is one, applies to all subclusters.
    pub(super) is_frozen_everywhere: bool,
}

/// A change that is not on `boot`.
pub(crate) struct AssumedChange<'a> {
    /// One part, or that of a subcluster followed by that of `global`.
    pub(crate) parts: Vec<AssumedPart<'a>>,
    pub(crate) options: ChangeOptions,
    /// The time for which it is scheduled, in Unix seconds.
    pub(crate) at: Option<i64>,
}

/// The commits of an [`AssumedChange`] in one repository.
pub(crate) struct AssumedPart<'a> {
    pub(crate) subcluster: &'a Subcluster,
    /// Has the objects, unless the subcluster does.
    pub(crate) quarantine: Option<&'a Quarantine>,
    /// What they are based on, which need not be the newest revision.
    pub(crate) base: Id,
    pub(crate) commit: Id,
}

impl AssumedChange<'_> {
    /// What would happen if the change were committed now, or at its time if nothing else changes until then.
    pub(crate) fn forecast(&self, app: &App, caller: &Caller) -> Result<RolloutNotice, Error> {
        let (Some(first), Some(widest)) = (self.parts.first(), self.parts.last()) else {
            return Ok(RolloutNotice::default());
        };
        let mut settings = active_settings(&app.store)?.settings.clone();
        if widest.subcluster.name().as_str() == GLOBAL {
            let [before, after] = [widest.base, widest.commit].map(|commit| {
                widest
                    .subcluster
                    .read_with(widest.quarantine, |repository| settings_at(repository, commit))
            });
            let after = after?.settings;
            // A change that leaves the settings alone may be based on older ones.
            if before?.settings.rollout != after.rollout {
                settings = after;
            }
        }
        let state = app.log.state();
        let cache = &ComparisonCache::default();
        let recorded = RecordedChanges { app, changes: &state.changes, cache };
        let now = self.at.map_or_else(node_reports::now, |at| {
            Timestamp::default().plus(Duration::from_secs(at.cast_unsigned()))
        });

        let mut notice = RolloutNotice::new(self.at.is_some());
        for (name, rollout) in rollouts_of(app, caller, widest.subcluster) {
            let log =
                AssumedLog { recorded: &recorded, caller, change: self, newest: rollout.newest };
            let is_blocked = rollout.state.candidate().is_some() && {
                let status =
                    app.planner.leader.block_on(async { Ok(super::status(app, &name).await) })?;
                status.waiting.is_some_and(|wait| wait.reason == WaitReason::MailServer)
            };
            let question = Question {
                name: &name,
                change: first.commit,
                released: rollout.state.released(),
                newest: Release { own: log.head(&name), global: log.head(GLOBAL) },
                is_blocked,
            };
            if let Some(forecast) = question.answer(app, &rollout.state, &log, &settings, now) {
                notice.add(app, caller, forecast);
            }
        }
        Ok(notice)
    }
}

/// The releases that all nodes were assigned before a commit. Afterward, nothing else tells what has gone out with it.
pub(crate) struct ReleasesBefore(Vec<(String, SubclusterRollout)>);

impl ReleasesBefore {
    /// `widest` is `global` if the commit has a part there.
    pub(crate) fn read(app: &App, caller: &Caller, widest: &Subcluster) -> Self {
        Self(rollouts_of(app, caller, widest))
    }

    /// What happens to the change with this ID, which has just been committed. Waits up to two seconds for the planner,
    /// so that this member then serves the resulting assignments.
    pub(crate) fn forecast(
        self,
        app: &App,
        caller: &Caller,
        widest: &Subcluster,
        change: Id,
    ) -> RolloutNotice {
        let mut notice = RolloutNotice::new(false);
        // The commit has succeeded, so a failure only omits the notice.
        let planned = async { Ok(planned(app, widest.name().as_str()).await) };
        let state =
            app.planner.leader.block_on(planned).and_then(|_| app.log.state_after_current_entry());
        let Ok(state) = state else { return notice };
        let cache = &ComparisonCache::default();
        let log = RecordedChanges { app, changes: &state.changes, cache };
        let settings = &app.settings().settings;
        for (name, before) in self.0 {
            let Some(SubclusterRollout { state, newest, .. }) = SubclusterRollout::of(app, &name)
            else {
                continue;
            };
            let released = before.state.released();
            if released == before.newest && state.released() == newest {
                notice.released.push(name);
                continue;
            }
            let question = Question { name: &name, change, released, newest, is_blocked: false };
            let Some(forecast) = question.answer(app, &state, &log, settings, node_reports::now())
            else {
                continue;
            };
            // Only the leader knows which nodes a wave will have, so a preview cannot tell.
            if forecast.outlook == Outlook::Waves
                && forecast.change.is_some()
                && state.candidate().is_some()
            {
                let (_, files) =
                    log.readers(&name, state.stable.id(), newest.id()).unwrap_or_default();
                for file in files {
                    if !file.nodes.iter().any(|node| state.is_in_first_wave(node)) {
                        notice.add_untested(&name, &file.path);
                    }
                }
            }
            notice.add(app, caller, forecast);
        }
        notice
    }
}

/// The subclusters that get the commits to a repository, as far as the caller may see them.
fn rollouts_of(
    app: &App,
    caller: &Caller,
    repository: &Subcluster,
) -> Vec<(String, SubclusterRollout)> {
    let names = reached_by(app, repository.name().as_str()).into_iter();
    let visible = names.filter(|name| caller.sees(name));
    visible
        .filter_map(|name| SubclusterRollout::of(app, &name).map(|rollout| (name, rollout)))
        .collect()
}

/// What the planner is asked about one subcluster.
struct Question<'a> {
    name: &'a str,
    change: Id,
    /// What all nodes were assigned before the change.
    released: Release,
    /// The release that has the change.
    newest: Release,
    /// See [`outlook`].
    is_blocked: bool,
}

impl Question<'_> {
    fn answer(
        &self,
        app: &App,
        state: &RolloutState,
        log: &dyn ChangeLog,
        settings: &Settings,
        now: Timestamp,
    ) -> Option<SubclusterForecast> {
        let Self { name, released, newest, .. } = *self;
        let zones = &time_zones(settings);
        // Only the default plan depends on the nodes, and collecting their reports can take a second.
        let nodes = &match settings.rollout.of(name).waves {
            Some(_) => NodeTable::default(),
            None => one_mail_server(app, name, now),
        };
        let input = PlannerInput {
            now,
            is_clock_confirmed: false,
            leading_since: now,
            epoch: app.log.state().epoch(),
            states: &BTreeMap::from([(name.to_owned(), state.clone())]),
            heads: &BTreeMap::from([
                (name.to_owned(), newest.own),
                (GLOBAL.to_owned(), newest.global),
            ]),
            settings,
            can_store_losses: app.log.state().has_safe_defaults(),
            has_safe_defaults: has_safe_defaults(app),
            zones,
            nodes,
            has_asked_all_members: false,
            has_heard_all_members: true,
            keys: &BTreeMap::new(),
            requires_keys: false,
            key_of: &|_, _| None,
            log,
        };
        let pending = log.pending(name, released.id(), newest.id());
        let earlier = pending.iter().take_while(|other| other.id != self.change);
        Some(SubclusterForecast {
            subcluster: name.to_owned(),
            outlook: outlook(&input, name, self.is_blocked)?,
            change: pending.iter().find(|other| other.id == self.change).copied(),
            earlier: earlier.copied().collect(),
            window: window_status(settings, zones, name, now),
            is_frozen_everywhere: settings.rollout.of(GLOBAL).is_frozen,
        })
    }
}

/// A table with one mail server of a subcluster that can go first, if there is one.
fn one_mail_server(app: &App, name: &str, now: Timestamp) -> NodeTable {
    let requires_keys = app.log.state().node_keys.valid().next().is_some();
    let all = Handle::current().block_on(app.nodes.recent());
    let found = all.reports.iter().find(|received| {
        let NodeReport { subcluster, agent, .. } = &received.report;
        subcluster == name
            && agent.has_mail_server
            && agent.updates != UpdateMethod::Manual
            && (received.has_key() || !requires_keys)
    });
    let mut table = NodeTable::default();
    if let Some(received) = found {
        table.record(NodeObservation::new(&received.report, now, received.has_key()));
    }
    table
}

/// The recorded changes of a subcluster and of `global`, followed by an assumed one.
struct AssumedLog<'a> {
    recorded: &'a RecordedChanges<'a>,
    caller: &'a Caller,
    change: &'a AssumedChange<'a>,
    /// The heads without the change.
    newest: Release,
}

impl AssumedLog<'_> {
    fn part(&self, name: &str) -> Option<&AssumedPart<'_>> {
        self.change.parts.iter().find(|part| part.subcluster.name().as_str() == name)
    }

    /// The head of a repository after the change.
    fn head(&self, name: &str) -> NumberedCommit {
        let before = self.newest.half(name);
        let after = |part: &AssumedPart<'_>| NumberedCommit {
            commit: part.commit,
            revision: before.revision + 1,
        };
        self.part(name).map_or(before, after)
    }

    fn assumed(&self, name: &str, commit: Id) -> Option<&AssumedPart<'_>> {
        self.part(name).filter(|part| part.commit == commit)
    }
}

impl ChangeLog for AssumedLog<'_> {
    fn changes(&self, name: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        if base == head || self.assumed(name, head).is_none() {
            return self.recorded.changes(name, base, head);
        }
        let parts = self.change.parts.iter().map(|part| {
            let subcluster = part.subcluster.name().to_string();
            ChangePart {
                parent: self.newest.half(&subcluster).commit,
                subcluster,
                commit: part.commit,
            }
        });
        let options = self.change.options.clone();
        let mut changes = self.recorded.changes(name, base, self.newest.half(name).commit);
        changes.push(CommittedChange { number: u64::MAX, parts: parts.collect(), options });
        changes
    }

    fn revision(&self, name: &str, commit: Id) -> Option<u64> {
        match self.assumed(name, commit) {
            Some(_) => Some(self.head(name).revision),
            None => self.recorded.revision(name, commit),
        }
    }

    fn changed_files(&self, name: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        if from == to {
            return Some(BTreeSet::new());
        }
        let Some(part) = self.assumed(name, to) else {
            return self.recorded.changed_files(name, from, to);
        };
        let since = |base| {
            let keys = || secrets::comparison_keys(self.recorded.app, self.caller, name);
            changed_plaintexts(part.subcluster, part.quarantine, base, to, keys).ok()
        };
        let head = self.newest.half(name).commit;
        if part.base == head {
            return since(from);
        }
        // The commit will be merged with the later revisions, which it therefore does not undo.
        let mut files = self.recorded.changed_files(name, from, head)?;
        files.extend(since(part.base)?);
        Some(files)
    }

    /// There are no reports, so no node is asked about.
    fn unaffected_nodes(&self, _: &str, _: ReleaseId, _: ReleaseId) -> Arc<BTreeSet<String>> {
        Arc::default()
    }
}
