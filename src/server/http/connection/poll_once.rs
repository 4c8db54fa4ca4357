//! Starts a future eagerly.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

/// Polls the work once, and returns a future for its result.
///
/// hyper reads from the socket to detect a disconnect before it polls for the response. That read needs a
/// new buffer if the request head still occupies the old one. Most requests are served from memory, so they complete
/// on the first poll and release the buffer in time.
pub(super) fn poll_once<F>(work: F) -> impl Future<Output = F::Output> + Unpin + use<F>
where
    F: Future<Output: Unpin>,
{
    let mut work = Box::pin(work);
    // The caller polls the future again, which registers the real waker.
    let mut first = work.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    poll_fn(move |context| match std::mem::replace(&mut first, Poll::Pending) {
        Poll::Pending => work.as_mut().poll(context),
        ready => ready,
    })
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::task::yield_now;

    use super::*;

    #[test]
    fn ready_future_completes_immediately() {
        let mut is_done = false;
        drop(poll_once(async { is_done = true }));
        assert!(is_done);
    }

    #[tokio::test]
    async fn pending_future_wakes_the_task_that_awaits_it() {
        let (sender, receiver) = oneshot::channel();
        let rest = poll_once(receiver);
        let waiter = tokio::spawn(rest);
        yield_now().await;
        sender.send("done").unwrap();
        assert_eq!(waiter.await.unwrap(), Ok("done"));
    }
}
