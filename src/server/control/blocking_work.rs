//! Runs blocking work for callers that have no error to return.

use std::future;
use std::panic::resume_unwind;

use tokio::task::{self, JoinError};

/// Runs `work` on a blocking thread, and propagates its panic. A runtime that is shutting down cancels the work. This
/// then never returns, and the runtime drops the calling task.
pub(crate) async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match task::spawn_blocking(work).await.map_err(JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_canceled)) => future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn shutdown_causes_no_panic() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let handle = runtime.handle().clone();
        drop(runtime);
        let _entered = handle.enter();
        let running = pin!(run(|| ()));
        assert!(running.poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }
}
