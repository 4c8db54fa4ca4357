//! The layout and HTTP headers of every page.

use askama::Template;
use ecconfigd_base::message::Message;
use ecconfigd_control::Error;
use ecconfigd_http::response::{Body, full, new_response, redirect};
use hyper::header::{CONTENT_SECURITY_POLICY, HeaderValue, REFERRER_POLICY};
use hyper::{Response, StatusCode};

use super::{Heading, Paragraph};
use crate::login::Visitor;

const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// A page under construction.
pub(crate) struct Page {
    title: String,
    status: StatusCode,
    is_live: bool,
    blocks: String,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r##"<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>{{ page.title }} – ecconfigd</title><link rel="icon" href="data:,"><link rel="stylesheet" href="/console/style.css">
{% if page.is_live %}<script src="/console/live.js" defer></script>{% endif %}</head>
<body><header><a class="skip" href="#main">Skip to the content</a><strong>ecconfigd</strong>
{% if let Some(visitor) = visitor %}<nav aria-label="Console"><a href="/">Overview</a> <a href="/console/nodes">Nodes</a>
<a href="/console/members">Members</a> <a href="/console/notifications">Notifications</a>
{% if visitor.caller.is_administrator() %}<a href="/console/accounts">Accounts</a> <a href="/console/audit">Audit</a>{% endif %}
<a href="/console/help">Help</a></nav>
{% if page.is_live %}<label id="live" hidden><input type="checkbox" checked> Live</label>{% endif %}
<span>{{ visitor.caller.account.name }}</span>
{% if visitor.cookie.is_some() %}<form method="post" action="/console/logout">
<input type="hidden" name="token" value="{{ visitor.token }}"><button>Log out</button></form>{% endif %}
{% endif %}<p id="stale" role="status"></p></header>
<main id="main" tabindex="-1"><h1>{{ page.title }}</h1>
{{ page.blocks|safe }}</main></body></html>
"##
)]
struct Frame<'a> {
    page: &'a Page,
    visitor: Option<&'a Visitor>,
}

impl Page {
    pub(crate) fn new(title: impl Into<String>) -> Self {
        Self { title: title.into(), status: StatusCode::OK, is_live: false, blocks: String::new() }
    }

    /// A page that refreshes itself.
    pub(crate) fn live(title: impl Into<String>) -> Self {
        Self { is_live: true, ..Self::new(title) }
    }

    pub(crate) fn of_error(error: &Error) -> Self {
        let mut page = Self::new(error.status().canonical_reason().unwrap_or("Failed"));
        page.fail(error.status(), &error.public());
        page
    }

    pub(crate) fn add(&mut self, block: impl Template) {
        block.render_into(&mut self.blocks).expect("writing to a string cannot fail");
        self.blocks.push('\n');
    }

    /// Adds a block below a heading.
    pub(crate) fn section(&mut self, heading: &str, block: impl Template) {
        self.add(Heading { phrase: heading.into() });
        self.add(block);
    }

    /// Sets an error status and shows the [`Message`], with its notes and hints on lines of their own.
    pub(crate) fn fail(&mut self, status: StatusCode, message: &str) {
        self.status = status;
        self.add(Paragraph::marked("alert", &Message::new(message).to_string()));
    }

    /// The size of the markup so far.
    pub(crate) fn bytes(&self) -> usize {
        self.blocks.len()
    }

    pub(crate) fn respond(&self, visitor: Option<&Visitor>) -> Response<Body> {
        let html = Frame { page: self, visitor }.to_string();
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
