//! Logging. If standard error is connected to the journal, entries go there with structured fields. Otherwise they go
//! to standard error as text. Either way, each entry is one line.
//!
//! Either destination can stall, so messages go through a bounded queue, unless standard error is a regular file.

mod journal;
mod queue;

use std::fmt::{self, Debug};
use std::io::{self, Write, stderr};
use std::sync::{Arc, OnceLock};

use ecconfigd_base::message::{Message, use_color};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::print::for_terminal;
use ecconfigd_base::system_error::without_numbers;
use nix::sys::stat::{SFlag, fstat};
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::{self, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

use self::journal::QueuedJournal;
use self::queue::{Backlog, Queue};
use super::failure;

/// The log target of the warning about dropped messages.
const DROPPED: &str = module_path!();

/// The queue's backlog. Unset if messages are written directly.
static BACKLOG: OnceLock<Arc<Backlog>> = OnceLock::new();

/// Starts logging at a syslog level from 0 to 7. Fatal errors are logged at every level. tracing's levels are offset by
/// one from syslog's, so `info` is a notice and `debug` is info. tracing-journald maps them the same way.
pub(super) fn start(level: u8) -> io::Result<()> {
    let max = level_filter(level);
    let is_logged = move |metadata: &Metadata<'_>| match metadata.target() {
        failure::TARGET | DROPPED => true,
        target => target.starts_with("ecconfigd") && *metadata.level() <= max,
    };
    let registry = move || tracing_subscriber::registry().with(filter_fn(is_logged));
    if journal::is_available() {
        registry().with(QueuedJournal(start_queue(journal::writer(registry))?)).init();
        return Ok(());
    }
    let is_file = fstat(stderr()).is_ok_and(|stat| {
        SFlag::from_bits_truncate(stat.st_mode) & SFlag::S_IFMT == SFlag::S_IFREG
    });
    let writer = if is_file {
        BoxMakeWriter::new(stderr)
    } else {
        BoxMakeWriter::new(start_queue(|line: Vec<u8>| {
            let _ = stderr().write_all(&line);
        })?)
    };
    let layer = tracing_subscriber::fmt::layer()
        .with_writer(writer)
        .with_ansi(use_color(&stderr()))
        // Logging internal errors would panic if standard error has been closed.
        .log_internal_errors(false)
        .fmt_fields(format::debug_fn(write_field))
        .event_format(TextLine);
    registry().with(layer).init();
    Ok(())
}

fn level_filter(syslog_level: u8) -> LevelFilter {
    match syslog_level {
        0..=2 => LevelFilter::OFF,
        3 => LevelFilter::ERROR,
        4 => LevelFilter::WARN,
        5 => LevelFilter::INFO,
        6 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    }
}

/// Joins the lines of a text, so that `grep` and `journalctl` show all of it.
pub(super) fn single_line(text: String) -> String {
    if !text.contains('\n') {
        return without_numbers(&text);
    }
    Message::new(text).one_line()
}

/// Blocks for up to a second, until the queued messages are written.
pub(super) fn flush() {
    if let Some(backlog) = BACKLOG.get() {
        backlog.wait_until_empty();
    }
}

/// Starts the thread that calls `write` for each message, and makes its backlog known to [`flush`].
fn start_queue<T: Send + 'static>(write: impl FnMut(T) + Send + 'static) -> io::Result<Queue<T>> {
    let report = |count| {
        tracing::warn!(
            target: DROPPED,
            "dropped {count} log messages because the journal or standard error was blocked",
        );
    };
    let queue = Queue::start(write, METRICS.log_messages_dropped.clone(), report)?;
    BACKLOG.get_or_init(|| queue.backlog());
    Ok(queue)
}

/// Queues one formatted message. The fmt layer writes each message in a single call.
struct LineWriter<'a> {
    queue: &'a Queue<Vec<u8>>,
    level: Level,
}

impl<'a> MakeWriter<'a> for Queue<Vec<u8>> {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter { queue: self, level: Level::ERROR }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> LineWriter<'a> {
        LineWriter { queue: self, level: *metadata.level() }
    }
}

impl Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue.push(self.level, line.to_vec());
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Formats an event as time, level, message and fields. The default format would put span fields before the message.
struct TextLine;

impl<S, N> FormatEvent<S, N> for TextLine
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        SystemTime.format_time(&mut line)?;
        let level = *event.metadata().level();
        match level {
            Level::ERROR if line.has_ansi_escapes() => write!(line, " \x1b[31m{level:>5}\x1b[0m ")?,
            Level::WARN if line.has_ansi_escapes() => write!(line, " \x1b[33m{level:>5}\x1b[0m ")?,
            _ => write!(line, " {level:>5} ")?,
        }
        context.format_fields(line.by_ref(), event)?;
        for span in context.event_scope().into_iter().flatten() {
            if let Some(fields) = span.extensions().get::<FormattedFields<N>>() {
                write!(line, "{fields}")?;
            }
        }
        writeln!(line)
    }
}

/// Writes the message, then the fields. Omits message IDs, which only the journal catalog uses.
fn write_field(line: &mut Writer<'_>, field: &Field, value: &dyn Debug) -> fmt::Result {
    let text = || for_terminal(single_line(format!("{value:?}")).as_bytes());
    match field.name() {
        "message" => line.write_str(&text()),
        "message_id" => Ok(()),
        name => write!(line, " {name}={}", text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn multi_line_error_is_joined_with_its_notes_and_hints() {
        let message = Message::new("cannot write /a\n  disk full")
            .hint("free some space")
            .note("nothing was changed");
        let expected = "cannot write /a: disk full (nothing was changed); free some space";
        assert_eq!(single_line(message.to_string()), expected);
        assert_eq!(single_line("a\n  b".into()), "a: b");
        assert_eq!(single_line("hint: unchanged ".into()), "hint: unchanged ");
    }
}
