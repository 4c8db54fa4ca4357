//! The messages of the `tracing` crate on the standard error: warnings, and with `--debug` each
//! step and how long it took.

use std::fmt;
use std::io::stderr;
use std::time::Instant;

use libsystemd::logging::{Priority, connected_to_journal, journal_send};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::cli::args::GlobalOptions;

/// Sets logging up as the command line says.
pub fn init(options: &GlobalOptions) {
    let (max_level, prefix) = match options {
        GlobalOptions { debug: true, .. } => {
            (LevelFilter::TRACE, LinePrefix::ElapsedSince(Instant::now()))
        }
        GlobalOptions { quiet: true, .. } => (LevelFilter::ERROR, LinePrefix::ProgramName),
        _ => (LevelFilter::WARN, LinePrefix::ProgramName),
    };
    let layer = tracing_subscriber::fmt::layer()
        .with_writer(stderr)
        .with_ansi(false)
        .with_target(false)
        .with_level(false)
        .with_timer(prefix)
        // It would panic where nobody reads the standard error any more.
        .log_internal_errors(false);
    let own_messages = filter_fn(move |metadata| {
        metadata.target().starts_with("ecconfigd") && *metadata.level() <= max_level
    });
    tracing_subscriber::registry().with(layer.with_filter(own_messages)).init();
}

/// Writes a warning that a person's command has met into the journal. What a service prints is there already.
pub fn tell_journal(message: &str) {
    if connected_to_journal() {
        return;
    }
    let fields = [("SYSLOG_IDENTIFIER", "eccfg")];
    if let Err(error) = journal_send(Priority::Warning, message, fields.into_iter()) {
        tracing::debug!("the journal was not told: {error}");
    }
}

/// What each line begins with.
enum LinePrefix {
    /// The time since this moment.
    ElapsedSince(Instant),
    /// `eccfg:`
    ProgramName,
}

impl FormatTime for LinePrefix {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        match self {
            Self::ElapsedSince(start) => {
                write!(writer, "{:>9.1} ms ", start.elapsed().as_secs_f64() * 1e3)
            }
            Self::ProgramName => writer.write_str("eccfg:"),
        }
    }
}
