//! Reports how a new revision will reach the other nodes. Only the server knows, and it says so after each commit.

use ecconfigd_api::{DELAYED_NOTICE, ROLLOUT_NOTICE, is_held_back};
use ecconfigd_base::print::{self, printable};

use crate::output::Output;

/// What the server has said about the commits of one command.
#[derive(Default)]
pub struct ServerMessages {
    /// The messages of the preview, so that those of the commit do not repeat them.
    pub shown_diagnostics: String,
    /// The lines about what happens to the commits, until they are printed.
    pub next_steps: Vec<String>,
    /// Whether a stop holds a commit back.
    pub is_held_back: bool,
}

impl ServerMessages {
    /// Keeps the rollout notice in the server's output for [`Self::print_next_steps`], and returns the text before it.
    pub fn take_notice<'a>(&mut self, server_output: &'a str) -> &'a str {
        let before = server_output
            .split_inclusive('\n')
            .take_while(|line| !line.starts_with(ROLLOUT_NOTICE));
        let (before, notice) = server_output.split_at(before.map(str::len).sum());
        self.add_notice(notice);
        before
    }

    /// Keeps a rollout notice for [`Self::print_next_steps`].
    pub fn add_notice(&mut self, notice: &str) {
        if is_held_back(notice) {
            self.is_held_back = true;
        }
        let lines = &mut self.next_steps;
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
    pub fn print_next_steps(&mut self, output: Output) -> bool {
        let lines = std::mem::take(&mut self.next_steps);
        // With `--quiet`, the author still has to learn that the change is held back.
        let has_warning = lines
            .iter()
            .any(|line| line.starts_with("warning: ") || line.starts_with(DELAYED_NOTICE));
        if output.is_quiet && (has_warning || self.is_held_back) {
            print::stderr_line(lines.join("\n"));
        }
        lines.iter().for_each(|line| output.info(line));
        !lines.is_empty()
    }
}
