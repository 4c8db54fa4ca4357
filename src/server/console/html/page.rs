//! The layout and HTTP headers of every page.

use askama::Template;
use ecconfigd_base::message::ToMessage;
use ecconfigd_control::Error;
use ecconfigd_http::response::{Body, full, new_response, redirect};
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue, REFERRER_POLICY};
use hyper::{Response, StatusCode};

use super::text::shown;
use super::{Card, Notice, Phrase, Sidebar, Tone, append};

const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// A page under construction.
#[derive(Default)]
pub(crate) struct Page {
    title: String,
    /// Shown beside the title.
    pub(crate) badge: Phrase,
    /// Shown below the title.
    pub(crate) subtitle: Phrase,
    /// The steps after the navigation's section. The last one is this page, and is not a link.
    pub(crate) breadcrumbs: Vec<Phrase>,
    status: StatusCode,
    is_live: bool,
    actions: String,
    blocks: String,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r##"<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{{ page.title }} – ecconfigd</title><link rel="icon" href="data:,"><link rel="stylesheet" href="/console/style.css">
<script src="/console/time.js" defer></script>
{% if page.is_live %}<script src="/console/live.js" defer></script>{% endif %}</head>
{% if let Some(sidebar) = sidebar -%}
<body><aside class="sidebar"><div><a class="skip" href="#main">Skip to the content</a>
<a class="brand" href="/">ecconfigd</a>{{ sidebar|safe }}</div></aside>
<div class="content"><header class="top"><nav aria-label="Breadcrumbs"><ol>
{%- if let Some(section) = sidebar.current %}<li>
{%- if page.breadcrumbs.is_empty() %}{{ section.label() }}{% else %}<a href="{{ section.path() }}">{{ section.label() }}</a>{% endif %}</li>{% endif %}
{%- for step in page.breadcrumbs %}<li>{{ step|safe }}</li>{% endfor %}</ol></nav>
{% if page.is_live %}<label id="live" hidden><input type="checkbox" checked> Live</label>{% endif %}
<a href="/console/account">{{ sidebar.visitor.caller.account().name }}</a>
{% if sidebar.visitor.has_session() %}<form method="post" action="/console/logout">
<input type="hidden" name="token" value="{{ sidebar.visitor.token }}"><button>Log out</button></form>{% endif %}
<p id="stale" class="notice warning" role="status"></p></header>
{% else %}<body class="anonymous"><div class="content"><header><p class="brand">ecconfigd</p>
<p class="muted">Configuration server for mail clusters</p></header>{% endif -%}
<main id="main" tabindex="-1"><div class="title"><div><h1>{{ page.title }}</h1> {{ page.badge|safe }}
{%- if !page.subtitle.is_empty() %}<p>{{ page.subtitle|safe }}</p>{% endif %}</div>
{%- if !page.actions.is_empty() %}<div class="actions">{{ page.actions|safe }}</div>{% endif %}</div>
{{ page.blocks|safe }}</main></div></body></html>
"##
)]
struct Frame<'a> {
    page: &'a Page,
    sidebar: Option<Sidebar<'a>>,
}

impl Page {
    pub(crate) fn new(title: impl AsRef<str>) -> Self {
        Self { title: shown(title.as_ref()), ..Self::default() }
    }

    /// A page that refreshes itself.
    pub(crate) fn live(title: impl AsRef<str>) -> Self {
        Self { is_live: true, ..Self::new(title) }
    }

    pub(crate) fn of_error(error: &Error) -> Self {
        let mut page = Self::new(error.status().canonical_reason().unwrap_or("Failed"));
        page.fail(error.status(), error.public());
        page
    }

    /// Adds a button or a form beside the title.
    pub(crate) fn action(&mut self, block: impl Template) {
        append(&mut self.actions, &block);
    }

    pub(crate) fn add(&mut self, block: impl Template) {
        append(&mut self.blocks, &block);
        self.blocks.push('\n');
    }

    /// Adds a card with one block.
    pub(crate) fn section(&mut self, heading: impl Into<Phrase>, block: impl Template) {
        self.add(Card::new(heading).with(block));
    }

    /// Sets an error status and shows the error, with its notes and hints on lines of their own.
    pub(crate) fn fail(&mut self, status: StatusCode, error: impl ToMessage) {
        self.status = status;
        self.add(Notice::new(Tone::Bad, error.to_message().text()));
    }

    /// The size of the markup so far.
    pub(crate) fn bytes(&self) -> usize {
        self.blocks.len()
    }

    /// `sidebar` is `None` for a visitor who has not logged in.
    pub(crate) fn respond(&self, sidebar: Option<Sidebar<'_>>) -> Response<Body> {
        let html = Frame { page: self, sidebar }.to_string();
        let mut response = new_response(self.status, "text/html; charset=utf-8", full(html));
        response.headers_mut().insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(POLICY));
        response.headers_mut().insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
        response
    }
}

/// A 303 redirect.
pub(crate) fn see_other(url: &str) -> Response<Body> {
    let mut response = redirect(url);
    *response.status_mut() = StatusCode::SEE_OTHER;
    response
}
