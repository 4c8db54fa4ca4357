//! Waits for locks that other processes, such as `git gc` and `git pack-refs`, hold briefly.

use std::thread;
use std::time::{Duration, Instant};

use git2::{Error, ErrorCode, Repository};

/// Matches git's default for `core.packedRefsTimeout` (git-config(1)).
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Retries `attempt` while it fails on a lock, until the timeout. Blocks.
pub(crate) fn retry_while_locked<T>(
    mut attempt: impl FnMut() -> Result<T, Error>,
) -> Result<T, Error> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match attempt() {
            Err(error) if error.code() == ErrorCode::Locked && Instant::now() < deadline => {
                thread::sleep(RETRY_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Waits until `packed-refs` is unlocked, or until the timeout. Blocks.
pub(crate) fn wait_for_packed_refs(repository: &Repository) {
    let lock = repository.path().join("packed-refs.lock");
    let deadline = Instant::now() + LOCK_TIMEOUT;
    while lock.exists() && Instant::now() < deadline {
        thread::sleep(RETRY_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use git2::ErrorClass;

    use super::*;

    #[test]
    fn only_lock_errors_are_retried() {
        for (code, expected) in [(ErrorCode::Locked, 4), (ErrorCode::NotFound, 1)] {
            let mut tries = 0;
            let result = retry_while_locked(|| {
                tries += 1;
                match tries {
                    4 => Ok(()),
                    _ => Err(Error::new(code, ErrorClass::Reference, "")),
                }
            });
            assert_eq!((result.is_ok(), tries), (expected == 4, expected), "{code:?}");
        }
    }
}
