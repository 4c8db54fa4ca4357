//! Process limits: the umask, file descriptors, threads and memory.

use std::time::Duration;
use std::{io, thread};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::stat::{Mode, umask};
use parking_lot::RwLock;

/// Restricts new files and directories to the owner and group, regardless of the inherited umask. The few
/// world-readable files get explicit modes.
pub(crate) fn set_umask() {
    umask(Mode::S_IWGRP | Mode::S_IRWXO);
}

/// Raises the file descriptor limit to the hard limit, and returns it.
pub(crate) fn raise_descriptors() -> u64 {
    match getrlimit(Resource::RLIMIT_NOFILE) {
        Ok((soft, hard)) => {
            if setrlimit(Resource::RLIMIT_NOFILE, hard, hard).is_ok() {
                hard
            } else {
                soft
            }
        }
        // The Linux default.
        Err(_) => 1024,
    }
}

/// The number of threads that an idle server needs besides one worker per core: about six permanent threads, and a few
/// for blocking work.
const MIN_OTHER_THREADS: usize = 12;

/// Checks that the server can start the threads that it needs. tokio panics if it cannot start any, and queues work
/// forever if it can start only a few.
pub(crate) fn check_threads() -> io::Result<()> {
    let needed = thread::available_parallelism().map_or(1, usize::from) + MIN_OTHER_THREADS;
    let gate = RwLock::new(());
    thread::scope(|scope| {
        // Each thread waits at the gate, so that all of them exist at the same time.
        let closed = gate.write();
        let start = |_| thread::Builder::new().spawn_scoped(scope, || drop(gate.read()));
        let started: io::Result<Vec<_>> = (0..needed).map(start).collect();
        drop(closed);
        // Join explicitly, because leaving the scope does not wait until the kernel has released the threads.
        for thread in started? {
            let _ = thread.join();
        }
        Ok(())
    })
}

/// Allocations of at least this size are returned to the OS when freed.
const MMAP_THRESHOLD: std::ffi::c_int = 4 << 20;

/// Makes the allocator return password-hashing memory to the system. By default, glibc adapts to repeated allocations
/// and keeps 19 MiB for each thread that has hashed a password (mallopt(3), M_MMAP_THRESHOLD).
///
/// Also limits the number of arenas unless `MALLOC_ARENA_MAX` is set, because free memory in one arena is unavailable
/// to the others. Small allocations come from per-thread caches anyway.
#[expect(unsafe_code, reason = "nothing wraps mallopt")]
pub(crate) fn return_freed_memory() {
    #[cfg(target_env = "gnu")]
    {
        let arenas =
            std::thread::available_parallelism().map_or(1, |count| count.get().div_ceil(2));
        let mut options = vec![(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD)];
        if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
            options.push((libc::M_ARENA_MAX, arenas as libc::c_int));
        }
        for (option, value) in options {
            // SAFETY: mallopt takes only integers, and the process is still single-threaded.
            // If it fails, the allocator merely keeps more free memory.
            unsafe { libc::mallopt(option, value) };
        }
    }
}

const TRIM_INTERVAL: Duration = Duration::from_secs(5);

/// Periodically returns free memory to the system. On its own, glibc trims only the top of each arena, so the arenas
/// stay at their peak size (malloc_trim(3)).
#[expect(unsafe_code, reason = "nothing wraps malloc_trim")]
pub(crate) async fn trim_continuously() {
    loop {
        tokio::time::sleep(TRIM_INTERVAL).await;
        #[cfg(target_env = "gnu")]
        // SAFETY: malloc_trim takes only an integer, and may be called from any thread.
        let _ = tokio::task::spawn_blocking(|| unsafe { libc::malloc_trim(0) }).await;
    }
}
