//! How a node's files and running options differ from its release.

use ecconfigd_control::fleet::FleetRow;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::include_path::IncludeTarget;
use ecconfigd_momentum::masking::mask_patch;
use ecconfigd_repository::{BrowsedPath, MAX_TEXT, PathContent, browse};
use ecconfigd_validation::{EDITS_FILE, RUNNING_FILE, drifted_options};

use crate::html::{Card, Page, Paragraph, Phrase, Preformatted, Tone};
use crate::pages::phrases::revision_of;
use crate::visit::Visit;

/// Maximum number of drifted options shown.
const MAX_OPTIONS: usize = 500;
/// Maximum size of a saved file that is shown or compared, in bytes.
const MAX_SAVED: usize = MAX_TEXT / 8;

/// Adds a card for each kind of drift that the node reports.
pub(super) fn add(visit: &Visit, row: &FleetRow<'_>, page: &mut Page) {
    let report = &row.received.report;
    let may_read = visit.visitor.caller.sees_uncommitted(&visit.app, row.subcluster());
    let card = |heading: &str, summary: &String, differences: Option<String>| {
        let card = Card::new(heading).toned(Tone::Warning).with(Paragraph::of(summary));
        match differences.filter(|text| !text.is_empty()) {
            _ if !may_read => card
                .with(Paragraph::muted("Only those who may read the secrets see the differences.")),
            Some(text) => card.with(Preformatted { text: text.into() }),
            None => card.with(Paragraph::muted(
                Phrase::from("To see the differences, run ")
                    + Phrase::typed(format_args!("eccfg drift {}", report.node)),
            )),
        }
    };
    if let Some(files) = &report.edited {
        let patch = saved_file(visit, row, EDITS_FILE);
        let patch = patch.map(|patch| mask_patch(&String::from_utf8_lossy(&patch)));
        page.add(card("Uncommitted changes", files, patch));
    }
    if let Some(names) = &report.differs {
        let heading = "Committed (-) and running (+) options differ";
        page.add(card(heading, names, options(visit, row)));
    }
}

fn saved_file(visit: &Visit, row: &FleetRow<'_>, file: &str) -> Option<Vec<u8>> {
    let subcluster = visit.app.store.get(row.subcluster()).ok()?;
    let newest = subcluster.resolve_revision("running", None).ok()?;
    match subcluster.read_path(&newest, &format!("{}/{file}", row.node()), MAX_SAVED).ok()? {
        PathContent::File(file) => Some(file.content),
        _ => None,
    }
}

fn options(visit: &Visit, row: &FleetRow<'_>) -> Option<String> {
    let report = &row.received.report;
    let node =
        NodeProfile::new(&report.node, report.search_path.as_deref(), report.main_file.as_deref());
    let drifted = drifted_options(&saved_file(visit, row, RUNNING_FILE)?, &node, &mut |path| {
        let (half, path) = match path.strip_prefix("global/") {
            Some(inner) => (row.half(GLOBAL), inner),
            None => (row.own(), path),
        };
        let subcluster = visit.app.store.get(half.subcluster).ok()?;
        match browse::content(&subcluster, revision_of(visit, half)?, path).ok()? {
            BrowsedPath::Text(text) => Some(IncludeTarget::File(text.into())),
            BrowsedPath::Directory(names) => Some(IncludeTarget::Directory(names)),
            _ => None,
        }
    });
    Some(drifted.ok()?.iter().take(MAX_OPTIONS).map(ToString::to_string).collect())
}
