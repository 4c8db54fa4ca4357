//! Explains why an undo or a cherry-pick cannot be merged. All functions block.

use ecconfigd_api::ChangeSelector;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_changes::prepare::{SelectedPart, undo_conflicts};
use ecconfigd_repository::browse;

use crate::{App, Error, included};

/// Maximum number of files that are named, and of revisions.
const MAX_NAMED: usize = 10;
/// How many of the newest revisions are searched for changes to those files.
const MAX_SEARCHED: usize = 200;

/// Fails if later changes keep the selected revisions from being undone.
pub(super) fn check_undo(
    app: &App,
    part: &SelectedPart,
    selector: &ChangeSelector,
) -> Result<(), Error> {
    let name = &part.subcluster;
    let paths = undo_conflicts(&*app.store.get(name)?, part)?;
    let Some(oldest) = part.revisions().last().filter(|_| !paths.is_empty()) else { return Ok(()) };
    let later = (oldest..=part.newest.revision).rev().filter(|revision| !part.contains(*revision));
    let summary = "cannot undo: later changes edited the same lines";
    let (mut message, newest) = describe(app, name, summary, &paths, later)?;
    if let Some(newest) = newest {
        message = message.hint(format!(
            "to undo the newest of them first, run `eccfg undo --subcluster {name} {newest}`"
        ));
    }
    if !matches!(selector, ChangeSelector::After(_)) {
        let base = oldest - 1;
        message = message.hint(format!(
            "to undo all later changes too, run `eccfg rollback --subcluster {name} {base}`"
        ));
    }
    Err(Error::Rejected(message))
}

/// The error for a cherry-pick of `origin`, such as `staging:12`, whose `paths` conflict in the target.
pub(super) fn pick_error(
    app: &App,
    origin: &str,
    target: &str,
    paths: &[String],
) -> Result<Error, Error> {
    let revisions = (1..=app.store.get(target)?.head()?.revision).rev();
    let summary =
        format!("cannot cherry-pick {origin}: the lines that it changes are different in {target}");
    let (message, _) = describe(app, target, &summary, paths, revisions)?;
    Ok(Error::Rejected(
        message
            .hint(format!("to compare the files, run `eccfg diff {target}:HEAD {origin}`"))
            .hint(format!("to apply only some of them, run `eccfg cherry-pick {origin} FILE...`")),
    ))
}

/// Lists the files, and those of `revisions` that have changed them. Also returns the first of those.
fn describe(
    app: &App,
    name: &str,
    summary: &str,
    paths: &[String],
    revisions: impl Iterator<Item = u64>,
) -> Result<(Message, Option<u64>), Error> {
    let subcluster = app.store.get(name)?;
    let mut changes = Vec::new();
    for revision in revisions.take(MAX_SEARCHED) {
        let files = browse::changed_files(&subcluster, revision - 1, revision)?;
        if changes.len() < MAX_NAMED && files.iter().any(|file| paths.contains(file)) {
            changes.extend(included::revision(app, name, revision));
        }
    }

    let files = paths.iter().take(MAX_NAMED).map(|path| format!("conflict in {path}"));
    let others = paths.len().checked_sub(MAX_NAMED).filter(|count| *count > 0);
    let lines = files
        .chain(others.map(|count| format!("and in {count} more")))
        .chain(changes.iter().map(|change| format!("changed by {change}")));
    let mut message = Message::new(summary);
    for line in lines {
        message = message.detail(printable(line.as_bytes()).to_string());
    }
    Ok((message.note("nothing was changed"), changes.first().map(|change| change.revision)))
}
