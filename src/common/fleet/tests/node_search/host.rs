//! A mail server, its live directory, and what each release does to it. A second daemon may run beside it.

use ecconfigd_api::{NumberedCommit, Release};
use ecconfigd_fleet::node::{Daemon, NodeTree, TreeEdits};
use ecconfigd_git::protocol::Id;

/// What `eccfg bootstrap` finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// The mail server runs the directory's files, which are those of the stable release.
    Identical,
    /// It runs the directory's files, which differ from the stable release.
    Edited,
    /// The directory is empty, and the mail server has not been started.
    New,
    /// The directory is empty, and the mail server runs other files.
    Elsewhere,
    /// It runs the host's own files, whose snapshot has a placeholder commit. The directory has the stable release.
    Adopted,
}

impl Start {
    /// Whether the node starts with a snapshot of what the mail server runs.
    pub fn has_snapshot(self) -> bool {
        !matches!(self, Self::New | Self::Elsewhere)
    }
}

/// What files do to the mail server, mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Effect {
    /// They pass the health check, but lack the site's configuration.
    Templates,
    Good,
    /// It passes the health check, but relays for anybody, which only the probe finds.
    Open,
    /// It dies within the bake time.
    Late,
    /// It dies at the load.
    Bad,
    /// It keeps running its previous files, and does not start with these.
    Refused,
    /// The same, but the configuration check finds them.
    Invalid,
}

/// The daemon that runs beside the one on which the files have their effect. Only a person can start it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Neighbor {
    None,
    /// It has its own copy of its files.
    Filter,
    /// It reads the live directory, and the other one has a copy.
    MailServer,
}

#[derive(Debug)]
pub struct Scenario {
    pub start: Start,
    pub can_restart: bool,
    pub neighbor: Neighbor,
    /// Whether a release that is not stable comes in a wave, and not in a direct rollout.
    pub has_waves: bool,
    /// The effect of each release.
    pub effects: Vec<Effect>,
}

impl Scenario {
    pub fn daemons(&self) -> Vec<Daemon> {
        let main = |reads_live| Daemon { reads_live, can_restart: self.can_restart };
        let neighbor = |reads_live| Daemon { reads_live, can_restart: false };
        match self.neighbor {
            Neighbor::None => vec![main(true)],
            Neighbor::Filter => vec![neighbor(false), main(true)],
            Neighbor::MailServer => vec![main(false), neighbor(true)],
        }
    }

    /// The index of the daemon on which the files have their effect.
    pub fn main_daemon(&self) -> usize {
        usize::from(self.neighbor == Neighbor::Filter)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Edit {
    Good,
    Bad,
    Late,
    /// It works, but does not merge with any other release.
    Conflicting,
}

pub const EDITS: [Edit; 4] = [Edit::Good, Edit::Bad, Edit::Late, Edit::Conflicting];
/// Stands for the working configuration that a mail server had elsewhere.
pub const EARLIER: u8 = 7;

/// The content of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Files {
    pub release: u8,
    pub edit: Option<Edit>,
}

impl Files {
    pub fn of(release: u8) -> Self {
        Self { release, edit: None }
    }

    pub fn tree(self) -> NodeTree {
        let edits = self.edit.map(|edit| TreeEdits { id: id(edit as u8), are_tracked: true });
        NodeTree {
            release: release(self.release),
            files: id(self.release),
            edits,
            is_foreign: false,
        }
    }

    pub fn from_tree(tree: NodeTree) -> Self {
        let number = |id: Id| id.as_bytes()[0] - 1;
        Self {
            release: number(tree.files),
            edit: tree.edits.map(|edits| EDITS[usize::from(number(edits.id))]),
        }
    }

    /// Differs for all files, and is below 64.
    pub fn number(self) -> u8 {
        self.release * 8 + self.edit.map_or(7, |edit| edit as u8)
    }

    /// The name of a snapshot of these files.
    pub fn copy(self) -> Id {
        id(self.number())
    }
}

pub fn id(number: u8) -> Id {
    Id::from_bytes([number + 1; 20])
}

pub fn release(number: u8) -> Release {
    // A placeholder commit has the number of the release that the node started with.
    let revision = if number == EARLIER { 1 } else { u64::from(number) + 1 };
    let own = NumberedCommit { commit: id(number), revision };
    Release { own, global: NumberedCommit { commit: id(100), revision: 1 } }
}

/// A set of releases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Releases(u8);

impl Releases {
    pub fn has(self, release: u8) -> bool {
        self.0 & (1 << release) != 0
    }

