//! Cards, notices and empty states.

use askama::Template;

use super::{Phrase, Tone, append};

/// A box with a heading and any blocks.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<section class="card{% if let Some(tone) = tone %} toned {{ tone }}{% endif %}">
{%- if !heading.is_empty() %}<div class="head"><h2>{{ heading|safe }}</h2>
{%- if !actions.is_empty() %}<div class="actions">{{ actions|safe }}</div>{% endif %}</div>{% endif -%}
{{ blocks|safe }}</section>"#
)]
pub(crate) struct Card {
    heading: Phrase,
    tone: Option<Tone>,
    actions: String,
    blocks: String,
}

impl Card {
    /// An empty heading is omitted, together with the actions.
    pub(crate) fn new(heading: impl Into<Phrase>) -> Self {
        Self { heading: heading.into(), tone: None, actions: String::new(), blocks: String::new() }
    }

    /// Colors the card's edge. The heading must state the same in words.
    pub(crate) fn toned(self, tone: Tone) -> Self {
        Self { tone: Some(tone), ..self }
    }

    /// Adds a badge, link, button or form beside the heading.
    pub(crate) fn action(mut self, block: impl Template) -> Self {
        append(&mut self.actions, &block);
        self
    }

    pub(crate) fn with(mut self, block: impl Template) -> Self {
        append(&mut self.blocks, &block);
        self
    }

    pub(crate) fn with_all(self, blocks: impl IntoIterator<Item = impl Template>) -> Self {
        blocks.into_iter().fold(self, Self::with)
    }
}

/// Cards side by side, as many as fit.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if !cards.is_empty() %}<div class="grid{% if is_wide %} wide{% endif %}">
{%- for card in cards %}{{ card|safe }}{% endfor %}</div>{% endif %}"#
)]
pub(crate) struct CardGrid {
    is_wide: bool,
    cards: Vec<Card>,
}

impl CardGrid {
    /// Three columns on a laptop.
    pub(crate) fn new(cards: impl IntoIterator<Item = Card>) -> Self {
        Self { is_wide: false, cards: cards.into_iter().collect() }
    }

    /// Two columns on a laptop.
    pub(crate) fn wide(cards: impl IntoIterator<Item = Card>) -> Self {
        Self { is_wide: true, ..Self::new(cards) }
    }
}

/// A highlighted message, which keeps its line breaks.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<p class="notice {{ tone }}"{% if let Tone::Bad = tone %} role="alert"{% endif %}><span>{{ text|safe }}</span></p>"#
)]
pub(crate) struct Notice {
    tone: Tone,
    text: Phrase,
}

impl Notice {
    pub(crate) fn new(tone: Tone, text: impl Into<Phrase>) -> Self {
        Self { tone, text: text.into() }
    }
}

/// Stands in for an empty list: what is missing, and what to do next.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="empty"><p class="strong">{{ heading|safe }}</p>
{%- if !next.is_empty() %}<p>{{ next|safe }}</p>{% endif %}</div>"#
)]
pub(crate) struct EmptyState {
    heading: Phrase,
    next: Phrase,
}

impl EmptyState {
    pub(crate) fn new(heading: &str, next: impl Into<Phrase>) -> Self {
        Self { heading: heading.into(), next: next.into() }
    }
}
