//! Phrases that several pages share.

use ecconfigd_api::{NodeState, RolloutPhase};
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_control::rollouts;
use ecconfigd_repository::{RevisionInfo, Snapshot};

use crate::html::{HtmlTable, Page, Paragraph, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

pub(super) fn revision_link(subcluster: &str, number: u64) -> Phrase {
    Phrase::link(
        format_args!("{subcluster} r{number}"),
        url("revision", &[("s", &subcluster), ("r", &number)]),
    )
}

pub(super) fn node_link(name: &str) -> Phrase {
    Phrase::link(name, url("node", &[("name", &name)]))
}

pub(super) fn state(row: &FleetRow<'_>) -> Phrase {
    Phrase::marked(row.state().word(), row.state().word())
}

/// The number of the revision that a node runs.
pub(super) fn revision_of(visit: &Visit, row: &FleetRow<'_>) -> Option<u64> {
    visit.app.store.get_if_open(&row.part.subcluster)?.ok()?.revision_of(row.part.commit?)
}

/// A link to the revision that a node runs.
pub(super) fn runs(visit: &Visit, row: &FleetRow<'_>) -> Phrase {
    let name = &row.part.subcluster;
    revision_of(visit, row).map_or_else(
        || format!("no revision of {name}").into(),
        |number| revision_link(name, number),
    )
}

/// The revision that caused a node's failure, and its author.
pub(super) fn culprit(visit: &Visit, row: &FleetRow<'_>) -> Phrase {
    let Some((name, facts)) = row.culprit(&visit.app).filter(|_| row.state() == NodeState::Failed)
    else {
        return Phrase::default();
    };
    let text = format!(
        "{name} r{} by {}: {}",
        facts.number,
        visit.app.author(name, &facts),
        facts.subject()
    );
    Phrase::link(text, url("revision", &[("s", &name), ("r", &facts.number)]))
}

/// Formats a Unix timestamp relative to now.
pub(super) fn ago(time: i64) -> Phrase {
    Phrase::from(match unix_now().saturating_sub(time) {
        -60..60 => "just now".to_owned(),
        seconds @ 60..7200 => format!("{} min ago", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h ago", seconds / 3600),
        _ => utc(time),
    })
}

/// The rollout status of the newest revision.
pub(super) fn rollout(snapshot: &Snapshot) -> Phrase {
    let status = rollouts::status(snapshot);
    match (status.state, status.wave.zip(status.waves)) {
        (state, Some((wave, waves))) => Phrase::marked(
            if state == RolloutPhase::Stopped { "failed" } else { "pending" },
            &format!("{} in wave {wave} of {waves}", <&str>::from(state)),
        ),
        (RolloutPhase::Running, None) => Phrase::marked("pending", "starting"),
        _ => "complete".into(),
    }
}

/// A table of revisions, each given with the name of its subcluster.
pub(super) fn revisions<'a>(
    visit: &Visit,
    all: impl IntoIterator<Item = (&'a str, RevisionInfo)>,
) -> HtmlTable {
    let row = |(name, facts): (&str, RevisionInfo)| {
        [
            revision_link(name, facts.number),
            facts.subject().into(),
            visit.app.author(name, &facts).into(),
            ago(facts.time),
        ]
    };
    HtmlTable::new(["Revision", "Message", "Author", "When"], all.into_iter().map(row))
}

/// Warns that the list of nodes may be incomplete.
pub(super) fn warn_of_unreachable_members(visit: &Visit, page: &mut Page) {
    for member in visit.reports.iter().flat_map(|reports| &reports.silent) {
        page.add(Paragraph::marked(
            "failed",
            &format!("Member {member} did not respond, so nodes that only poll it may be missing."),
        ));
    }
}
