//! The data of the merged tree. Its parts refer to each other by index.
//!
//! A *segment* is a run of statements between includes. A *walk* reads the files as one group of nodes does, and gives
//! each segment a rising *rank*. Of several settings of an option, the one with the highest rank takes effect.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;

use super::search::SearchPath;
use super::source::narrow;
use super::{GapCause, NodeSet, StatementScope};
use crate::options::OptionSpec;

/// The rank or order of a segment that has not been read. Real ones start at 1.
pub(super) const UNREAD: u32 = 0;

/// The index of the top level among the stanzas.
pub(super) const ROOT: u32 = 0;

#[derive(Debug, Default)]
pub(super) struct Tree {
    pub stanzas: Vec<StanzaData>,
    pub options: Vec<OptionData>,
    /// The stanzas and the options by their key.
    pub stanza_keys: KeyMap,
    pub option_keys: KeyMap,
    pub instances: Vec<Instance>,
    pub segments: Vec<StatementRun>,
    pub includes: Vec<IncludeData>,
    /// The readings of files, which walks share as far as they are the same.
    pub reads: Vec<Read>,
    pub gaps: Vec<GapData>,
    pub walks: Vec<Walk>,
    /// The nodes of each walk.
    pub groups: Vec<NodeSet>,
    /// The walk of each node.
    pub node_walks: Vec<usize>,
    /// The nodes that read each file.
    pub readers: Vec<NodeSet>,
    /// The distinct values of [`StanzaData::nodes`].
    pub sets: Vec<NodeSet>,
}

/// 2^64 divided by the golden ratio, as in Fibonacci hashing.
const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// The key of a stanza or option in the whole tree, from the key of its parent and that of its statement.
pub(super) fn tree_key(parent: u64, statement: u64) -> u64 {
    // A statement's key is already unpredictable, so this only has to depend on the order of nesting.
    let product = parent.wrapping_mul(HASH_MULTIPLIER);
    product ^ (product >> 32) ^ statement
}

pub(super) type KeyMap<V = u32> = HashMap<u64, V, BuildHasherDefault<KeyHasher>>;

/// Uses a key as its own hash.
#[derive(Default)]
pub(super) struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, &byte| hash.rotate_left(8) ^ u64::from(byte));
    }

    fn write_u64(&mut self, key: u64) {
        self.0 = key;
    }
}

#[derive(Debug)]
pub(super) struct StanzaData {
    pub key: u64,
    pub parent: Option<u32>,
    pub depth: usize,
    pub scope: StatementScope,
    pub specs: &'static [OptionSpec],
    pub openings: Vec<Entry>,
    pub children: Vec<u32>,
    pub options: Vec<u32>,
    pub gaps: Vec<u32>,
    /// The nodes of these gaps.
    pub incomplete: NodeSet,
    /// An index into [`Tree::sets`].
    pub nodes: u32,
}

#[derive(Debug)]
pub(super) struct OptionData {
    pub key: u64,
    /// Equal for the options of one name, in any stanza.
    pub name_key: u64,
    pub specs: &'static [OptionSpec],
    pub stanza: u32,
    pub settings: Vec<Entry>,
}

/// A statement in the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub segment: u32,
    /// The index in the file's source.
    pub item: u32,
}

impl Entry {
    /// The value of an option directly follows its name.
    pub(super) fn value_item(self) -> u32 {
        self.item + 1
    }
}

/// Orders statements by when one node reads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadPosition {
    /// The rank of the statement's segment in the node's walk.
    pub(super) rank: u32,
    item: u32,
}

