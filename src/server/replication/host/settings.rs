//! Root's way out of rules that lock the administrators out.

use ecconfigd_api::AuditAction;
use ecconfigd_changes::{NewFiles, PreparedChange, prepare};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Author, browse};
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_state::{AuditEvent, Authority, Operation, SubclusterChange};

use crate::{Error, Log, Submission};

/// The masked diff from the newest settings file to that of this revision of `global`. Blocks.
pub(super) fn diff(log: &Log, revision: u64) -> Result<String, Error> {
    let global = log.member.machine.store.get(GLOBAL)?;
    let newest = global.snapshot().head.map_or(0, |head| head.revision);
    let mut entries = browse::changed_entries(&global, newest, revision)?;
    entries.retain(|entry| entry.path == SETTINGS_NAME.as_bytes());
    Ok(browse::diff(&global, &entries)?.text())
}

/// Commits the settings file of this revision of `global`, whatever the rules say. Returns the new revision, or `None`
/// if the file is the same. Blocks.
pub(super) fn restore(
    log: &Log,
    submission: Submission,
    revision: u64,
) -> Result<Option<u64>, Error> {
    let local = &log.member;
    let global = local.machine.store.get(GLOBAL)?;
    let newest = global.snapshot().head.map_or(0, |head| head.revision);
    let files = NewFiles::SettingsOf(browse::commit_of(&global, revision)?.into());
    let Authority { who, from, .. } = submission.authority.clone();
    let author = Author { who, from, when: local.now() };
    let message = format!("Restore the settings of revision {revision}\n");
    let spool = local.layout.spool();
    let (boot, objects) = match prepare::commit(&global, newest, files, &author, &message, &spool) {
        Ok(Some(commit)) => commit,
        Ok(None) => return Ok(None),
        Err(prepare::Error::Repository(error)) => return Err(error.into()),
        Err(prepare::Error::Inapplicable(reason) | prepare::Error::InvalidOperation(reason)) => {
            return Err(Error::Unreplicated(reason));
        }
    };

    // Either override would reject the commit, and the rules may leave nobody who can end it.
    let overrides = log.state().overrides_of(GLOBAL);
    let end_conflict = overrides.conflict.map(|_| Operation::EndConflict);
    let unpin = overrides.master.map(|node| Operation::Resume { node });
    for change in end_conflict.into_iter().chain(unpin) {
        let change = SubclusterChange { subcluster: GLOBAL.into(), change, author: author.clone() };
        log.propose(submission.authority.clone().into(), &change, None)?;
    }

    let PreparedChange { change, quarantine } = PreparedChange::new(vec![boot], objects);
    let change =
        SubclusterChange { subcluster: GLOBAL.into(), change: Operation::Move(change), author };
    let what = format!("bypassed the rules to restore the settings of revision {revision}");
    let event = AuditEvent::in_subcluster(AuditAction::Host, GLOBAL, what);
    log.propose(submission.with(event), &change, Some(&quarantine))?;
    Ok(Some(newest + 1))
}
