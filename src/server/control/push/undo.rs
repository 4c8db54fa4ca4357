//! Selects the changes to undo, and decides whether their undo is urgent.

use std::collections::BTreeSet;

use ecconfigd_api::RolloutOutcome::{Aborted, Complete, Stopped, Undone};
use ecconfigd_api::{
    ChangeSelector, ErrorCode, Problem, Release, RolloutRecord, RolloutStop, UndoTarget,
};
use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_changes::prepare::{ChangeHistory, ChangeSelection, SelectedPart};
use ecconfigd_changes::secrets::changed_plaintexts;
use ecconfigd_changes::{ClusterFacts, is_settings_only};
use ecconfigd_fleet::rollout::{ChangePart, CommittedChange};
use ecconfigd_git::first_revision::returns_to_samples;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_replication::Keyring;
use ecconfigd_repository::{BOOT, SubclusterName, browse};
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_state::Change;

use super::PushOptions;
use crate::rollouts::{history, local_status, reached_by};
use crate::{App, Caller, Error};

/// The fewest digits that name a change: as many as messages print.
const MIN_ID_LENGTH: usize = 7;

/// The changes of a subcluster that `selector` names, with their halves in other repositories. Blocks.
///
/// # Errors
/// If the revision or the stop does not exist, the changes cannot be undone as one, or the caller may not read all of
/// them.
pub(crate) fn select(
    app: &App,
    caller: &Caller,
    name: &str,
    selector: &ChangeSelector,
) -> Result<ChangeSelection, Error> {
    app.authorize(caller.actor(), Action::ReadFiles(name))?;
    let record =
        |subcluster: &str, commit: Id| app.log.state().changes.committed_at(subcluster, commit);
    let history = ChangeHistory { store: &app.store, record: &record };
    let mut selection = match selector {
        ChangeSelector::Revision(revision) => history.revision(name, *revision)?,
        ChangeSelector::After(revision) => history.after(name, *revision)?,
        ChangeSelector::Stop(id) => history.stopped(&find_stop(app, caller, name, id)?)?,
    };

    for part in &mut selection.parts {
        app.authorize(caller.actor(), Action::ReadFiles(&part.subcluster))?;
        part.reencrypted = reencrypted_secrets(app, part)?;
    }
    Ok(selection)
}

/// The value of [`SelectedPart::reencrypted`], without which a key rotation would keep a secret from being reverted.
fn reencrypted_secrets(app: &App, part: &SelectedPart) -> Result<Vec<String>, Error> {
    let subcluster = app.store.get(&part.subcluster)?;
    let mut seen = BTreeSet::new();
    let mut reencrypted = Vec::new();
    for span in &part.spans {
        let mut paths = browse::changed_files(&subcluster, span.first - 1, span.last)?;
        paths.retain(|path| path.ends_with(secret_path::SUFFIX) && seen.insert(path.clone()));
        if paths.is_empty() || span.commit == part.newest.commit {
            continue;
        }
        let keys = || Keyring::of(&app.log).private_keys(&part.subcluster);
        let changed = changed_plaintexts(&subcluster, None, span.commit, part.newest.commit, keys)?;
        reencrypted.extend(paths.into_iter().filter(|path| !changed.contains(path)));
    }
    Ok(reencrypted)
}

/// A stopped joint change is undone where its own half is, which need not be where it has failed.
fn find_stop(app: &App, caller: &Caller, name: &str, id: &str) -> Result<RolloutStop, Error> {
    let is_named =
        |stop: &RolloutStop| id.len() >= MIN_ID_LENGTH && stop.change.to_string().starts_with(id);
    let names = app.store.names();
    let others = names.iter().map(SubclusterName::as_str).filter(|other| caller.sees(other));
    let stop_in = |name| local_status(app, name).stop.filter(is_named);
    [name].into_iter().chain(others).find_map(stop_in).ok_or_else(|| {
        let message = Message::new(format!("no stop with this ID is in effect in {name}"))
            .hint(format!("to see the rollout, run `eccfg rollout --subcluster {name}`"));
        Problem::new(ErrorCode::NotFound, message).into()
    })
}

