//! What needs attention, how it is ranked, and the verdict that sums it up.

use ecconfigd_api::NodeState;

use crate::html::{Card, Page, Paragraph, Phrase, Tone};
use crate::parameters::url;

/// Maximum number of cards of one kind, so that one kind cannot push the others out of sight.
const MAX_PER_KIND: usize = 3;

/// The kinds of incidents, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IncidentKind {
    StoppedRollout,
    FailedNodes,
    UnhealthyNodes,
    Server,
    Subcluster,
    BlockedRollout,
    Settings,
    Nodes(NodeState),
    PausedRollout,
    Certificate,
    Receiver,
    Proposal,
    ScheduledChange,
}

impl IncidentKind {
    pub(super) fn of_nodes(state: NodeState) -> Self {
        if state == NodeState::Unhealthy { Self::UnhealthyNodes } else { Self::Nodes(state) }
    }

    pub(super) fn tone(self) -> Tone {
        match self {
            Self::ScheduledChange => Tone::Pending,
            _ if self <= Self::Settings => Tone::Bad,
            _ => Tone::Warning,
        }
    }

    /// A sentence such as `2 rollouts have stopped`. `adjective` is empty, or a word and a space.
    pub(super) fn sentence(self, count: usize, adjective: &str) -> String {
        let inflect = |singular, plural| if count == 1 { singular } else { plural };
        let has = inflect("has", "have");
        let is = inflect("is", "are");
        let needs = inflect("needs", "need");
        let (noun, verb, rest) = match self {
            Self::StoppedRollout => ("rollout", has, "stopped"),
            Self::FailedNodes => ("node", has, "failed"),
            Self::UnhealthyNodes => ("node", is, "unhealthy"),
            Self::Server => ("server", needs, "attention"),
            Self::Subcluster => ("subcluster", is, "unavailable"),
            Self::BlockedRollout => ("rollout", is, "blocked"),
            Self::Settings => return "The settings are invalid".to_owned(),
            Self::Nodes(NodeState::Conflict) => ("node name", is, "used by several machines"),
            Self::Nodes(NodeState::Drift) => ("node", has, "drifted"),
            Self::Nodes(NodeState::Restart) => ("node", needs, "a restart"),
            Self::Nodes(state) => ("node", is, state.word()),
            Self::PausedRollout => ("rollout", is, "paused"),
            Self::Certificate => ("certificate", is, "due for renewal"),
            Self::Receiver => ("notification receiver", is, "failing"),
            Self::Proposal => ("proposal", needs, "approval"),
            Self::ScheduledChange => ("change", is, "scheduled"),
        };
        let plural = inflect("", "s");
        format!("{count} {adjective}{noun}{plural} {verb} {rest}")
    }

    /// The page that lists the incidents of this kind.
    pub(super) fn list(self) -> String {
        let nodes = |state: NodeState| url("nodes", &[("state", &state.word())]);
        match self {
            Self::FailedNodes => nodes(NodeState::Failed),
            Self::UnhealthyNodes => nodes(NodeState::Unhealthy),
            Self::Nodes(state) => nodes(state),
            Self::Server | Self::Certificate => url("members", &[]),
            Self::Receiver => url("notifications", &[]),
            Self::Subcluster | Self::Settings => url("files", &[]),
            Self::StoppedRollout | Self::BlockedRollout | Self::PausedRollout => {
                url("rollouts", &[])
            }
            Self::Proposal | Self::ScheduledChange => url("changes", &[]),
        }
    }
}

/// Something that needs attention.
pub(super) struct Incident<'a> {
    kind: IncidentKind,
    /// How many nodes, rollouts or other things it is about.
    count: usize,
    /// Called only if the card is shown, because it may read a repository.
    card: Box<dyn FnOnce() -> Card + 'a>,
}

impl<'a> Incident<'a> {
    pub(super) fn new(kind: IncidentKind, card: impl FnOnce() -> Card + 'a) -> Self {
        Self { kind, count: 1, card: Box::new(card) }
    }

    pub(super) fn counting(self, count: usize) -> Self {
        Self { count, ..self }
    }
}

/// Sums up the most severe kind of incident.
pub(super) fn verdict(incidents: &[Incident<'_>]) -> String {
    let worst = incidents.iter().map(|incident| incident.kind).min();
    let Some(kind) = worst.filter(|kind| *kind != IncidentKind::ScheduledChange) else {
        return "No problems found".to_owned();
    };
    let same = incidents.iter().filter(|incident| incident.kind == kind);
    kind.sentence(same.map(|incident| incident.count).sum(), "")
}

/// Adds the first cards of each kind, most severe first, and a link to the rest. Blocks.
pub(super) fn add_cards(page: &mut Page, mut incidents: Vec<Incident<'_>>) {
    incidents.sort_by_key(|incident| (incident.kind, std::cmp::Reverse(incident.count)));
    while let Some(kind) = incidents.first().map(|incident| incident.kind) {
        let mut same =
            incidents.drain(..incidents.partition_point(|incident| incident.kind == kind));
        for incident in same.by_ref().take(MAX_PER_KIND) {
            page.add((incident.card)().toned(kind.tone()));
        }
        let more: usize = same.map(|incident| incident.count).sum();
        if more > 0 {
            page.add(Paragraph::links([Phrase::link(kind.sentence(more, "more "), kind.list())]));
        }
    }
}
