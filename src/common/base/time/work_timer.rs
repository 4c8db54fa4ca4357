//! Measures the work of one thread, for limits that other users must not be able to use up.

use std::time::Duration;

use nix::time::ClockId;

/// The CPU time of the current thread, which leaves out waits for locks and for a core. Use it only on the thread that
/// started it.
pub struct WorkTimer {
    started: Duration,
}

impl WorkTimer {
    /// Starts at zero.
    pub fn start() -> Self {
        Self { started: thread_time() }
    }

    /// How long this thread has run since the start.
    pub fn elapsed(&self) -> Duration {
        thread_time().saturating_sub(self.started)
    }
}

fn thread_time() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().expect("Linux has had this clock since 2.6.12").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_for_the_work_of_another_thread_does_not_count() {
        const WORK: Duration = Duration::from_millis(100);
        let waiting = WorkTimer::start();
        let worker = std::thread::spawn(|| {
            let working = WorkTimer::start();
            while working.elapsed() < WORK {}
        });
        worker.join().unwrap();
        assert!(waiting.elapsed() < WORK);
    }
}