/// Fails if an undo would replace the main file that the nodes run with the sample. Undoing a first commit that has not
/// become stable is how its stop ends, and the nodes then keep their files. Blocks.
pub(super) fn require_own_files(app: &App, part: &SelectedPart) -> Result<(), Error> {
    let name = part.subcluster.as_str();
    let stable = local_status(app, name).stable.map(|stable| stable.own);
    let Some(stable) = stable.filter(|_| name != GLOBAL && app.has_safe_defaults()) else {
        return Ok(());
    };
    let subcluster = app.store.get(name)?;
    // An undo restores a file as it was before the span that has changed it.
    for span in part.spans.iter().filter(|span| !span.parent.is_zero()) {
        let is_return = subcluster.read(|repository| {
            let parent = span.parent.into();
            Ok(returns_to_samples(repository, span.commit.into(), parent)?
                && returns_to_samples(repository, stable.commit.into(), parent)?)
        })?;
        if is_return && !app.registered_nodes(name).is_empty() {
            let message = Message::new(format!(
                "cannot undo the first commit of the configuration of {name}"
            ))
            .detail("the nodes would get the packaged samples, which have none of your settings")
            .hint(format!(
                "to find a later revision, run `eccfg log --oneline --subcluster {name}`"
            ))
            .hint("to take back a part of it, edit the files and run `eccfg commit`");
            return Err(Error::Rejected(message));
        }
    }
    Ok(())
}

/// Records that a change undoes `selection`, and makes it urgent if that is the default. Blocks.
pub(super) fn record_undo(
    app: &App,
    selector: &ChangeSelector,
    selection: &ChangeSelection,
    options: &mut PushOptions,
) -> Result<(), Error> {
    let recorded = &mut options.recorded;
    // Nobody knows yet what a scheduled undo will be committed on top of.
    if !recorded.now && options.at.is_none() {
        recorded.now = is_urgent_by_default(app, selector, selection)?;
        recorded.is_now_by_default = recorded.now;
    }
    recorded.reverts.clone_from(&selection.ids);
    Ok(())
}

/// An undo skips the waves if it stops a change from spreading, or returns to files that the nodes have run. Any other
/// undo produces untested files. The undo of an undo or of a fix brings back files that somebody has found wrong.
fn is_urgent_by_default(
    app: &App,
    selector: &ChangeSelector,
    selection: &ChangeSelection,
) -> Result<bool, Error> {
    let state = app.log.state();
    let parts = &selection.parts;
    let record =
        |id: &Id| parts.iter().find_map(|part| state.changes.committed_at(&part.subcluster, *id));
    let is_rollback = matches!(selector, ChangeSelector::After(_));
    let mut undone = selection.ids.iter().filter_map(record);
    if selection.is_settings_only
        || !is_rollback && undone.any(|change| !change.options.reverts.is_empty())
    {
        return Ok(false);
    }
    leaves_tested_files(app, selection)
}

/// Whether an undo that was urgent by default when it was proposed still is. Meanwhile, a rollout may have completed, or
/// a later change may need what the undo removes. Blocks.
pub(crate) fn is_still_urgent(app: &App, undo: &Change) -> Result<bool, Error> {
    let record =
        |subcluster: &str, commit: Id| app.log.state().changes.committed_at(subcluster, commit);
    let history = ChangeHistory { store: &app.store, record: &record };
    let selection = history.undone_by(&undo.parts, &undo.options.reverts)?;
    Ok(!selection.parts.is_empty() && leaves_tested_files(app, &selection)?)
}

fn leaves_tested_files(app: &App, selection: &ChangeSelection) -> Result<bool, Error> {
    Ok(returns_to_stopped(app, selection)?.is_none() && returns_to_stable(app, selection)?)
}

