//! Sends events to the journal from the queue's thread. tracing-journald writes to a blocking socket and does not
//! accept a custom writer, so each event is copied, queued and replayed into its layer.

use std::fmt::Debug;
use std::os::unix::net::UnixDatagram;

use tracing::field::{Field, Value, ValueSet, Visit};
use tracing::span::{Attributes, Id};
use tracing::{Dispatch, Event, Metadata, Span, Subscriber, dispatcher};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;

use super::queue::Queue;

/// Whether standard error is connected to the journal and the journal's socket is usable. Without the socket, lines
/// still reach the journal through standard error.
pub(super) fn is_available() -> bool {
    let connect = |socket: UnixDatagram| socket.connect("/run/systemd/journal/socket");
    libsystemd::logging::connected_to_journal() && UnixDatagram::unbound().and_then(connect).is_ok()
}

/// An owned copy of an event or span, which can outlive its call site.
#[derive(Clone)]
pub(super) struct OwnedEvent {
    metadata: &'static Metadata<'static>,
    /// Indexed like the metadata's fields.
    values: Vec<Option<String>>,
    /// The span that the event happened in. The server does not nest spans.
    span: Option<Box<Self>>,
}

impl OwnedEvent {
    fn new(metadata: &'static Metadata<'static>, fields: impl RecordFields) -> Self {
        let mut owned = Self { metadata, values: vec![None; metadata.fields().len()], span: None };
        fields.record(&mut owned);
        owned
    }

    /// Rebuilds the borrowed form that tracing needs, and passes it to `to`.
    fn replay<T>(&self, to: impl FnOnce(&'static Metadata<'static>, &ValueSet<'_>) -> T) -> T {
        let values: Vec<_> =
            self.values.iter().map(|value| Some(value.as_ref()? as &dyn Value)).collect();
        to(self.metadata, &self.metadata.fields().value_set_all(&values))
    }
}

impl Visit for OwnedEvent {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if let Some(slot) = self.values.get_mut(field.index()) {
            *slot = Some(super::single_line(format!("{value:?}")));
        }
    }
}

/// The layer that queues events for [`writer`].
pub(super) struct QueuedJournal(pub(super) Queue<OwnedEvent>);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for QueuedJournal {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let Some(span) = context.span(id) {
            span.extensions_mut()
                .insert(Box::new(OwnedEvent::new(attributes.metadata(), attributes)));
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let span = context.event_span(event).and_then(|span| span.extensions().get().cloned());
        let metadata = event.metadata();
        self.0.push(*metadata.level(), OwnedEvent { span, ..OwnedEvent::new(metadata, event) });
    }
}

/// Returns a function that writes an event to the journal, blocking while the journal is stalled.
///
/// `registry` must use the same filter as the global subscriber, because tracing disables a call site only if all
/// subscribers agree.
pub(super) fn writer<S>(registry: impl Fn() -> S) -> impl FnMut(OwnedEvent)
where
    S: Subscriber + for<'a> LookupSpan<'a> + Send + Sync,
{
    let mut journal = None;
    move |event: OwnedEvent| {
        // Created lazily, because creating the layer writes to the socket.
        if journal.is_none() {
            journal = tracing_journald::layer().ok().map(|layer| {
                let layer =
                    layer.with_field_prefix(None).with_syslog_identifier("ecconfigd".into());
                Dispatch::new(registry().with(layer))
            });
        }
        let Some(journal) = &journal else { return };
        // The registry closes spans through the default dispatcher.
        dispatcher::with_default(journal, || {
            let _entered = event.span.as_ref().map(|span| span.replay(Span::new_root).entered());
            event.replay(|metadata, values| journal.event(&Event::new(metadata, values)));
        });
    }
}
