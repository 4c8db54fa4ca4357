//! Creates events.

use std::time::UNIX_EPOCH;

use ecconfigd_api::Event;
use ecconfigd_base::print::printable_char;

/// Maximum number of characters of the sentence.
const MAX_TEXT: usize = 600;

/// An event that this server notices now, with a new id.
pub fn new_event(kind: impl Into<&'static str>, server: &str, text: &str) -> Event {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    Event {
        id: format!("{:x}{:016x}", now.as_nanos(), getrandom::u64().unwrap_or_default()),
        event: kind.into().to_owned(),
        time: now.as_secs().cast_signed(),
        server: server.to_owned(),
        text: text.chars().map(printable_char).take(MAX_TEXT).collect(),
        ..Event::default()
    }
}