/// Whether each subcluster in which the changes are stable has a record of a stable release with the files that the undo
/// leaves. It has none if a change stays that came with them or after them, such as one that they have fixed. Blocks.
fn returns_to_stable(app: &App, selection: &ChangeSelection) -> Result<bool, Error> {
    for part in &selection.parts {
        let name = part.subcluster.as_str();
        let Some(before) = revision_before(selection, name) else { continue };
        let last = part.revisions().next().unwrap_or_default();
        for reached in reached_by(app, name) {
            let status = local_status(app, &reached);
            let Some(stable) = status.stable else { continue };
            if stable.half(name).revision <= before {
                continue;
            }
            // The undo waits for a rollout that is ahead of it, and then applies to that release.
            let candidate = status.release.filter(|_| status.started.is_some());
            for release in [stable].into_iter().chain(candidate) {
                let revision = release.half(name).revision;
                let has_later =
                    revision > last && !changed_files(app, name, last, revision)?.is_empty();
                let result = [reached.as_str(), GLOBAL].map(|half| {
                    (half, revision_before(selection, half).unwrap_or(release.half(half).revision))
                });
                if has_later || !was_stable(app, &reached, stable, result)? {
                    return Ok(false);
                }
            }
        }
    }
    Ok(true)
}

/// Whether `stable`, or an earlier stable release of the subcluster, has the files of these two revisions. Blocks.
fn was_stable(
    app: &App,
    subcluster: &str,
    stable: Release,
    halves: [(&str, u64); 2],
) -> Result<bool, Error> {
    let is_same = |release: Release, (name, revision): (&str, u64)| {
        changed_files(app, name, release.half(name).revision, revision)
            .map(|paths| paths.is_empty())
    };
    for release in history(app, subcluster).iter().map(|record| record.base).chain([stable]) {
        if is_same(release, halves[0])? && is_same(release, halves[1])? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The revision of the repository `name` that precedes the selected ones, if it has any.
fn revision_before(selection: &ChangeSelection, name: &str) -> Option<u64> {
    let part = selection.parts.iter().find(|part| part.subcluster == name)?;
    Some(part.revisions().last()? - 1)
}

/// The files that differ between two revisions, without the settings, which no mail server reads. Blocks.
fn changed_files(app: &App, name: &str, from: u64, to: u64) -> Result<Vec<String>, Error> {
    let mut paths = browse::changed_files(&*app.store.get(name)?, from, to)?;
    paths.retain(|path| name != GLOBAL || path != SETTINGS_NAME);
    Ok(paths)
}

/// Whether a revision has the same files for the mail servers as the newest one. Blocks.
pub(crate) fn has_newest_files(app: &App, name: &str, revision: u64) -> Result<bool, Error> {
    Ok(changed_files(app, name, revision, app.store.get(name)?.head()?.revision)?.is_empty())
}

/// A warning if the undo leaves files of a rollout that was stopped or undone, and that have never been stable without
/// the selected changes. Those may be their fix, also from the other repository. Blocks.
pub(super) fn returns_to_stopped(
    app: &App,
    selection: &ChangeSelection,
) -> Result<Option<Message>, Error> {
    for part in &selection.parts {
        let Some(first) = part.revisions().last() else { continue };
        let is_earlier = |release: Release| release.half(&part.subcluster).revision < first;
        for reached in reached_by(app, &part.subcluster) {
            let status = local_status(app, &reached);
            let still_stopped = status.stop.map(|stop| stop.release);
            // The undo of a stop makes a release stable without a rollout, and so without a record.
            let is_settled = |release: Release| {
                status.stable.filter(|stable| is_earlier(*stable)).is_some_and(|stable| {
                    stable.own.revision >= release.own.revision
                        && stable.global.revision >= release.global.revision
                })
            };
            for record in history(app, &reached) {
                match record.outcome {
                    // What the undo leaves of it stays stopped.
                    _ if still_stopped == Some(record.release) => continue,
                    _ if is_settled(record.release) => break,
                    Complete if is_earlier(record.release) => break,
                    Stopped | Aborted | Undone if is_earlier(record.base) => {}
                    _ => continue,
                }
                for name in [reached.as_str(), GLOBAL] {
                    if let Some(last) = remaining_revision(app, selection, &record, name)? {
                        let text = format!(
                            "this returns to revision {last} of {name}, whose rollout was stopped"
                        );
                        let hint = format!(
                            "to see why, run `eccfg rollout history --subcluster {reached}`"
                        );
                        return Ok(Some(Message::new(text).hint(hint)));
                    }
                }
            }
        }
    }
    Ok(None)
}

/// The last revision of a rollout in the repository `name`, unless the undo leaves its files as they were before it. The
/// files decide, because people also revert a change by hand. Blocks.
fn remaining_revision(
    app: &App,
    selection: &ChangeSelection,
    record: &RolloutRecord,
    name: &str,
) -> Result<Option<u64>, Error> {
    let result = revision_before(selection, name).unwrap_or(app.store.get(name)?.head()?.revision);
    let base = record.base.half(name).revision;
    let last = record.release.half(name).revision.min(result);
    if last <= base {
        return Ok(None);
    }
    let remaining = changed_files(app, name, base, result)?;
    let stopped = changed_files(app, name, base, last)?;
    Ok(stopped.iter().any(|path| remaining.contains(path)).then_some(last))
}

/// The last revision and the record of the newest change that reaches a mail server, which one to the settings alone does
/// not. `None` if it has no record. Blocks.
fn newest_change(app: &App, name: &str) -> Result<Option<(u64, CommittedChange)>, Error> {
    let subcluster = app.store.get(name)?;
    let state = app.log.state();
    let mut last = subcluster.snapshot().head.map_or(0, |head| head.revision);
    while last > 0 {
        let change = state.changes.committed_at(name, browse::commit_of(&subcluster, last)?.into());
        let Some(change) = change else { break };
        let part = change.parts.iter().find(|part| part.subcluster == name);
        let base = part.and_then(|part| subcluster.revision_of(part.parent));
        match base.filter(|base| *base < last) {
            Some(base) if is_settings_only(&subcluster, base, last)? => last = base,
            _ => return Ok(Some((last, change))),
        }
    }
    Ok(None)
}

/// A warning if undoing the newest changes of a subcluster leaves a later change to `global`, which its nodes also run.
/// Blocks.
pub(super) fn later_global_change(
    app: &App,
    name: &str,
    selection: &ChangeSelection,
    selector: &ChangeSelector,
) -> Result<Option<Message>, Error> {
    let subcluster = app.store.get(name)?;
    let since = match *selector {
        ChangeSelector::After(revision) => revision,
        ChangeSelector::Revision(revision) if revision == subcluster.head()?.revision => revision,
        _ => return Ok(None),
    };
    let commit = browse::commit_of(&subcluster, since)?.into();
    let number =
        app.log.state().changes.committed_at(name, commit).map_or(0, |change| change.number);
    let later = newest_change(app, GLOBAL)?.filter(|(revision, change)| {
        name != GLOBAL
            && *revision > 1
            && change.number > number
            && !change.is_among(&selection.ids)
    });
    Ok(later.map(|(revision, _)| {
        Message::new(format!(
            "revision {revision} of global is newer than revision {since} of {name}, and stays"
        ))
        .hint(format!("to undo it for all subclusters, run `eccfg undo --global {revision}`"))
    }))
}

/// The newest committed change that has waited under this ID, as a proposal or a scheduled change.
pub fn undo_by_id(app: &App, name: &str, id: &str) -> Option<UndoTarget> {
    [name, GLOBAL].into_iter().find_map(|name| {
        let subcluster = app.store.get(name).ok()?;
        let changes = app.log.state().changes.committed_to(name);
        let named = changes.iter().filter(|change| change.name.as_deref() == Some(id));
        let revision =
            named.filter_map(|change| subcluster.revision_of(change.part(name)?.commit)).max()?;
        Some(UndoTarget { subcluster: name.to_owned(), undo: ChangeSelector::Revision(revision) })
    })
}

/// What `eccfg undo` acts on in a subcluster if no change is named: the stopped changes, or else the newest one. Blocks.
///
/// # Errors
/// If there is no change, or the user may well mean another one than the newest.
pub fn default_undo(app: &App, caller: &Caller, name: &str) -> Result<UndoTarget, Error> {
    if let Some(stop) = local_status(app, name).stop {
        if stop.has_nodes_ahead {
            let message =
                Message::new("nothing to undo: nodes keep a release that the servers have lost");
            return Err(Error::Rejected(message.hints(RolloutStop::hints_for_nodes_ahead(name))));
        }
        let (subcluster, undo) = stop.selector();
        return Ok(UndoTarget { subcluster: subcluster.to_owned(), undo });
    }
    let refuse = |message| Err(Error::Rejected(message));
    let command =
        |name: &str, revision: u64| format!("run `eccfg undo --subcluster {name} {revision}`");
    let mut changes = Vec::new();
    // Of equal elements the last is the maximum, so a joint change is named by its subcluster.
    for name in [GLOBAL, name] {
        let found = newest_change(app, name)?.filter(|(revision, _)| *revision > 1);
        changes.extend(found.map(|(revision, change)| (name, revision, change)));
    }
    let newest = changes.into_iter().max_by_key(|(.., change)| change.number);
    let number = newest.as_ref().map_or(0, |(.., change)| change.number);
    let other = match &newest {
        Some((name, revision, _)) => {
            format!("to undo revision {revision} of {name}, {}", command(name, *revision))
        }
        None => format!("to list the revisions, run `eccfg log --oneline --subcluster {name}`"),
    };

    let state = app.log.state();
    let waiting =
        state.changes.with_part_in(name).into_iter().chain(state.changes.with_part_in(GLOBAL));
    // A waiting change is based on the revisions that were the newest when it was pushed.
    let is_newest = |part: &ChangePart| state.value_of(&part.subcluster, BOOT) == part.parent;
    let own = waiting.filter(|record| record.account.as_ref() == Some(&caller.account().name));
    let own = own.filter(|record| record.is_open() && record.change.parts.iter().all(is_newest));
    if let Some(record) = own.max_by_key(|record| record.version) {
        let id = &record.name;
        let message = Message::new(format!(
            "name the change to undo: your change {id} is the newest, but is not committed yet"
        ));
        return refuse(
            message
                .hint(format!("to cancel it, run `eccfg undo {}/{id}`", record.subcluster()))
                .hint(other),
        );
    }
    let global = app.store.get(GLOBAL)?.head()?;
    let settings =
        state.changes.committed_at(GLOBAL, global.commit).filter(|change| change.number > number);
    if settings.is_some() && global.revision > 1 {
        let message =
            Message::new("name the change to undo: the newest one only changes the settings");
        return refuse(
            message.hint(format!("to undo that, {}", command(GLOBAL, global.revision))).hint(other),
        );
    }
    match newest {
        None => refuse(Message::new(format!("{name} has no change to undo")).hint(other)),
        // Whoever repeats the command, or follows a colleague by a second, does not want the bad change back.
        Some((name, revision, change)) if !change.options.reverts.is_empty() => refuse(
            Message::new(format!(
                "name the change to undo: the newest one, revision {revision} of {name}, is an undo"
            ))
            .hint(format!(
                "to find an earlier change, run `eccfg log --oneline --subcluster {name}`"
            ))
            .hint(format!("to bring back what it has undone, {}", command(name, revision))),
        ),
        Some((name, revision, _)) => {
            Ok(UndoTarget { subcluster: name.to_owned(), undo: ChangeSelector::Revision(revision) })
        }
    }
}