/// A file as included in one stanza.
#[derive(Debug, Default)]
pub(super) struct Instance {
    pub file: u32,
    pub stanza: u32,
    /// `None` until a node reads it.
    pub steps: Option<Box<[InstanceStep]>>,
    /// The number of items in the file's source.
    pub size: u32,
    /// Its latest entry in [`Tree::reads`].
    pub latest_read: Option<u32>,
    pub readers: NodeSet,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum InstanceStep {
    Segment(u32),
    Include(u32),
}

/// A run of statements between the includes of an instance.
#[derive(Debug)]
pub(super) struct StatementRun {
    pub instance: u32,
    /// Orders the segments by when any node first reads them. Starts at 1.
    pub order: u32,
}

/// An include statement of an instance, or the `Local_Changes_File` setting.
#[derive(Clone, Copy, Debug)]
pub(super) struct IncludeData {
    pub instance: u32,
    pub item: u32,
    pub stanza: u32,
    pub link: u32,
}

#[derive(Debug)]
pub(super) struct GapData {
    pub cause: GapCause,
    pub stanza: u32,
    /// `None` for a main file.
    pub include: Option<u32>,
    pub path: String,
    pub nodes: NodeSet,
}

/// How the nodes with one search path and main file read the tree.
#[derive(Debug)]
pub(super) struct Walk {
    pub path: SearchPath,
    pub main_link: u32,
    /// When each segment is last read. [`UNREAD`] or absent if it is not read.
    pub ranks: Vec<u32>,
    /// When each segment that is read repeatedly is first read.
    pub first_ranks: HashMap<u32, u32>,
    /// When each gap is last met.
    pub gap_ranks: HashMap<u32, u32>,
    /// Ranges of [`Tree::reads`].
    pub reads: Vec<Range<u32>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Read {
    pub instance: u32,
    pub include: Option<u32>,
    pub depth: u8,
}

impl Walk {
    /// Orders statements by when they are first read.
    pub(super) fn first_rank(&self, entry: Entry) -> Option<ReadPosition> {
        let last = self.rank(entry)?;
        let rank = self.first_ranks.get(&entry.segment).copied().unwrap_or(last.rank);
        Some(ReadPosition { rank, ..last })
    }

    /// Orders statements by when they are last read.
    pub(super) fn rank(&self, entry: Entry) -> Option<ReadPosition> {
        let &last = self.ranks.get(entry.segment as usize)?;
        (last != UNREAD).then_some(ReadPosition { rank: last, item: entry.item })
    }

    /// The index of the setting that takes effect.
    pub(super) fn winner(&self, settings: &[Entry]) -> Option<usize> {
        let ranked = settings
            .iter()
            .enumerate()
            .filter_map(|(index, &entry)| Some((self.rank(entry)?, index)));
        ranked.max().map(|(_, index)| index)
    }
}

impl Tree {
    /// Sorts settings, options and stanzas by when any node first reads them. They were added in another order, because
    /// a file is expanded as a whole before the files that it includes.
    pub(super) fn sort_by_first_reading(&mut self) {
        let order = |entry: &Entry| (self.segments[entry.segment as usize].order, entry.item);
        for option in &mut self.options {
            option.settings.sort_by_key(order);
        }
        for stanza in &mut self.stanzas {
            stanza.openings.sort_by_key(order);
        }

        let first_openings: Vec<_> =
            self.stanzas.iter().map(|stanza| stanza.openings.first().map(order)).collect();
        let first_setting =
            |&option: &u32| self.options[option as usize].settings.first().map(order);
        for stanza in &mut self.stanzas {
            stanza.children.sort_by_key(|&child| first_openings[child as usize]);
            stanza.options.sort_by_key(first_setting);
        }
    }

    /// Gives each stanza the nodes that read any of its openings. Most stanzas have equal sets, which are stored once.
    pub(super) fn assign_stanza_nodes(&mut self, all: &NodeSet) {
        let mut known = HashMap::new();
        for stanza in &mut self.stanzas {
            let mut readers = stanza.openings.iter().map(|opening| {
                let instance = self.segments[opening.segment as usize].instance;
                &self.instances[instance as usize].readers
            });
            // Only the top level has no opening.
            let mut set = Cow::Borrowed(readers.next().unwrap_or(all));
            for further in readers {
                *set.to_mut() |= further;
            }
            stanza.nodes = *known
                .entry(set)
                .or_insert_with_key(|set| push(&mut self.sets, NodeSet::clone(set)));
        }
    }

    pub(super) fn instance_of(&self, entry: Entry) -> &Instance {
        &self.instances[self.segments[entry.segment as usize].instance as usize]
    }
}

/// Appends a value and returns its index.
pub(super) fn push<T>(values: &mut Vec<T>, value: T) -> u32 {
    values.push(value);
    narrow(values.len() - 1)
}
