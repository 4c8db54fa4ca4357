//! Waiting for locks that other programs hold for a moment, such as `git gc` and `git pack-refs`.

use std::thread;
use std::time::{Duration, Instant};

use git2::{Error, ErrorCode, Repository};

/// How long to wait for a lock: as long as git waits for `packed-refs` (`core.packedRefsTimeout` in
/// git-config(1)).
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// The time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Repeats the attempt while it fails because of a lock, until the timeout. Blocks.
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

/// Waits until no program holds the lock of `packed-refs`, or until the timeout. Blocks.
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
    fn what_is_locked_is_tried_again_and_what_fails_otherwise_is_not() {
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
