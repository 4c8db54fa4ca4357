//! Lists of revisions, and everything that can be done with one revision.

pub(super) mod changes;
pub(super) mod cherry_pick;
pub(super) mod list;
pub(super) mod revision;
pub(super) mod undo;

use ecconfigd_control::Error;
use ecconfigd_repository::RevisionInfo;

use super::phrases::{ago, outcome, revision_link};
use crate::html::{HtmlTable, Page, Phrase};
use crate::parameters::url;
use crate::visit::{BrowsedLocation, Visit};

/// Reads revisions for [`table`].
fn read(
    visit: &Visit,
    at: &BrowsedLocation<'_>,
    numbers: impl IntoIterator<Item = u64>,
) -> Result<Vec<(String, RevisionInfo)>, Error> {
    let read = |number| Ok((at.name.to_owned(), visit.app.revision_info(&at.subcluster, number)?));
    numbers.into_iter().map(read).collect()
}

/// A table of revisions, each given with the name of its subcluster.
fn table(visit: &Visit, rows: Vec<(String, RevisionInfo)>) -> HtmlTable {
    let row = |(name, info): (String, RevisionInfo)| {
        [
            revision_link(&name, info.number),
            info.subject().into(),
            visit.app.author(&name, &info).into(),
            outcome(visit, &name, info.number),
            Phrase::time(info.time),
        ]
    };
    HtmlTable::new(["Revision", "Change", "Author", "Result", "When"], rows.into_iter().map(row))
}

/// The link to a subcluster's history, followed by `steps`.
fn breadcrumbs(subcluster: &str, steps: impl IntoIterator<Item = Phrase>) -> Vec<Phrase> {
    let history = Phrase::link(subcluster, url("history", &[("s", &subcluster)]));
    [history].into_iter().chain(steps).collect()
}

/// A page that previews an action on the location's revision.
fn action_page(
    at: &BrowsedLocation<'_>,
    title: String,
    step: &str,
    failure: Option<&Error>,
) -> Page {
    let mut page = Page::new(title);
    let revision = Phrase::link(format_args!("r{}", at.revision), at.url("revision", ""));
    page.breadcrumbs = breadcrumbs(at.name, [revision, step.into()]);
    if let Some(error) = failure {
        super::draft::add_failure(&mut page, error);
    }
    page
}

/// A revision's subject, author and time.
fn summary(visit: &Visit, subcluster: &str, info: &RevisionInfo) -> Phrase {
    let author = visit.app.author(subcluster, info);
    Phrase::join(" · ", [Phrase::strong(info.subject()), author.into(), ago(info.time)])
}
