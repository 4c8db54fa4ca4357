//! Progress bars for slow operations.

use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

use ecconfigd_base::print::printable;
use ecconfigd_client::TransferProgress;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Transfers that finish sooner show no progress bar.
const DISPLAY_DELAY: Duration = Duration::from_millis(500);

/// A line that is updated in place and cleared when dropped.
pub struct ProgressDisplay {
    bar: ProgressBar,
    start: Instant,
}

impl ProgressDisplay {
    /// The bar is hidden if `is_quiet` is set or standard error is not a terminal.
    pub fn new(is_quiet: bool) -> Self {
        let is_shown = !is_quiet && stderr().is_terminal();
        let target =
            if is_shown { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(None, target);
        let style = ProgressStyle::with_template("{msg} {pos} of {len}")
            .expect("the template is well-formed");
        bar.set_style(style);
        Self { bar, start: Instant::now() }
    }

    pub fn show_steps(&mut self, message: &str, done: u64, all: u64) {
        let style = ProgressStyle::with_template("[{bar:20}] {elapsed_precise} {wide_msg}");
        self.bar.set_style(style.expect("the template is well-formed").progress_chars("=> "));
        self.bar.set_length(all);
        self.bar.set_position(done);
        self.bar.set_message(printable(message.as_bytes()).to_string());
    }

    pub fn update(&mut self, progress: TransferProgress<'_>) {
        if self.start.elapsed() < DISPLAY_DELAY {
            return;
        }
        let (label, position, total) = match progress {
            TransferProgress::Receiving { objects, total, .. } => {
                ("Receiving objects", objects as u64, total as u64)
            }
            TransferProgress::Packing { objects, total } => {
                ("Packing objects", objects as u64, total as u64)
            }
            TransferProgress::Sending { bytes, total } => ("Sending bytes", bytes, total),
            TransferProgress::Server(_) => return,
        };
        self.bar.set_message(label);
        self.bar.set_length(total);
        self.bar.set_position(position);
    }
}

impl Drop for ProgressDisplay {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
