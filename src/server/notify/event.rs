//! Creates events.

use std::time::UNIX_EPOCH;

use ecconfigd_api::Event;
use ecconfigd_momentum::masking::mask;

use super::printable_line;

/// Maximum length of an event's text, in characters.
const MAX_TEXT: usize = 600;

/// Creates an event with a new ID and the current time. Keys and passwords in the text are masked.
pub fn new_event(kind: impl Into<&'static str>, server: &str, text: &str) -> Event {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Event {
        id: format!("{:x}{:016x}", now.as_nanos(), getrandom::u64().unwrap_or_default()),
        event: kind.into().to_owned(),
        time: now.as_secs().cast_signed(),
        server: server.to_owned(),
        text: printable_line(&mask(text), MAX_TEXT),
        ..Event::default()
    }
}

/// The event's text, followed by its effective changes.
pub(super) fn full_text(event: &Event) -> String {
    let changes: String =
        event.effective_changes.iter().map(|change| format!("\n  {change}")).collect();
    let heading = if changes.is_empty() { "" } else { "\n\nEffective changes include:" };
    format!("{}{heading}{changes}", event.text)
}
