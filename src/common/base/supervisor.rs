//! Detects background tasks that panic or exit. A server that has lost such a task would look healthy but might, for
//! example, never advance a rollout. So the server exits on [`failure`], and its service manager restarts it.
//!
//! Wrap every future or closure that is spawned for the lifetime of the process. Work for a single request or
//! connection is not wrapped, because a panic there ends only that request. This module never spawns or logs, so it has
//! no effect on a program that is not waiting for [`failure`], such as a server that is already stopping.

use std::any::Any;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::task::{Poll, Waker};

use parking_lot::Mutex;

static SUPERVISOR: Supervisor = Supervisor::new();

/// Wraps a future that must never complete. Dropping it is not a failure.
pub fn task(name: &'static str, work: impl Future) -> impl Future<Output = ()> {
    SUPERVISOR.task(name, Lifetime::Endless, work)
}

/// Wraps a future that may complete, but must not panic.
pub fn finite_task(name: &'static str, work: impl Future) -> impl Future<Output = ()> {
    SUPERVISOR.task(name, Lifetime::Finite, work)
}

/// Wraps the body of a thread that must never return.
pub fn thread(name: &'static str, work: impl FnOnce()) -> impl FnOnce() {
    move || SUPERVISOR.ended(name, Lifetime::Endless, catch_unwind(AssertUnwindSafe(work)).err())
}

/// Wraps the body of a thread that may return, but must not panic.
pub fn finite_thread(name: &'static str, work: impl FnOnce()) -> impl FnOnce() {
    move || SUPERVISOR.ended(name, Lifetime::Finite, catch_unwind(AssertUnwindSafe(work)).err())
}

/// Waits for the first failure in this process, which may have happened already. Only one task may wait at a time.
pub async fn failure() -> TaskFailure {
    SUPERVISOR.failure().await
}

/// A background task that has stopped working.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskFailure {
    /// The name given to the wrapper.
    pub task: &'static str,
    /// Either `ended unexpectedly`, or `panicked: ` followed by the panic message.
    pub cause: String,
}

/// Whether a task may end without that being a failure.
#[derive(Clone, Copy, PartialEq)]
enum Lifetime {
    Endless,
    Finite,
}

struct Supervisor(Mutex<Observed>);

struct Observed {
    /// Later failures are dropped, because they may be mere consequences of this one.
    first_failure: Option<TaskFailure>,
    waiter: Option<Waker>,
}

impl Supervisor {
    const fn new() -> Self {
        Self(Mutex::new(Observed { first_failure: None, waiter: None }))
    }

    async fn task(&self, name: &'static str, lifetime: Lifetime, work: impl Future) {
        let mut work = std::pin::pin!(work);
        let panic = poll_fn(|context| {
            match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
                Ok(polled) => polled.map(|_| None),
                Err(panic) => Poll::Ready(Some(panic)),
            }
        });
        self.ended(name, lifetime, panic.await);
    }

    fn ended(&self, task: &'static str, lifetime: Lifetime, panic: Option<Box<dyn Any + Send>>) {
        let cause = match panic {
            None if lifetime == Lifetime::Finite => return,
            None => "ended unexpectedly".to_owned(),
            Some(panic) => {
                let formatted = panic.downcast_ref::<String>().map(String::as_str);
                let message = formatted.or(panic.downcast_ref::<&str>().copied());
                format!("panicked: {}", message.unwrap_or("no message"))
            }
        };
        let mut observed = self.0.lock();
        observed.first_failure.get_or_insert(TaskFailure { task, cause });
        if let Some(waiter) = &observed.waiter {
            waiter.wake_by_ref();
        }
    }

    fn failure(&self) -> impl Future<Output = TaskFailure> {
        poll_fn(|context| {
            let mut observed = self.0.lock();
            observed.waiter = Some(context.waker().clone());
            match &observed.first_failure {
                Some(failure) => Poll::Ready(failure.clone()),
                None => Poll::Pending,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::{Context, Wake};

    use super::*;

    fn poll<T>(future: impl Future<Output = T>) -> Poll<T> {
        pin!(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    fn cause_after(lifetime: Lifetime, work: impl Future) -> Poll<String> {
        let supervisor = Supervisor::new();
        let _ = poll(supervisor.task("test", lifetime, work));
        poll(supervisor.failure()).map(|failure| failure.cause)
    }

    #[test]
    fn task_exit_is_a_failure_unless_finite_or_canceled() {
        assert_eq!(
            cause_after(Lifetime::Endless, async {}),
            Poll::Ready("ended unexpectedly".into())
        );
        assert_eq!(cause_after(Lifetime::Finite, async {}), Poll::Pending);
        assert_eq!(cause_after(Lifetime::Endless, pending::<()>()), Poll::Pending);
    }

    #[test]
    fn a_panic_is_always_a_failure_and_keeps_its_message() {
        assert_eq!(
            cause_after(Lifetime::Finite, async { panic!("a") }),
            Poll::Ready("panicked: a".into())
        );
        let formatted = async { std::panic::panic_any("b".to_owned()) };
        assert_eq!(cause_after(Lifetime::Endless, formatted), Poll::Ready("panicked: b".into()));
    }

    #[test]
    fn first_thread_failure_wakes_the_waiter() {
        struct Woken(AtomicBool);
        impl Wake for Woken {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let woken = Arc::new(Woken(false.into()));
        let waker = Waker::from(woken.clone());
        assert!(pin!(failure()).poll(&mut Context::from_waker(&waker)).is_pending());
        finite_thread("finite", || ())();
        assert!(!woken.0.load(Ordering::Relaxed));
        thread("first", || ())();
        finite_thread("second", || panic!("a consequence"))();
        assert!(woken.0.load(Ordering::Relaxed));
        assert_eq!(poll(failure()).map(|failure| failure.task), Poll::Ready("first"));
    }
}
