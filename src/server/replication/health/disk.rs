//! Checks that the disk accepts writes. Days may pass between commits, and clients should move on before one fails.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task;
use tokio::time::sleep;

use crate::member::Member;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The result of the last check.
#[derive(Clone, Copy, Default)]
pub(super) struct DiskCondition {
    pub(super) is_full: bool,
    pub(super) has_error: bool,
    /// When the current check began. It does not end while the file system hangs or is frozen.
    pub(super) checking_since: Option<Instant>,
}

pub(crate) async fn check_loop(local: Arc<Member>) {
    loop {
        let member = local.clone();
        let _ = task::spawn_blocking(move || check(&member)).await;
        sleep(CHECK_INTERVAL).await;
    }
}

/// Tests the disk, and records its condition. Logs an error only when the disk starts to fail. Blocks.
fn check(local: &Member) {
    let condition = &local.health.disk;
    // The lock is not held during the check, so that a check that hangs can be observed.
    condition.lock().checking_since = Some(Instant::now());
    let directory = local.layout.cluster();
    let error = write_error(&directory);
    let is_full = error.is_none() && !local.machine.state.has_space();
    let next = DiskCondition { is_full, has_error: error.is_some(), checking_since: None };
    let previous = std::mem::replace(&mut *condition.lock(), next);
    if let Some(error) = error
        && !previous.has_error
    {
        tracing::error!(
            "cannot write to {}: {error}; check `dmesg` for disk errors",
            directory.display()
        );
    }
}

/// Creates a file without a name, which backup tools never see. Other errors say nothing about the disk: for example,
/// the file system may not support such files.
fn write_error(directory: &Path) -> Option<io::Error> {
    let created = File::options().write(true).custom_flags(libc::O_TMPFILE).open(directory);
    created.err().filter(|error| matches!(error.raw_os_error(), Some(libc::EROFS | libc::EIO)))
}
