//! The page for a failed request.

use ecconfigd_control::Error;
use hyper::header::REFERER;
use hyper::{Request, Uri};

use crate::html::{ButtonRow, ButtonStyle, Page, Phrase};
use crate::is_page;

/// The console page that a request came from, unless that is the requested page itself.
pub(crate) fn previous_page<B>(request: &Request<B>) -> Option<String> {
    let referrer: Uri = request.headers().get(REFERER)?.to_str().ok()?.parse().ok()?;
    let page = referrer.path_and_query().filter(|page| is_page(page.path()))?;
    (Some(page) != request.uri().path_and_query()).then(|| page.to_string())
}

/// The error, with links to the previous page and to the overview.
pub(crate) fn with_way_back(error: &Error, previous: Option<String>) -> Page {
    let mut page = Page::of_error(error);
    let back = previous.filter(|page| page != "/");
    let back = back.map(|page| Phrase::button(ButtonStyle::Primary, "Go back", page));
    let overview = Phrase::button(ButtonStyle::Plain, "Go to the overview", "/".into());
    page.add(ButtonRow { buttons: back.into_iter().chain([overview]).collect() });
    page
}
