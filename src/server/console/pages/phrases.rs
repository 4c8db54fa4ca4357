//! Phrases that several pages share.

use ecconfigd_api::{NodeHold, NodeState};
use ecconfigd_base::time::unix_now;
use ecconfigd_control::fleet::InstalledCommit;

pub(super) use super::rollouts::{outcome, rollout_badge};
use crate::html::{Notice, Page, Phrase, Tone};
use crate::parameters::url;
use crate::visit::Visit;

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const MONTH: i64 = 30 * DAY;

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
    visit.app.store.get(half.subcluster).ok()?.revision_of(half.commit)
}

/// A link to the revision that a node has checked out.
pub(super) fn runs(visit: &Visit, half: InstalledCommit<'_>) -> Phrase {
    let name = half.subcluster;
    match revision_of(visit, half) {
        Some(number) => revision_link(name, number),
        None => format!("no revision of {name}").into(),
    }
}

/// A duration of at least a minute. Hours and days start at two, because rounding down to one would be too coarse.
pub(super) fn rough_duration(seconds: i64) -> String {
    if seconds < 2 * HOUR {
        format!("{} min", seconds / MINUTE)
    } else if seconds < 2 * DAY {
        format!("{} h", seconds / HOUR)
    } else {
        format!("{} days", seconds / DAY)
    }
}

/// Formats a Unix timestamp relative to now.
pub(super) fn ago(time: i64) -> Phrase {
    let text = match unix_now().saturating_sub(time) {
        seconds if (-MINUTE..MINUTE).contains(&seconds) => "just now".to_owned(),
        seconds @ MINUTE..MONTH => format!("{} ago", rough_duration(seconds)),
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
