//! Selects whole changes, and establishes which of them a push undoes and whether that is urgent.

use std::collections::BTreeSet;

use ecconfigd_api::{ChangeSelector, ErrorCode, Problem, RolloutStop, SelectedPart};
use ecconfigd_base::message::Message;
use ecconfigd_base::secret_path;
use ecconfigd_changes::prepare::{ChangeHistory, ChangeSelection, is_exact_undo, is_undone};
use ecconfigd_changes::secrets::changed_plaintexts;
use ecconfigd_changes::{PushValidation, is_settings_only};
use ecconfigd_fleet::rollout::{ChangeOptions, CommittedChange, reverted};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_replication::Keyring;
use ecconfigd_repository::{BOOT, Quarantine, Subcluster, SubclusterName, browse};
use ecconfigd_state::Changes;

use super::{NewChange, PushOptions};
use crate::rollouts::{local_status, reached_by};
use crate::{App, Caller, Error};

/// The fewest digits that name a change: as many as messages print.
const MIN_ID_LENGTH: usize = 7;

/// What a client says that its push undoes: the push option `undo=SUBCLUSTER:SELECTOR`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UndoClaim {
    pub(crate) subcluster: String,
    pub(crate) selector: ChangeSelector,
}

/// The changes of a subcluster that `selector` names, with their halves in other repositories. Blocks.
///
/// # Errors
/// If the revision or the stop does not exist, the changes cannot be undone as one, or the caller may not read all of
/// them.
pub fn select(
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

    let is_joint = selection.changes.parts.len() > 1;
    for part in &mut selection.changes.parts {
        app.authorize(caller.actor(), Action::ReadFiles(&part.subcluster))?;
        part.reencrypted = reencrypted_secrets(app, part)?;
        part.is_undone_half = is_joint
            && is_undone(&*app.store.get(&part.subcluster)?, part)?
                .unwrap_or_else(|| is_reverted(app, part));
    }
    Ok(selection)
}

