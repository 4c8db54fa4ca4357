//! Work that begins before anybody waits for it.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

/// Polls the work once, and returns a future for its result.
///
/// With HTTP/1, hyper asks for an answer only after it has looked whether the client is still
/// there, and takes a new buffer for that as long as the request holds the one that its head came
/// in. Most requests are answered from memory, so they are done after the first poll and hold no
/// buffer then.
pub(super) fn poll_once<F>(work: F) -> impl Future<Output = F::Output> + Unpin + use<F>
where
    F: Future<Output: Unpin>,
{
    let mut work = Box::pin(work);
    // Whoever waits for the result polls the work again, and is woken from then on.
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
    fn what_need_not_wait_is_done_before_it_is_asked_for() {
        let mut is_done = false;
        drop(poll_once(async { is_done = true }));
        assert!(is_done);
    }

    #[tokio::test]
    async fn whoever_asks_for_the_rest_is_woken() {
        let (sender, receiver) = oneshot::channel();
        let rest = poll_once(receiver);
        let asking = tokio::spawn(rest);
        yield_now().await;
        sender.send("said").unwrap();
        assert_eq!(asking.await.unwrap(), Ok("said"));
    }
}
