//! Bounded blocking work. Each pool has a fixed number of permits, a bounded queue and a queue timeout. Some permits
//! are reserved for administrators, whose changes must get through regardless of the load from nodes and readers.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::oneshot::{self, Sender};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task;
use tokio::time::timeout;

use crate::Error;
use crate::limits::{MAX_QUEUED, MAX_QUEUED_PER_ADDRESS, QUEUE_TIMEOUT};
use crate::quota::{Quota, Requester, network};

/// The permits for one kind of blocking work.
pub struct WorkPool {
    all: FairSemaphore,
    /// The permits that are not reserved for administrators. Other callers must acquire one of these first.
    unreserved: FairSemaphore,
}

impl WorkPool {
    /// A pool with `permits` permits, of which `reserved` are for administrators.
    pub fn new(permits: usize, reserved: usize) -> Self {
        Self {
            all: FairSemaphore::new(permits),
            unreserved: FairSemaphore::new(permits - reserved),
        }
    }

    /// Runs blocking work on a separate thread as soon as any permit is free, including a reserved one.
    ///
    /// # Errors
    /// [`Error::Busy`] if no permit becomes free in time, and [`Error::Panicked`] if the work panics.
    pub async fn run<T: Send + 'static>(
        &self,
        client: IpAddr,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let permit = WorkPermit { _any: self.all.take(client).await?, _unreserved: None };
        permit.run(sending_result(work)).await
    }

    /// Runs blocking work for a caller, whose role determines whether it may use a reserved permit.
    ///
    /// # Errors
    /// Same as [`WorkPool::run`].
    pub async fn run_for<T: Send + 'static>(
        &self,
        caller: &impl Requester,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.run_with_sender(caller, sending_result(work)).await
    }

    /// Like [`WorkPool::run_for`], for work that sends its own result. The work can detect cancellation with
    /// [`Sender::is_closed`], may continue after sending, and holds its permit until it returns.
    ///
    /// # Errors
    /// Same as [`WorkPool::run`].
    pub async fn run_with_sender<T: Send + 'static>(
        &self,
        caller: &impl Requester,
        work: impl FnOnce(Sender<T>) + Send + 'static,
    ) -> Result<T, Error> {
        self.acquire_for(caller).await?.run(work).await
    }

    /// Acquires a permit that the caller may use.
    ///
    /// # Errors
    /// [`Error::Busy`] if none becomes free in time.
    pub async fn acquire_for(&self, caller: &impl Requester) -> Result<WorkPermit, Error> {
        // In the other order, callers that wait for an unreserved permit would hold the reserved ones.
        let unreserved = if caller.is_privileged() {
            None
        } else {
            Some(self.unreserved.take(caller.address()).await?)
        };
        Ok(WorkPermit { _any: self.all.take(caller.address()).await?, _unreserved: unreserved })
    }

    /// Exchanges the permit of running work for one from this pool, if one is free.
    pub fn exchange_permit(&self, permit: &mut WorkPermit) {
        if let Ok(free) = self.all.free.clone().try_acquire_owned() {
            *permit = WorkPermit { _any: free, _unreserved: None };
        }
    }

    /// Waits for another request's work without holding a permit. The caller counts as queued in the meantime.
    ///
    /// # Errors
    /// [`Error::Busy`] if the queue is full.
    pub async fn wait_for(
        &self,
        caller: &impl Requester,
        work: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let queue = if caller.is_privileged() { &self.all } else { &self.unreserved };
        let _waiting = queue.waiting.take(caller.address(), 1)?;
        work.await;
        Ok(())
    }
}

fn sending_result<T>(work: impl FnOnce() -> T) -> impl FnOnce(Sender<T>) {
    move |sender| {
        // The request may have been cancelled.
        let _ = sender.send(work());
    }
}

/// The right to run one piece of blocking work, released on drop.
pub struct WorkPermit {
    _any: OwnedSemaphorePermit,
    _unreserved: Option<OwnedSemaphorePermit>,
}

impl WorkPermit {
    async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce(Sender<T>) + Send + 'static,
    ) -> Result<T, Error> {
        self.run_with_permit(|sender, _| work(sender)).await
    }

    /// Runs work that may exchange its permit ([`WorkPool::exchange_permit`]). The work logs within the caller's span.
    ///
    /// # Errors
    /// [`Error::Panicked`] if the work panics.
    pub async fn run_with_permit<T: Send + 'static>(
        mut self,
        work: impl FnOnce(Sender<T>, &mut Self) + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, result) = oneshot::channel();
        let span = tracing::Span::current();
        // The thread owns the permit. Otherwise a client could exceed the limit by cancelling its requests.
        task::spawn_blocking(move || span.in_scope(|| work(sender, &mut self)));
        result.await.map_err(|_| Error::Panicked)
    }
}

/// A semaphore that is fair between addresses.
///
/// Only one request per address waits on the semaphore, and the address's other requests wait behind that one.
/// Addresses are therefore served round-robin, however many requests each has.
struct FairSemaphore {
    free: Arc<Semaphore>,
    waiting: Arc<Quota>,
    gates: Mutex<HashMap<IpAddr, Weak<Semaphore>>>,
}