    pub fn add(&mut self, release: u8) {
        self.0 |= 1 << release;
    }

    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub fn iter(self) -> impl Iterator<Item = u8> {
        (0..8).filter(move |release| self.has(*release))
    }
}

impl FromIterator<u8> for Releases {
    fn from_iter<T: IntoIterator<Item = u8>>(releases: T) -> Self {
        Self(releases.into_iter().fold(0, |set, release| set | 1 << release))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NeighborState {
    pub loaded: Files,
    pub is_up: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Host {
    pub live: Files,
    /// Whether a person has written to the live directory since the node replaced it.
    pub is_touched: bool,
    pub loaded: Files,
    /// Whether `loaded` has something that a person has written.
    pub is_loaded_by_hand: bool,
    pub is_up: bool,
    /// Whether a person has started it since the node's last health check.
    pub is_start_unseen: bool,
    /// Whether a backend is down, which fails the health check.
    pub has_outage: bool,
    /// A release that has stopped working here, as when its certificate is deleted.
    pub broken: Option<u8>,
    /// A release whose snapshots somebody has deleted.
    pub lost: Option<u8>,
    pub neighbor: Option<NeighborState>,
    /// The files of the daemon that does not read the live directory.
    pub copy: Option<Files>,
}

impl Host {
    pub fn new(scenario: &Scenario) -> Self {
        let start = scenario.start;
        let has_neighbor = scenario.neighbor != Neighbor::None;
        let live = Files { release: 0, edit: (start == Start::Edited).then_some(Edit::Good) };
        let runs_live = matches!(start, Start::Identical | Start::Edited);
        Self {
            live,
            // As after a commit on the node, the directory has files that the node has not installed.
            is_touched: start == Start::Adopted,
            loaded: if runs_live { live } else { Files::of(EARLIER) },
            is_loaded_by_hand: false,
            is_up: start != Start::New,
            is_start_unseen: false,
            has_outage: false,
            broken: None,
            lost: None,
            neighbor: has_neighbor.then_some(NeighborState { loaded: live, is_up: true }),
            copy: has_neighbor.then_some(live),
        }
    }

    pub fn effect(&self, scenario: &Scenario, files: Files) -> Effect {
        let of_release = match files.release {
            release if Some(release) == self.broken => Effect::Bad,
            EARLIER => Effect::Good,
            release => scenario.effects[usize::from(release)],
        };
        of_release.max(match files.edit {
            None => Effect::Templates,
            Some(Edit::Good | Edit::Conflicting) => Effect::Good,
            Some(Edit::Bad) => Effect::Bad,
            Some(Edit::Late) => Effect::Late,
        })
    }

    pub fn is_neighbor_down(&self) -> bool {
        self.neighbor.is_some_and(|neighbor| !neighbor.is_up)
    }

    pub fn is_healthy(&self) -> bool {
        self.is_up && !self.has_outage && !self.is_neighbor_down()
    }

    pub fn needs_person(&self, scenario: &Scenario) -> bool {
        !self.is_up && !scenario.can_restart
    }

    /// What the main daemon and its neighbor read when they start.
    pub fn next_files(&self, scenario: &Scenario) -> (Files, Files) {
        let copy = self.copy.unwrap_or(self.live);
        if scenario.neighbor == Neighbor::MailServer {
            (copy, self.live)
        } else {
            (self.live, copy)
        }
    }

    pub fn restart(&mut self, scenario: &Scenario) {
        self.loaded = self.next_files(scenario).0;
        self.is_loaded_by_hand = self.is_touched;
        self.is_up = self.effect(scenario, self.loaded) < Effect::Bad;
    }

    /// Returns whether the command succeeds. It does for files that then kill the mail server.
    pub fn reload(&mut self, scenario: &Scenario) -> bool {
        let is_accepted =
            self.is_up && self.effect(scenario, self.next_files(scenario).0) < Effect::Refused;
        if is_accepted {
            self.restart(scenario);
        }
        is_accepted
    }

    pub fn start_neighbor(&mut self, scenario: &Scenario) {
        let loaded = self.next_files(scenario).1;
        self.neighbor = self.neighbor.map(|_| NeighborState { loaded, is_up: true });
    }

    pub fn write(&mut self, files: Files) {
        self.live = files;
        self.is_touched = true;
    }
}
