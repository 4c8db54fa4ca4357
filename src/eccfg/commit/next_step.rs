//! Reports how a new revision will reach the other nodes. Only the server knows, and it says so after each commit.

use ecconfigd_api::{ROLLOUT_NOTICE, is_held_back};
use ecconfigd_base::print::{self, printable};

use crate::session::Session;

/// Keeps the rollout notice in the server's output for [`print_next_steps`], and returns the text before it.
pub fn take_notice<'a>(session: &Session, server_output: &'a str) -> &'a str {
    let before =
        server_output.split_inclusive('\n').take_while(|line| !line.starts_with(ROLLOUT_NOTICE));
    let (before, notice) = server_output.split_at(before.map(str::len).sum());
    add_notice(session, notice);
    before
}

/// Keeps a rollout notice for [`print_next_steps`].
pub fn add_notice(session: &Session, notice: &str) {
    if is_held_back(notice) {
        session.is_held_back.set(true);
    }
    let mut lines = session.next_steps.borrow_mut();
    for line in notice.lines().map(|line| line.strip_prefix(ROLLOUT_NOTICE).unwrap_or(line)) {
        let line = printable(line.as_bytes()).to_string();
        // The halves of a joint push often have the same notice.
        if !line.is_empty() && !lines.contains(&line) {
            lines.push(line);
        }
    }
}

/// Prints the notices of the commits so far, and returns whether there were any. There are none if all nodes get each
/// revision on their next pull.
pub fn print_next_steps(session: &Session) -> bool {
    let lines = session.next_steps.take();
    // With `--quiet`, the author still has to learn that the change is held back, or releases somebody else's.
    let has_warning = lines.iter().any(|line| line.starts_with("warning: "));
    if session.output.is_quiet && (has_warning || session.is_held_back.get()) {
        print::stderr_line(lines.join("\n"));
    }
    lines.iter().for_each(|line| session.output.info(line));
    !lines.is_empty()
}