impl FairSemaphore {
    fn new(permits: usize) -> Self {
        let waiting = Quota::new(MAX_QUEUED, MAX_QUEUED_PER_ADDRESS);
        Self { free: Arc::new(Semaphore::new(permits)), waiting, gates: Mutex::default() }
    }

    async fn take(&self, client: IpAddr) -> Result<OwnedSemaphorePermit, Error> {
        if let Ok(permit) = self.free.clone().try_acquire_owned() {
            return Ok(permit);
        }
        let _waiting = self.waiting.take(client, 1)?;
        let gate = self.gate_of(client);
        let permit = async {
            let _gate = gate.acquire().await;
            self.free.clone().acquire_owned().await
        };
        match timeout(QUEUE_TIMEOUT, permit).await {
            Ok(permit) => Ok(permit.expect("the semaphore is never closed")),
            Err(_) => Err(Error::Busy),
        }
    }

    /// The lock that serializes the waiting requests of one address.
    fn gate_of(&self, client: IpAddr) -> Arc<Semaphore> {
        let mut gates = self.gates.lock();
        gates.retain(|_, gate| gate.strong_count() > 0);
        let known = gates.entry(network(client)).or_default();
        if let Some(gate) = known.upgrade() {
            return gate;
        }
        let gate = Arc::new(Semaphore::new(1));
        *known = Arc::downgrade(&gate);
        gate
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::mpsc;

    use super::*;
    use crate::quota::Privileged;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    async fn until_waiting(pool: &WorkPool, count: usize) {
        while pool.all.waiting.taken() != count {
            task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn permit_is_held_until_the_work_finishes_even_if_canceled() {
        let pool = Arc::new(WorkPool::new(1, 0));
        let (started, is_started) = oneshot::channel();
        let (end, ends) = mpsc::channel::<()>();
        let request = {
            let pool = pool.clone();
            let work = move || {
                let _ = started.send(());
                let _ = ends.recv();
            };
            tokio::spawn(async move { pool.run(HERE, work).await })
        };
        is_started.await.unwrap();
        request.abort();
        assert!(request.await.unwrap_err().is_cancelled());
        assert_eq!(pool.all.free.available_permits(), 0);
        let next = tokio::spawn(async move { pool.run(HERE, || "done").await });
        drop(end);
        assert_eq!(next.await.unwrap().unwrap(), "done");
    }

    #[tokio::test]
    async fn canceled_request_leaves_the_queue() {
        let pool = Arc::new(WorkPool::new(0, 0));
        let waiting = pool.clone();
        let request = tokio::spawn(async move { waiting.run(HERE, || ()).await });
        until_waiting(&pool, 1).await;
        request.abort();
        assert!(request.await.unwrap_err().is_cancelled());
        assert_eq!(pool.all.waiting.taken(), 0);
    }

    #[tokio::test]
    async fn one_address_does_not_fill_the_queue() {
        let pool = Arc::new(WorkPool::new(0, 0));
        let mut waiting = task::JoinSet::new();
        let mut wait = |client| {
            let pool = pool.clone();
            waiting.spawn(async move { pool.run(client, || ()).await });
        };
        (0..MAX_QUEUED_PER_ADDRESS).for_each(|_| wait(HERE));
        until_waiting(&pool, MAX_QUEUED_PER_ADDRESS).await;
        assert!(matches!(pool.run(HERE, || ()).await, Err(Error::Busy)));
        wait(THERE);
        until_waiting(&pool, MAX_QUEUED_PER_ADDRESS + 1).await;
    }

    #[tokio::test]
    async fn addresses_are_served_round_robin() {
        let pool = Arc::new(WorkPool::new(1, 0));
        let occupied = pool.all.take(HERE).await.unwrap();
        let (done, order) = mpsc::channel();
        let mut waiting = task::JoinSet::new();
        for (count, client) in [HERE, HERE, HERE, HERE, THERE].into_iter().enumerate() {
            let worker = pool.clone();
            let done = done.clone();
            waiting.spawn(async move { worker.run(client, move || done.send(client)).await });
            until_waiting(&pool, count + 1).await;
        }
        drop(occupied);
        waiting.join_all().await;
        assert_eq!(order.try_iter().collect::<Vec<_>>()[..2], [HERE, THERE]);
    }

    #[tokio::test]
    async fn reserved_permits_remain_available_to_administrators() {
        let pool = Arc::new(WorkPool::new(3, 1));
        let (end, ended) = mpsc::channel::<()>();
        let ended = Arc::new(Mutex::new(ended));
        let others: Vec<_> = (0..20)
            .map(|_| {
                let pool = pool.clone();
                let ended = ended.clone();
                // Blocks until the sender is dropped.
                let work = move || {
                    let _ = ended.lock().recv();
                };
                tokio::spawn(async move { pool.run_for(&HERE, work).await })
            })
            .collect();
        while pool.unreserved.free.available_permits() > 0 {
            task::yield_now().await;
        }
        assert_eq!(pool.run_for(&Privileged(HERE), || 7).await.unwrap(), 7);
        drop(end);
        for other in others {
            other.await.unwrap().unwrap();
        }
    }
}
