//! The revisions that have changed a path, and each line of a file.

use ecconfigd_base::time::utc;
use ecconfigd_control::Error;
use ecconfigd_repository::browse;

use super::files::add_lines;
use super::phrases::revisions;
use crate::html::{Page, Paragraph, Phrase};
use crate::parameters::address;
use crate::visit::Visit;

/// How many revisions a page lists.
const REVISIONS: usize = 50;

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let (numbers, next) = browse::history(&at.subcluster, at.revision, at.path, REVISIONS)?;
    let facts: Result<Vec<_>, _> =
        numbers.into_iter().map(|number| browse::facts(&at.subcluster, number)).collect();
    let mut page = Page::new(format!("History of {}", at.title()));
    page.add(revisions(visit, facts?.into_iter().map(|facts| (at.name, facts))));
    let older =
        Phrase::link(format_args!("Revision {next} and older"), visit.parameters.with("r", next));
    page.add(Paragraph::links((next > 0).then_some(older)));
    Ok(page)
}

pub(super) fn blame(visit: &Visit) -> Result<Page, Error> {
    let at = visit.location()?;
    let (file, blamed) = (
        browse::content(&at.subcluster, at.revision, at.path)?,
        browse::blame(&at.subcluster, at.revision, at.path)?,
    );
    let mut page = Page::new(format!("Who changed the lines of {}", at.title()));
    let mut above = None;
    add_lines(visit, &at, file.text(), &mut page, |index| {
        let revision = *blamed.get(index)?;
        if above.replace(revision) == Some(revision) {
            return None;
        }
        let Some(facts) = revision.and_then(|number| browse::facts(&at.subcluster, number).ok())
        else {
            return Some("Too far back for this page: eccfg blame tells".into());
        };
        let text = format!(
            "r{} {}, {}: {}",
            facts.number,
            visit.app.author(at.name, &facts),
            utc(facts.time),
            facts.subject()
        );
        Some(Phrase::link(text, address("revision", &[("s", &at.name), ("r", &facts.number)])))
    });
    Ok(page)
}
