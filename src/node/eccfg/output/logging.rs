//! Prints `tracing` events to standard error: warnings and errors, and with `--debug` each step and its duration.

use std::fmt::Debug;
use std::time::Instant;

use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use libsystemd::logging::{Priority, connected_to_journal, journal_send};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

use crate::cli::args::GlobalOptions;

/// Sets up logging according to `--quiet` and `--debug`.
pub fn init(options: &GlobalOptions) {
    let max_level = match options {
        GlobalOptions { debug: true, .. } => LevelFilter::TRACE,
        GlobalOptions { quiet: true, .. } => LevelFilter::ERROR,
        _ => LevelFilter::WARN,
    };
    let layer = StderrLayer { start: Instant::now() };
    let own_messages = filter_fn(move |metadata| {
        metadata.target().starts_with("ecconfigd") && *metadata.level() <= max_level
    });
    tracing_subscriber::registry().with(layer.with_filter(own_messages)).init();
}

/// Copies a warning from an interactive command to the journal. A service's output already goes there.
pub fn log_to_journal(message: &str) {
    if connected_to_journal() {
        return;
    }
    let fields = [("SYSLOG_IDENTIFIER", "eccfg")];
    if let Err(error) = journal_send(Priority::Warning, message, fields.into_iter()) {
        tracing::debug!("cannot write to the journal: {error}");
    }
}

/// Finds the value in an event from [`ecconfigd_base::message::log_warning`].
struct CarriedMessage(Option<Message>);

impl Visit for CarriedMessage {
    fn record_error(&mut self, _: &Field, error: &(dyn std::error::Error + 'static)) {
        self.0 = error.downcast_ref().cloned();
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}

struct StderrLayer {
    start: Instant,
}

impl<S: Subscriber> Layer<S> for StderrLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut carried = CarriedMessage(None);
        event.record(&mut carried);
        if let Some(warning) = carried.0 {
            return print::warning(warning);
        }

        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = DefaultFields::new().format_fields(Writer::new(&mut text), event);
        match *event.metadata().level() {
            Level::ERROR => print::error(text),
            Level::WARN => print::warning(text),
            _ => {
                let elapsed = self.start.elapsed().as_secs_f64() * 1e3;
                print::stderr_line(format_args!("{elapsed:>9.1} ms  {text}"));
            }
        }
    }
}
