//! Locks the working copy. Whoever takes the lock first recovers from any interrupted command.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_worktree::{WorkingCopy, WorkingCopyLock, WorkingCopyPaths};

use super::{AgentEvent, Context, Error};

/// The node records each health check under the lock, which is not worth a message or a skipped update.
const BRIEF_WAIT: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// What to do if another eccfg holds the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfLocked {
    Wait,
    Skip,
}

/// Waits for the lock, and opens the working copy.
///
/// # Errors
/// If there is no working copy, or the recovery fails.
pub fn acquire(context: Context<'_>) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
    Ok(acquire_unless_busy(context, IfLocked::Wait)?.expect("a blocking lock is always acquired"))
}

/// Like [`acquire`], but with [`IfLocked::Skip`] returns `None` instead of waiting for the lock.
pub(crate) fn acquire_unless_busy(
    context: Context<'_>,
    if_locked: IfLocked,
) -> Result<Option<(WorkingCopyLock, WorkingCopy)>, Error> {
    let paths = context.host.working_copy_paths()?;
    // Taking the lock creates directories, which must not happen if there is no working copy.
    if !WorkingCopy::exists_at(&paths)? {
        // Opening it fails with the host's error for a missing working copy.
        drop(context.host.open_working_copy()?);
    }
    let Some(lock) = take(context, &paths, if_locked)? else { return Ok(None) };
    // Open the working copy only after locking, because the previous lock holder may have swapped the tree.
    let mut working_copy = context.host.open_working_copy()?;
    recover(context, &lock, &mut working_copy)?;
    Ok(Some((lock, working_copy)))
}

/// Like [`acquire_unless_busy`] for a working copy that is already open.
pub(crate) fn acquire_opened(
    context: Context<'_>,
    working_copy: &mut WorkingCopy,
    if_locked: IfLocked,
) -> Result<Option<WorkingCopyLock>, Error> {
    let Some(lock) = take(context, &working_copy.paths, if_locked)? else { return Ok(None) };
    refresh(context, working_copy)?;
    recover(context, &lock, working_copy)?;
    Ok(Some(lock))
}

/// Reopens the working copy if another eccfg has replaced its tree or its repositories.
pub(crate) fn refresh(context: Context<'_>, working_copy: &mut WorkingCopy) -> Result<(), Error> {
    if !working_copy.is_current() {
        *working_copy = context.host.open_working_copy()?;
    }
    Ok(())
}

/// Takes the lock, without any recovery. If it is held, notifies the user, and then waits or returns `None`.
fn take(
    context: Context<'_>,
    paths: &WorkingCopyPaths,
    if_locked: IfLocked,
) -> Result<Option<WorkingCopyLock>, Error> {
    let start = Instant::now();
    let mut lock = WorkingCopyLock::try_acquire(paths)?;
    while lock.is_none() && start.elapsed() < BRIEF_WAIT {
        sleep(RETRY_INTERVAL);
        lock = WorkingCopyLock::try_acquire(paths)?;
    }
    match lock {
        Some(lock) => Ok(Some(lock)),
        None if if_locked == IfLocked::Skip => {
            context.emit(AgentEvent::SkippedWhileLocked);
            Ok(None)
        }
        None => {
            context.emit(AgentEvent::WaitingForLock);
            Ok(Some(WorkingCopyLock::acquire(paths)?))
        }
    }
}

/// Completes or reverts the work of an interrupted command.
pub fn recover(
    context: Context<'_>,
    lock: &WorkingCopyLock,
    working_copy: &mut WorkingCopy,
) -> Result<(), Error> {
    let recovered = working_copy.updater(lock).recover()?;
    context.emit(AgentEvent::EditsSetAside(&recovered.set_aside));
    if recovered.has_reverted {
        context.emit(AgentEvent::InterruptedUpdateReverted);
    }
    Ok(())
}

/// Recovers from an interrupted update, unless another eccfg holds the lock. This needs no server, so that unconfirmed
/// files do not stay live during an outage.
pub(crate) fn recover_update(context: Context<'_>) -> Result<(), Error> {
    let paths = context.host.working_copy_paths()?;
    if paths.is_updating()
        && let Some(lock) = WorkingCopyLock::try_acquire(&paths)?
    {
        recover(context, &lock, &mut context.host.open_working_copy()?)?;
    }
    Ok(())
}