/// Whether a revert of the oldest selected change is on record.
fn is_reverted(app: &App, part: &SelectedPart) -> bool {
    let Some(oldest) = part.spans.last() else { return false };
    let changes =
        app.log.state().changes.between(&part.subcluster, oldest.parent, part.newest.commit);
    changes.first().is_some_and(|change| change.is_among(&reverted(&changes)))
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
        let changed = changed_plaintexts(&subcluster, span.commit, part.newest.commit, keys)?;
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

/// Repeats the undo that a push claims to be. If the push has the same result, returns its options with the undone
/// changes. Blocks.
pub(super) fn verify_undo(
    change: &NewChange<'_>,
    validations: &[PushValidation],
) -> Result<PushOptions, Error> {
    let NewChange { app, caller, options, .. } = *change;
    let Some(claim) = &options.undo else { return Ok(options.clone()) };
    // The objects of a rejected push may be unsafe to read.
    if validations.iter().any(PushValidation::has_rejection) {
        return Ok(options.clone());
    }

    let selection = select(app, caller, &claim.subcluster, &claim.selector)?;
    // Other content could bring back what was undone, and would end its stop without a retry.
    if let Some(half) =
        change.parts.iter().find(|half| selection.changes.part(half.name()).is_none())
    {
        return Err(false_claim(half.name()));
    }
    for part in &selection.changes.parts {
        if !is_exact_undo(&*app.store.get(&part.subcluster)?, part, pushed_half(change, part)?)? {
            return Err(false_claim(&part.subcluster));
        }
    }
    let mut options = options.clone();
    record_undo(app, &claim.selector, selection, &mut options.recorded)?;
    Ok(options)
}

/// Records that a change undoes `selection`, and makes it urgent if that is the default. Blocks.
pub(super) fn record_undo(
    app: &App,
    selector: &ChangeSelector,
    selection: ChangeSelection,
    options: &mut ChangeOptions,
) -> Result<(), Error> {
    options.now |= is_urgent_by_default(app, selector, &selection)?;
    options.reverts = selection.ids;
    Ok(())
}

/// An undo skips the waves if it stops a change from spreading, or returns to files that the nodes have run. Any other
/// undo produces untested files, and the undo of an undo brings back files that somebody has found wrong.
fn is_urgent_by_default(
    app: &App,
    selector: &ChangeSelector,
    selection: &ChangeSelection,
) -> Result<bool, Error> {
    if selection.changes.is_settings_only {
        return Ok(false);
    }
    if matches!(selector, ChangeSelector::After(_)) {
        return Ok(true);
    }

    let state = app.log.state();
    let parts = &selection.changes.parts;
    let record =
        |id: &Id| parts.iter().find_map(|part| state.changes.committed_at(&part.subcluster, *id));
    let undone: Vec<CommittedChange> = selection.ids.iter().filter_map(record).collect();
    if undone.iter().any(|change| !change.options.reverts.is_empty()) {
        return Ok(false);
    }
    if !parts.iter().all(|part| is_stable_everywhere(app, part)) {
        return Ok(true);
    }

    // A change without a record has no number, so only its own repository shows whether it is the newest.
    let Some(number) = undone.iter().map(|change| change.number).max() else {
        return Ok(parts.iter().all(|part| part.contains(part.newest.revision)));
    };
    let mut repositories = BTreeSet::from([GLOBAL.to_owned()]);
    repositories.extend(parts.iter().flat_map(|part| reached_by(app, &part.subcluster)));
    for name in repositories {
        if has_change_after(&state.changes, &*app.store.get(&name)?, number)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_stable_everywhere(app: &App, part: &SelectedPart) -> bool {
    let newest = part.revisions().next().unwrap_or_default();
    reached_by(app, &part.subcluster).iter().all(|name| {
        let stable = local_status(app, name).stable;
        stable.is_none_or(|stable| stable.half(&part.subcluster).revision >= newest)
    })
}

/// Whether a repository has a change with a higher number. Changes to the settings alone reach no mail server.
fn has_change_after(
    changes: &Changes,
    subcluster: &Subcluster,
    number: u64,
) -> Result<bool, Error> {
    let name = subcluster.name().as_str();
    let mut last = subcluster.snapshot().head.map_or(0, |head| head.revision);
    while last > 0 {
        let change = changes.committed_at(name, browse::commit_of(subcluster, last)?.into());
        let Some(change) = change.filter(|change| change.number > number) else { break };
        let part = change.parts.iter().find(|part| part.subcluster == name);
        let base = part.and_then(|part| subcluster.revision_of(part.parent));
        match base.filter(|base| *base < last) {
            Some(base) if is_settings_only(subcluster, base, last)? => last = base,
            _ => return Ok(true),
        }
    }
    Ok(false)
}

/// The commit that the change has for the repository of `part`, if any.
fn pushed_half<'a>(
    change: &NewChange<'a>,
    part: &SelectedPart,
) -> Result<Option<(Id, &'a Quarantine)>, Error> {
    let Some(half) = change.parts.iter().find(|half| half.name() == part.subcluster) else {
        return Ok(None);
    };
    match (half.commands, half.quarantine) {
        // The undo may be right for an older revision, so the client must retry.
        ([command], _) if command.name == BOOT && command.old != part.newest.commit => {
            Err(Problem::fetch_first().into())
        }
        ([command], Some(quarantine))
            if command.name == BOOT || command.name.starts_with(PROPOSALS) =>
        {
            Ok(Some((command.new, quarantine)))
        }
        _ => Err(false_claim(&part.subcluster)),
    }
}

fn false_claim(subcluster: &str) -> Error {
    Error::BadRequest(
        format!(
            "the push does not undo the changes that it names in the newest revision of \
             {subcluster}"
        )
        .into(),
    )
}
