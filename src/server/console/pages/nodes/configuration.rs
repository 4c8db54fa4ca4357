//! What became of recent revisions on a node, and the files that it reads.

use std::cmp::Reverse;

use ecconfigd_api::{FileList, InspectionResult, ListedFile};
use ecconfigd_base::message::ToMessage;
use ecconfigd_changes::{InspectionRequest, known_nodes};
use ecconfigd_control::fleet::{FleetRow, InstalledCommit};
use ecconfigd_control::{Error, included};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_validation::{SiteQuery, counted};
use tokio::runtime::Handle;

use crate::html::{ButtonStyle, Card, EmptyState, HtmlTable, Paragraph, Phrase, Tone};
use crate::pages::phrases::{ago, revision_link, revision_of};
use crate::parameters::url;
use crate::visit::Visit;

/// The number of recent revisions that are listed, of both subclusters together.
const RECENT_REVISIONS: usize = 10;
const FILES_PER_PAGE: usize = 50;

/// The latest revisions of the node's subcluster and of `global`, newest first. Blocks.
pub(super) fn recent_revisions(visit: &Visit, row: &FleetRow<'_>) -> Card {
    let mut rows = Vec::new();
    for half in row.halves() {
        // An unreadable subcluster must not hide the rest of the page.
        if let Ok(revisions) = revisions_of(visit, half) {
            rows.extend(revisions);
        }
    }
    rows.sort_by_key(|(time, _)| Reverse(*time));
    let rows = rows.into_iter().take(RECENT_REVISIONS).map(|(_, cells)| cells);
    let history = url("history", &[("s", &row.subcluster())]);
    let table = HtmlTable::new(["Revision", "Change", "Author", "On this node", "Committed"], rows);
    Card::new("Recent revisions").action(Phrase::link("Full history", history)).with(table)
}

/// The table rows for one subcluster, each with the time of its revision.
fn revisions_of(
    visit: &Visit,
    half: InstalledCommit<'_>,
) -> Result<Vec<(i64, [Phrase; 5])>, Error> {
    let name = half.subcluster;
    let subcluster = visit.app.store.get(name)?;
    let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
    let installed = revision_of(visit, half);
    let rejected = half.rejected.and_then(|commit| subcluster.revision_of(commit));
    let revisions = (1..=newest).rev().take(RECENT_REVISIONS).map(|number| {
        let revision = visit.app.revision_info(&subcluster, number)?;
        let result = if included::contains(&visit.app, name, half.commit, number) {
            Phrase::badge(Tone::Good, "installed")
        } else if rejected == Some(number) {
            Phrase::badge(Tone::Bad, "rejected")
        } else if installed.is_none_or(|installed| number > installed) {
            Phrase::badge(Tone::Pending, "not installed")
        } else {
            Phrase::badge(Tone::Neutral, "undone")
        };
        let cells = [
            revision_link(name, number),
            revision.subject().into(),
            visit.app.author(name, &revision).into(),
            result,
            ago(revision.time),
        ];
        Ok((revision.time, cells))
    });
    revisions.collect()
}

/// The files that the node's mail server reads in the installed release, in reading order. Blocks.
pub(super) fn files(visit: &Visit, row: &FleetRow<'_>) -> Card {
    let name = row.node();
    let subcluster = row.subcluster();
    let explore = url("explore", &[("s", &subcluster), ("node", &name)]);
    let card = Card::new("Files that it reads").action(Phrase::button(
        ButtonStyle::Plain,
        "Explore values",
        explore,
    ));
    let revision = revision_of(visit, row.own());
    let global_revision = revision_of(visit, row.half(GLOBAL));
    let node = Some(name.to_owned());
    let request = InspectionRequest { query: SiteQuery::Files, node, revision, global_revision };
    let list = match inspect(visit, subcluster, request) {
        Ok(list) => list,
        Err(reason) => return card.with(EmptyState::new("The files cannot be listed", reason)),
    };
    let link = |path: &str| {
        let (name, revision, path) = match path.strip_prefix("global/") {
            Some(inner) => (GLOBAL, global_revision, inner),
            None => (subcluster, revision, path),
        };
        let revision = revision.map(|number| number.to_string()).unwrap_or_default();
        url("files", &[("s", &name), ("r", &revision), ("path", &path)])
    };
    let cells = |ListedFile { path, included_at, problem, .. }: &ListedFile| {
        [
            match problem {
                None => Phrase::link(path, link(path)),
                Some(_) => path.into(),
            },
            included_at.as_ref().map(Phrase::from).unwrap_or_default(),
            problem.as_ref().map(Phrase::muted).unwrap_or_default(),
        ]
    };
    let (shown, links) = visit.paged(list.files.len(), FILES_PER_PAGE);
    let omitted =
        (list.omitted > 0).then(|| format!(" {} omitted.", counted(list.omitted, "file")));
    let note =
        format!("Search path: {}.{}", list.search_path.join(", "), omitted.unwrap_or_default());
    let table =
        HtmlTable::new(["File", "Included at", "Note"], list.files[shown].iter().map(cells));
    card.with(table.or_empty("No files", "Commit its configuration to this subcluster."))
        .with(links)
        .with(Paragraph::muted(note))
}

/// Runs the query of `GET /subclusters/NAME/files`. The error is a message for the page.
fn inspect(
    visit: &Visit,
    subcluster: &str,
    request: InspectionRequest,
) -> Result<FileList, String> {
    let app = visit.app.clone();
    let reports = visit.reports.clone();
    let name = subcluster.to_owned();
    let work = move || {
        let nodes = known_nodes(reports.iter().flat_map(|all| all.most_trusted_first()), &name);
        request.run(&app.store, &name, &nodes).map_err(Error::from)
    };
    // A large configuration needs as much memory as a large file.
    let work = visit.app.pools.large_reads.run_for(&visit.visitor.caller, work);
    let outcome =
        Handle::current().block_on(work).map_err(|error| Error::from(error).public().text())?;
    let answer = outcome.map_err(|error| error.public().text())?;
    let inspection = answer.map_err(|error| error.to_message().text())?;
    match inspection.result {
        InspectionResult::Files(list) => Ok(list),
        _ => Err("unexpected result".into()),
    }
}
