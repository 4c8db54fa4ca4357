//! Process hardening that every program applies first.

use nix::sys::prctl::set_dumpable;
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::stat::{Mode, umask};

/// Tightens the inherited umask so that only the owner can write new files, and disables core dumps, because the
/// process's memory holds keys and passwords.
pub fn harden() {
    let inherited = umask(Mode::empty());
    umask(inherited | Mode::S_IWGRP | Mode::S_IWOTH);
    disable_core_dumps();
}

/// Keeps all open files but the standard streams from the commands that start afterward, including those that this
/// process has inherited or a C library has opened.
pub fn close_files_on_exec() {
    close_fds::set_fds_cloexec_threadsafe(3, &[]);
}

/// Children inherit the core size limit, but it is only advisory if the system pipes dumps to a program. Clearing the
/// dumpable flag always works, and also stops other processes of the same user from tracing this one. Neither call
/// needs privileges, so neither can fail.
fn disable_core_dumps() {
    let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    let _ = set_dumpable(false);
}
