//! A sequence of events.

use askama::Template;

use super::{Phrase, Tone};

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<ol class="timeline">{% for (tone, when, what) in events %}<li class="{{ tone }}">{{ when|safe }}<span>{{ what|safe }}</span></li>{% endfor %}</ol>"#
)]
pub(crate) struct Timeline {
    /// The tone, time and description of each event, oldest first.
    pub(crate) events: Vec<(Tone, Phrase, Phrase)>,
}
