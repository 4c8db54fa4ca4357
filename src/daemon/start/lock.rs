//! The lock that prevents a second server from using the same files.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::process;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc::{self, F_UNLCK, F_WRLCK, O_NOFOLLOW, SEEK_SET};

use crate::daemon::failure::Failure;
use crate::daemon::systemd::socket_unit;

/// The server's exclusive lock. The kernel releases it however the process exits.
pub(crate) struct ServerLock {
    file: File,
}

impl ServerLock {
    /// Records the server's addresses, so that commands can find it.
    pub(crate) fn record_addresses(&mut self, addresses: &[SocketAddr]) -> io::Result<()> {
        addresses.iter().try_for_each(|address| writeln!(self.file, "{address}"))
    }
}

/// The first address of the server that holds the lock. `None` if no server is running or the file is unreadable.
pub(crate) fn server_address(layout: &Layout) -> Option<SocketAddr> {
    if !is_held(layout) {
        return None;
    }
    let text = std::fs::read_to_string(layout.lock()).ok()?;
    // The first line is the process ID.
    text.lines().nth(1)?.parse().ok()
}

/// Whether a server or a command holds the lock.
pub(crate) fn is_held(layout: &Layout) -> bool {
    File::open(layout.lock()).is_ok_and(|file| matches!(holder(&file), Ok(Some(_))))
}

/// Acquires the lock.
///
/// # Errors
/// If another process holds it, or the file cannot be written.
pub(crate) fn acquire(layout: &Layout) -> Result<ServerLock, Failure> {
    let path = layout.lock();
    let failed = |error| Failure::cannot_write(&path, &error);
    let mut options = OpenOptions::new();
    options.create(true).truncate(false).read(true).write(true).custom_flags(O_NOFOLLOW);
    let mut file = options.open(&path).map_err(failed)?;
    // Try again if the holder exits between the two calls.
    while !try_lock(&file).map_err(|error| failed(error.into()))? {
        if let Some(holder) = holder(&file).map_err(|error| failed(error.into()))? {
            return Err(held_by(layout, holder));
        }
    }
    // The PID is informational only, because it may be stale.
    let written = file.set_len(0).and_then(|()| writeln!(file, "{}", process::id()));
    written.map_err(failed)?;
    Ok(ServerLock { file })
}

fn held_by(layout: &Layout, holder: libc::pid_t) -> Failure {
    let is_beside_service = layout.is_system()
        && std::env::var_os("NOTIFY_SOCKET").is_none()
        && socket_unit::is_active();
    let hint = if is_beside_service {
        socket_unit::STOP_HINT
    } else {
        "stop it first, or choose another directory with `--root DIR`"
    };
    Failure::temporary(
        Message::new(format!(
            "another ecconfigd (process {holder}) is already using {}",
            layout.state().display()
        ))
        .hint(hint),
    )
}

/// An fcntl_locking(2) lock on the entire file. Unlike with flock(2), the kernel reports who holds it.
fn whole_file() -> libc::flock {
    let l_type = F_WRLCK as libc::c_short;
    let l_whence = SEEK_SET as libc::c_short;
    libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 }
}

fn try_lock(file: &File) -> Result<bool, Errno> {
    match fcntl(file, FcntlArg::F_SETLK(&whole_file())) {
        Ok(_) => Ok(true),
        Err(Errno::EACCES | Errno::EAGAIN) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The process that holds the lock, or `None` if it has just exited.
fn holder(file: &File) -> Result<Option<libc::pid_t>, Errno> {
    let mut found = whole_file();
    fcntl(file, FcntlArg::F_GETLK(&mut found))?;
    Ok((found.l_type != F_UNLCK as libc::c_short).then_some(found.l_pid))
}
