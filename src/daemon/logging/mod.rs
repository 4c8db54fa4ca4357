//! The log. It goes to the journal with all fields if the standard error is connected to the
//! journal, else to the standard error as text.

use std::fmt::{self, Debug};
use std::io::{IsTerminal, stderr};

use tracing::Metadata;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::{self, Writer};
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use super::failure;

/// Starts logging at a syslog level from 0 to 7. The reason why the program ends is logged at all
/// levels. The levels of tracing are one step higher than those of syslog: its `info` is a notice,
/// and its `debug` is info. tracing-journald maps them in the same way.
pub(super) fn start(level: u8) {
    let max = match level {
        0..=2 => LevelFilter::OFF,
        3 => LevelFilter::ERROR,
        4 => LevelFilter::WARN,
        5 => LevelFilter::INFO,
        6 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    let is_logged = move |metadata: &Metadata<'_>| match metadata.target() {
        failure::TARGET => true,
        target => target.starts_with("ecconfigd") && *metadata.level() <= max,
    };
    let registry = tracing_subscriber::registry();
    match journal() {
        Some(journal) => registry.with(journal.with_filter(filter_fn(is_logged))).init(),
        None => {
            let terminal = stderr().is_terminal();
            let layer = tracing_subscriber::fmt::layer()
                .with_writer(stderr)
                .with_ansi(terminal)
                .with_target(false)
                // It would panic where nobody reads the standard error any more.
                .log_internal_errors(false)
                .fmt_fields(format::debug_fn(write_field));
            registry.with(layer.with_filter(filter_fn(is_logged))).init();
        }
    }
}

/// Writes the message, then the fields. The ids of messages are left out: they are for the
/// journal's catalogue.
fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn Debug) -> fmt::Result {
    match field.name() {
        "message" => write!(line, "{value:?}"),
        "message_id" => Ok(()),
        name => write!(line, " {name}={value:?}"),
    }
}

/// The journal, if the standard error is connected to it. If its socket cannot be used, the lines
/// still get there through the standard error.
fn journal() -> Option<tracing_journald::Layer> {
    libsystemd::logging::connected_to_journal()
        .then(|| tracing_journald::layer().ok())
        .flatten()
        .map(|layer| layer.with_field_prefix(None).with_syslog_identifier("ecconfigd".into()))
}
