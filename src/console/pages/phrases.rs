//! Phrases that several pages share.

use ecconfigd_api::{NodeHold, NodeState};
use ecconfigd_base::time::unix_now;
use ecconfigd_control::fleet::InstalledCommit;

pub(super) use super::rollouts::{outcome, rollout_badge};
use crate::html::{Notice, Page, Phrase, Tone};
use crate::parameters::url;
use crate::visit::Visit;

pub(super) fn revision_link(subcluster: &str, number: u64) -> Phrase {
    Phrase::link(
        format_args!("{subcluster} r{number}"),
        url("revision", &[("s", &subcluster), ("r", &number)]),
    )
}

pub(super) fn node_tone(state: NodeState) -> Tone {
    match state {
        NodeState::Failed | NodeState::Unhealthy => Tone::Bad,
        NodeState::Offline | NodeState::Conflict | NodeState::Drift | NodeState::Restart => {
            Tone::Warning
        }
        NodeState::Behind => Tone::Active,
        NodeState::Pending => Tone::Pending,
        NodeState::Held | NodeState::Unknown => Tone::Neutral,
        NodeState::Ok => Tone::Good,
    }
}

/// A node's state, with the same word as in `eccfg nodes`.
pub(super) fn node_badge(state: NodeState) -> Phrase {
    Phrase::badge(node_tone(state), state.word())
}

/// Who has held a node, until when and why. Completes the phrase "held".
pub(super) fn hold_details(hold: &NodeHold) -> Phrase {
    let mut details = Phrase::from("by ") + &hold.by;
    if let Some(expires) = hold.expires {
        details = details + " until " + Phrase::time(expires.cast_signed());
    }
    if let Some(reason) = &hold.reason {
        details = details + ": " + reason;
    }
    details
}

pub(super) fn node_link(name: &str) -> Phrase {
    Phrase::link(name, url("node", &[("name", &name)]))
}

/// The number of the revision that a node has checked out.
pub(super) fn revision_of(visit: &Visit, half: InstalledCommit<'_>) -> Option<u64> {
    visit.app.store.get_if_open(half.subcluster)?.ok()?.revision_of(half.commit)
}

/// A link to the revision that a node has checked out.
pub(super) fn runs(visit: &Visit, half: InstalledCommit<'_>) -> Phrase {
    let name = half.subcluster;
    revision_of(visit, half).map_or_else(
        || format!("no revision of {name}").into(),
        |number| revision_link(name, number),
    )
}

/// Formats a Unix timestamp relative to now.
pub(super) fn ago(time: i64) -> Phrase {
    let text = match unix_now().saturating_sub(time) {
        -60..60 => "just now".to_owned(),
        seconds @ 60..7200 => format!("{} min ago", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h ago", seconds / 3600),
        seconds @ 172_800..2_592_000 => format!("{} days ago", seconds / 86_400),
        _ => return Phrase::time(time),
    };
    Phrase::relative_time(&text, time)
}

/// Warns that the list of nodes may be incomplete.
pub(super) fn warn_of_unreachable_members(visit: &Visit, page: &mut Page) {
    for member in visit.reports.iter().flat_map(|reports| &reports.silent) {
        page.add(Notice::new(
            Tone::Bad,
            format!("Member {member} did not respond, so nodes that only poll it may be missing."),
        ));
    }
}
