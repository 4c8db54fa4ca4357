//! Builds the merged tree within a budget. What exceeds the budget becomes a gap.
//!
//! - A *walk* follows the includes from the main file, for all nodes with the same search path and main file.
//! - A *link* has all that an include can resolve to. On one search path it gives a *target*: a file, or the files of a
//!   directory or pattern.
//! - An *instance* is a file as included in one stanza. The first walk to reach it *expands* it, which adds its
//!   statements to the tree.
//! - A *segment* is a run of statements between the includes of an instance. Each walk gives the segments rising
//!   *ranks* as it reads them, and the setting with the highest rank takes effect.
//! - A *shared reading* records what one walk read below an include, so that later walks can *replay* it without
//!   visiting the files. The include is *shareable* if that gives every walk the right result.
//! - A *gap* records included text that is unknown, such as a missing file.
//!
//! Except for a rank, a `u32` named after one of these, or after a file, stanza or include, indexes their list.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::rc::Rc;

use ecconfigd_momentum::masking::mask;

use super::search::{Inventory, Linker, SearchPath};
use super::source::{ItemKind, LOCAL_CHANGES_FILE, Source, narrow, option_key};
use super::tree::{
    Entry, GapData, IncludeData, Instance, InstanceStep, OptionData, ROOT, Read, StanzaData,
    StatementRun, Tree, UNREAD, Walk, push, tree_key,
};
use super::{GapCause, NO_MAIN_FILE, NodeSet, Nodes, StatementScope};
use crate::options::{OptionScope, OptionSpec, specs};

/// The key of the top level, from which all other keys are derived.
const ROOT_KEY: u64 = 0;
/// Maximum nesting depth of includes.
const MAX_INCLUDE_DEPTH: usize = 32;
/// Maximum nesting depth of the stanza around an include.
const MAX_STANZA_DEPTH: usize = 32;
/// Maximum size of the tree, in names and values.
const MAX_ITEMS: usize = 1_000_000;
/// The length of text that counts as another item, in bytes.
const ITEM_TEXT: usize = 64;
/// Maximum product of the items and the walks, which bounds the cost of finding all winners.
const MAX_ITEM_WALKS: usize = 500_000_000;
/// Maximum number of options, stanzas and includes in the tree. Each takes about 200 bytes, and more to compare.
const MAX_STATEMENTS: usize = 150_000;
/// Maximum number of pairs of a file and a stanza that includes it.
const MAX_INSTANCES: usize = 100_000;
/// The number of gaps after which each stanza gets only one more.
const MAX_GAPS: usize = 10_000;
/// Maximum number of files, includes and segments that one walk visits, and that all walks visit together.
const MAX_WALK_STEPS: usize = 500_000;
const MAX_STEPS: usize = 8_000_000;
/// The number of segments that a node's own files typically add.
const SPARE_RANKS: usize = 32;
/// How many ranks that a walk keeps count as one step.
const RANKS_PER_STEP: usize = 4;
/// The cost of recording a gap, in steps.
const GAP_COST: usize = 16;
/// Maximum length of the path that a gap keeps, in bytes.
const MAX_GAP_PATH: usize = 256;
/// Maximum length of the part of a path that is searched for a password, in bytes.
const MAX_MASKED_PATH: usize = 4 * MAX_GAP_PATH;
/// Maximum number of entries in [`Builder::documented`].
const MAX_REMEMBERED_NAMES: usize = 4096;

/// What a tree contains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Everything,
    /// Only the includes, as if they were all at the top level.
    Includes,
}

/// Builds the tree. `main_file` overrides that of the nodes.
pub(super) fn build(
    linker: &mut Linker<'_>,
    nodes: &Nodes,
    main_file: Option<&str>,
    detail: Detail,
) -> Tree {
    let mut builder = Builder::new(linker, detail);
    // Nodes with the same search path and main file read the same files, so they share one walk.
    let mut profiles = Vec::new();
    let mut indexes = HashMap::new();
    for node in nodes.all().iter() {
        let path = builder.linker.search_path(&nodes[node].search_path);
        let profile = (path, main_file.unwrap_or(&nodes[node].main_file));
        let index = *indexes.entry(profile.clone()).or_insert(profiles.len());
        if index == profiles.len() {
            profiles.push(profile);
            builder.tree.groups.push(NodeSet::default());
        }
        builder.tree.groups[index].insert(node);
        builder.tree.node_walks.push(index);
    }

    // Finding the settings that take effect visits the items once for each walk, so more walks allow fewer items.
    builder.max_items = MAX_ITEMS.min(MAX_ITEM_WALKS / profiles.len().max(1));
    for (path, main_file) in profiles {
        builder.walk(path, main_file);
    }
    builder.finish(nodes)
}

struct Builder<'l, 'i> {
    inventory: &'i Inventory,
    linker: &'l mut Linker<'i>,
    tree: Tree,
    detail: Detail,
    /// The instance of each file in each stanza.
    instances: HashMap<(u32, u32), u32>,
    /// The instances of each target in each stanza.
    lists: HashMap<(u32, u32), Rc<[u32]>>,
    /// The latest target of each include with its instances, which saves most lookups in `lists`.
    latest_targets: Vec<Option<(u32, Rc<[u32]>)>>,
    gaps: HashMap<GapKey, u32>,
    /// A site repeats a few dozen names thousands of times.
    documented: HashMap<&'i str, Documented>,
    shared: BTreeMap<ReadingKey, SharedReading>,
    segments_read: u32,
    items: usize,
    statements: usize,
    max_items: usize,
    /// The steps of the budget that all walks have used.
    work: usize,
}

/// Walks that meet gaps with equal keys share one gap.
#[derive(PartialEq, Eq, Hash)]
enum GapKey {
    /// One for each stanza. Once the budget is spent, every further include would otherwise add a gap.
    Limit {
        stanza: u32,
    },
    Include {
        cause: GapCause,
        include: u32,
        file: Option<u32>,
    },
    /// A main file that is not found is identified by its link.
    MainFile {
        cause: GapCause,
        file_or_link: u32,
    },
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReadingKey {
    include: u32,
    target: u32,
    /// Each [`Read`] records its depth, so it cannot be reused at another one.
    depth: usize,
}

/// What the option table says about a name.
#[derive(Clone, Copy)]
struct Documented {
    scope: Option<OptionScope>,
    specs: &'static [OptionSpec],
}

/// The files below an include, if no search path can change them. Only the first walk reads them one by one, so that
/// thousands of files are not visited again for each of hundreds of nodes.
struct SharedReading {
    /// A range of [`Tree::reads`].
    reads: Range<u32>,
    /// A range of [`Tree::segments`]. Each is read once, in the sequence of [`StatementRun::order`].
    segments: Range<usize>,
    /// The order of the segment that was read before these.
    order_before: u32,
    /// The nodes of the later walks.
    readers: NodeSet,
}

/// A walk in progress.
struct Walker<'m> {
    walk: Walk,
    main_file: &'m str,
    nodes: NodeSet,
    /// The files that are being read.
    open_files: Vec<u32>,
    rank: u32,
    /// The value of [`Builder::work`] at which this walk's budget ends.
    work_limit: usize,
    /// Whether the files since the innermost open include could be a [`SharedReading`]: they have no gap, none was read
    /// before, and none was found along the search path.
    is_shareable: bool,
}

impl SharedReading {
    fn cost(&self) -> usize {
        self.reads.len() + self.segments.len()
    }

    /// Gives the walker the ranks and reads that it would get from visiting the files.
    fn replay(&mut self, walker: &mut Walker<'_>, all_segments: &[StatementRun]) {
        for segment in self.segments.clone() {
            // `order - order_before` is the position of the segment within this reading, starting at 1.
            let rank = walker.rank + all_segments[segment].order - self.order_before;
            walker.set_rank(segment, rank, all_segments.len());
        }
        walker.rank += narrow(self.segments.len());
        walker.walk.reads.push(self.reads.clone());
        // These reads lie before those of the enclosing include, which therefore has no single range to share.
        walker.is_shareable = false;
        self.readers |= &walker.nodes;
    }
}

impl Walker<'_> {
    /// Records when the walk reads a segment. If it reads one repeatedly, the last rank decides which setting wins. The
    /// first is kept too, because it determines the order of stanzas.
    #[inline]
    fn set_rank(&mut self, segment: usize, rank: u32, segment_count: usize) {
        let ranks = &mut self.walk.ranks;
        if ranks.len() <= segment {
            // The spare room saves a copy when the node's own files add segments.
            ranks.resize(segment_count + SPARE_RANKS, UNREAD);
        }
        let earlier = std::mem::replace(&mut ranks[segment], rank);
        if earlier != UNREAD {
            self.walk.first_ranks.entry(narrow(segment)).or_insert(earlier);
        }
    }
}

impl<'l, 'i> Builder<'l, 'i> {
    fn new(linker: &'l mut Linker<'i>, detail: Detail) -> Self {
        let mut builder = Self {
            inventory: linker.inventory,
            linker,
            tree: Tree::default(),
            detail,
            instances: HashMap::new(),
            lists: HashMap::new(),
            latest_targets: Vec::new(),
            gaps: HashMap::new(),
            documented: HashMap::new(),
            shared: BTreeMap::new(),
            segments_read: 0,
            items: 0,
            statements: 0,
            max_items: 0,
            work: 0,
        };
        builder.add_stanza(ROOT_KEY, None, StatementScope::Stanza(OptionScope::Global), &[]);
        builder
    }

    /// Reads the files of the next group of nodes in the mail server's order, and ranks their statements.
    fn walk(&mut self, path: SearchPath, main_file: &str) {
        let main_link = self.linker.main_file(main_file);
        let target = self.linker.resolved.get(main_link).resolve(&path);
        let mut walker = Walker {
            walk: Walk {
                path,
                main_link,
                ranks: Vec::new(),
                first_ranks: HashMap::new(),
                gap_ranks: HashMap::new(),
                reads: Vec::new(),
            },
            main_file,
            // Each group gets one walk, in order, so the number of finished walks is the index of this group.
            nodes: self.tree.groups[self.tree.walks.len()].clone(),
            open_files: Vec::new(),
            rank: 0,
            work_limit: MAX_STEPS.min(self.work + MAX_WALK_STEPS),
            is_shareable: false,
        };
        match target {
            Ok(target) => self.read_target(&mut walker, target, None),
            Err(_) if main_file == NO_MAIN_FILE => {}
            Err(GapCause::Missing) => self.add_gap(&mut walker, GapCause::NoMainFile, None, None),
            Err(cause) => self.add_gap(&mut walker, cause, None, None),
        }
        self.read_local_changes(&mut walker);
        // The ranks take memory even for the segments that this walk skipped.
        self.work += walker.walk.ranks.len() / RANKS_PER_STEP;
        self.tree.walks.push(walker.walk);
    }

    /// Reads the file that the option `Local_Changes_File` names, as if it were included after everything else.
    ///
    /// The file exists only after `config writeback`, and usually outside the repository, so its absence is no gap.
    fn read_local_changes(&mut self, walker: &mut Walker<'_>) {
        let key = tree_key(ROOT_KEY, option_key(LOCAL_CHANGES_FILE));
        let Some(&option) = self.tree.option_keys.get(&key) else { return };
        let settings = &self.tree.options[option as usize].settings;
        self.work += settings.len();
        let Some(entry) = walker.walk.winner(settings).map(|index| settings[index]) else { return };
        let instance = self.tree.segments[entry.segment as usize].instance;
        let file = self.tree.instances[instance as usize].file;
        if self.inventory.source(file).text(entry.value_item()).is_empty() {
            return;
        }

        let include = self.add_include(instance, entry.value_item(), ROOT);
        let link = self.tree.includes[include as usize].link;
        if let Ok(target) = self.linker.resolved.get(link).resolve(&walker.walk.path) {
            self.read_target(walker, target, Some(include));
        }
    }

    /// Reads the files that an include names, or records a gap if it finds none.
    ///
    /// If these files and all that they include are the same on every search path, the first walk saves the result as a
    /// [`SharedReading`], and later walks replay it instead of visiting each file.
    fn read_include(&mut self, walker: &mut Walker<'_>, include: u32) {
        let link = self.linker.resolved.get(self.tree.includes[include as usize].link);
        let target = match link.resolve(&walker.walk.path) {
            Ok(target) => target,
            Err(cause) => return self.add_gap(walker, cause, Some(include), None),
        };
        // The flag is reused for this include below, so its value for the enclosing include is set aside.
        let is_outer_shareable = walker.is_shareable && !link.uses_search_path();
        let key = ReadingKey { include, target, depth: walker.open_files.len() };
        if let Some(shared) = self.shared.get_mut(&key)
            && self.work + shared.cost() <= walker.work_limit
        {
            self.work += shared.cost();
            return shared.replay(walker, &self.tree.segments);
        }

        // What the reading appends to the tree from here on is what later walks can replay.
        let first_read = narrow(self.tree.reads.len());
        let first_segment = self.tree.segments.len();
        let order_before = self.segments_read;
        walker.is_shareable = true;
        self.read_target(walker, target, Some(include));
        let reads = first_read..narrow(self.tree.reads.len());
        if walker.is_shareable && reads.len() > 1 {
            let segments = first_segment..self.tree.segments.len();
            let readers = NodeSet::default();
            self.shared.insert(key, SharedReading { reads, segments, order_before, readers });
        }
        walker.is_shareable &= is_outer_shareable;
    }

    /// Reads each file of a target, and records a gap for those that cannot be read. `include` is `None` for a main
    /// file.
    fn read_target(&mut self, walker: &mut Walker<'_>, target: u32, include: Option<u32>) {
        let Some(instances) = self.instances_of(target, include) else {
            return self.add_gap(walker, GapCause::Limit, include, None);
        };
        for &instance in &*instances {
            if self.work > walker.work_limit {
                return self.add_gap(walker, GapCause::Limit, include, None);
            }
            self.work += 1;
            if let Err(cause) = self.read_instance(walker, instance, include) {
                let file = self.tree.instances[instance as usize].file;
                self.add_gap(walker, cause, include, Some(file));
            }
        }
    }

    /// Ranks the statements of an instance and follows its includes. The first walk to get here also expands it.
    fn read_instance(
        &mut self,
        walker: &mut Walker<'_>,
        id: u32,
        include: Option<u32>,
    ) -> Result<(), GapCause> {
        let Instance { file, ref steps, .. } = self.tree.instances[id as usize];
        if walker.open_files.contains(&file) {
            return Err(GapCause::Cycle);
        }
        if walker.open_files.len() == MAX_INCLUDE_DEPTH {
            return Err(GapCause::Limit);
        }
        if steps.is_none() {
            self.expand(id)?;
        } else {
            // `read_include` saves the segments that an include appends to the tree, so that later walks can replay
            // them. This instance appended its segments earlier, so a replay would miss this reading of them.
            walker.is_shareable = false;
        }
        self.record_read(walker, id, include);

        let instance = &mut self.tree.instances[id as usize];
        if instance.size == 0 {
            // A file without statements is either unreadable or really empty.
            return match self.inventory.source(file).unreadable {
                Some(cause) => Err(cause),
                None => Ok(()),
            };
        }
        // The check for cycles ensures that nothing needs the steps until they are put back.
        let steps = instance.steps.take().unwrap_or_default();
        self.work += steps.len();
        walker.open_files.push(file);
        for &step in &steps {
            match step {
                InstanceStep::Segment(segment) => self.assign_next_rank(walker, segment as usize),
                InstanceStep::Include(nested) => self.read_include(walker, nested),
            }
        }
        walker.open_files.pop();
        self.tree.instances[id as usize].steps = Some(steps);
        Ok(())
    }

    /// Appends the instance `id` to the files that this walk has read. Most walks read the same files in the same
    /// order, so they share the records in [`Tree::reads`] and keep only ranges of them.
    fn record_read(&mut self, walker: &mut Walker<'_>, id: u32, include: Option<u32>) {
        let instance = &mut self.tree.instances[id as usize];
        instance.readers |= &walker.nodes;
        let depth = u8::try_from(walker.open_files.len()).unwrap_or(u8::MAX);
        let read = Read { instance: id, include, depth };
        let index = match instance.latest_read {
            Some(latest) if self.tree.reads[latest as usize] == read => latest,
            _ => push(&mut self.tree.reads, read),
        };
        instance.latest_read = Some(index);
        match walker.walk.reads.last_mut() {
            Some(range) if range.end == index => range.end += 1,
            _ => walker.walk.reads.push(index..index + 1),
        }
    }

    fn assign_next_rank(&mut self, walker: &mut Walker<'_>, segment: usize) {
        walker.rank += 1;
        walker.set_rank(segment, walker.rank, self.tree.segments.len());
        if self.tree.segments[segment].order == UNREAD {
            self.segments_read += 1;
            self.tree.segments[segment].order = self.segments_read;
        }
    }

    /// Records that the nodes of this walk read unknown text at this point. Walks that meet the same gap share it.
    ///
    /// `include` is `None` for a main file. `file` is given if a file was found but cannot be read.
    fn add_gap(
        &mut self,
        walker: &mut Walker<'_>,
        cause: GapCause,
        include: Option<u32>,
        file: Option<u32>,
    ) {
        self.work += GAP_COST;
        walker.is_shareable = false;
        let data = include.map(|include| self.tree.includes[include as usize]);
        let stanza = data.map_or(ROOT, |data| data.stanza);
        // Beyond the budget, all further gaps of a stanza merge into one, which bounds their number.
        let is_spent = self.work > walker.work_limit || self.tree.gaps.len() > MAX_GAPS;
        let cause = if is_spent { GapCause::Limit } else { cause };
        let path = match (file, data) {
            (Some(file), _) => self.inventory.path(file),
            (None, Some(data)) => {
                let including = self.tree.instances[data.instance as usize].file;
                self.inventory.source(including).text(data.item)
            }
            (None, None) => walker.main_file,
        };

        let key = match (cause, include) {
            (GapCause::Limit, _) => GapKey::Limit { stanza },
            (_, Some(include)) => GapKey::Include { cause, include, file },
            (_, None) => {
                GapKey::MainFile { cause, file_or_link: file.unwrap_or(walker.walk.main_link) }
            }
        };
        let gap = *self.gaps.entry(key).or_insert_with(|| {
            let path = gap_path(path);
            let nodes = NodeSet::default();
            let gap = push(&mut self.tree.gaps, GapData { cause, stanza, include, path, nodes });
            self.tree.stanzas[stanza as usize].gaps.push(gap);
            gap
        });

        self.tree.gaps[gap as usize].nodes |= &walker.nodes;
        self.tree.stanzas[stanza as usize].incomplete |= &walker.nodes;
        // The rank shows which settings the unknown text could override.
        walker.rank += 1;
        walker.walk.gap_ranks.insert(gap, walker.rank);
    }

    /// The instances of a target's files in the stanza of an include, or `None` if there would be too many.
    fn instances_of(&mut self, target: u32, include: Option<u32>) -> Option<Rc<[u32]>> {
        let include = include.map(|include| include as usize);
        if let Some((latest, list)) =
            include.and_then(|include| self.latest_targets[include].as_ref())
            && *latest == target
        {
            return Some(Rc::clone(list));
        }
        let stanza = include.map_or(ROOT, |include| self.tree.includes[include].stanza);
        let list = match self.lists.get(&(target, stanza)) {
            Some(list) => Rc::clone(list),
            None => self.add_instances(target, stanza)?,
        };
        if let Some(include) = include {
            self.latest_targets[include] = Some((target, Rc::clone(&list)));
        }
        Some(list)
    }

    /// Finds or creates an instance in `stanza` for each file of a target, and caches the list. Returns `None` if that
    /// could exceed the budget.
    fn add_instances(&mut self, target: u32, stanza: u32) -> Option<Rc<[u32]>> {
        let files = &self.linker.resolved.targets[target as usize].files;
        if self.tree.instances.len() + files.len() > MAX_INSTANCES || self.work > MAX_STEPS {
            return None;
        }
        self.work += files.len();
        let instance = |&file: &u32| {
            let known = self.instances.entry((file, stanza));
            *known.or_insert_with(|| {
                push(&mut self.tree.instances, Instance { file, stanza, ..Instance::default() })
            })
        };
        let list: Rc<[u32]> = files.iter().map(instance).collect();
        self.lists.insert((target, stanza), Rc::clone(&list));
        Some(list)
    }

    /// Adds the statements of an instance to the tree.
    fn expand(&mut self, instance: u32) -> Result<(), GapCause> {
        let Instance { file, stanza, .. } = self.tree.instances[instance as usize];
        let source = self.linker.load(file);
        let size = source.len() as usize + source.text_len() / ITEM_TEXT;
        if self.items + size > self.max_items
            || self.statements + source.statements > MAX_STATEMENTS
            || self.tree.stanzas[stanza as usize].depth > MAX_STANZA_DEPTH
        {
            return Err(GapCause::Limit);
        }
        self.items += size;
        self.statements += source.statements;

        let mut steps = Vec::new();
        // The stanzas of this file that are open, with the index at which each ends.
        let mut open: Vec<(u32, u32)> = Vec::new();
        let mut index = 0;
        while index < source.len() {
            while open.pop_if(|(_, end)| *end <= index).is_some() {}
            let parent = open.last().map_or(stanza, |&(innermost, _)| innermost);
            let item = source.item(index);
            match item.kind {
                ItemKind::Include => {
                    steps.push(InstanceStep::Include(self.add_include(instance, index, parent)))
                }
                ItemKind::Option if self.detail == Detail::Everything => {
                    let segment = self.current_segment(instance, &mut steps);
                    self.add_setting(parent, source, Entry { segment, item: index });
                }
                ItemKind::Stanza if self.detail == Detail::Everything => {
                    let entry =
                        Entry { segment: self.current_segment(instance, &mut steps), item: index };
                    open.push((self.open_stanza(parent, source, entry), item.end));
                }
                _ => {}
            }
            index = source.next_statement(index);
        }
        let expanded = &mut self.tree.instances[instance as usize];
        expanded.steps = Some(steps.into());
        expanded.size = source.len();
        Ok(())
    }

    /// The segment for the next statement. A new one starts at the beginning of a file and after each include.
    fn current_segment(&mut self, instance: u32, steps: &mut Vec<InstanceStep>) -> u32 {
        if let Some(&InstanceStep::Segment(segment)) = steps.last() {
            return segment;
        }
        let segment = push(&mut self.tree.segments, StatementRun { instance, order: UNREAD });
        steps.push(InstanceStep::Segment(segment));
        segment
    }

    fn add_include(&mut self, instance: u32, item: u32, stanza: u32) -> u32 {
        let file = self.tree.instances[instance as usize].file;
        let link = self.linker.include(file, item);
        self.latest_targets.push(None);
        push(&mut self.tree.includes, IncludeData { instance, item, stanza, link })
    }

    /// Looks up a name in the option table, through a cache of bounded size.
    fn documented(&mut self, name: &'i str) -> Documented {
        if let Some(&known) = self.documented.get(name) {
            return known;
        }
        let found = Documented { scope: OptionScope::named(name), specs: specs(name) };
        if self.documented.len() < MAX_REMEMBERED_NAMES {
            self.documented.insert(name, found);
        }
        found
    }

    /// Adds the statement `name = value` at `entry` to its option in `stanza`. The first setting creates the option.
    fn add_setting(&mut self, stanza: u32, source: &'i Source, entry: Entry) {
        let name_key = source.item(entry.item).key;
        let specs = self.documented(source.text(entry.item)).specs;
        let parent = &mut self.tree.stanzas[stanza as usize];
        let key = tree_key(parent.key, name_key);
        let option = *self.tree.option_keys.entry(key).or_insert_with(|| {
            let settings = Vec::with_capacity(1);
            let option =
                push(&mut self.tree.options, OptionData { key, name_key, specs, stanza, settings });
            parent.options.push(option);
            option
        });
        self.tree.options[option as usize].settings.push(entry);
    }

    /// Adds the block at `entry` to its stanza, and returns that stanza. Blocks with the same name, argument and parent
    /// merge, so only the first creates it.
    fn open_stanza(&mut self, parent: u32, source: &'i Source, entry: Entry) -> u32 {
        let StanzaData { key: parent_key, scope: parent_scope, .. } =
            self.tree.stanzas[parent as usize];
        let key = tree_key(parent_key, source.item(entry.item).key);
        let stanza = self.tree.stanza_keys.get(&key).copied().unwrap_or_else(|| {
            let documented = self.documented(source.text(entry.item));
            self.add_stanza(
                key,
                Some(parent),
                parent_scope.of_stanza(documented.scope, documented.specs),
                documented.specs,
            )
        });
        self.tree.stanzas[stanza as usize].openings.push(entry);
        stanza
    }

    /// Creates an empty stanza and returns its index. Only the top level has no `parent`.
    fn add_stanza(
        &mut self,
        key: u64,
        parent: Option<u32>,
        scope: StatementScope,
        specs: &'static [OptionSpec],
    ) -> u32 {
        let stanzas = &mut self.tree.stanzas;
        let depth = parent.map_or(0, |parent| stanzas[parent as usize].depth + 1);
        let data = StanzaData {
            key,
            parent,
            depth,
            scope,
            specs,
            openings: Vec::new(),
            children: Vec::new(),
            options: Vec::new(),
            gaps: Vec::new(),
            incomplete: NodeSet::default(),
            nodes: 0, // Set by `assign_stanza_nodes`.
        };
        let stanza = push(stanzas, data);
        if let Some(parent) = parent {
            stanzas[parent as usize].children.push(stanza);
        }
        self.tree.stanza_keys.insert(key, stanza);
        stanza
    }

    /// Sorts everything into reading order, and computes the nodes of each file and stanza.
    fn finish(self, nodes: &Nodes) -> Tree {
        let mut tree = self.tree;
        // Everything below needs the complete readers of the instances.
        for shared in self.shared.into_values() {
            for read in shared.reads {
                let instance = tree.reads[read as usize].instance;
                tree.instances[instance as usize].readers |= &shared.readers;
            }
        }
        tree.readers = vec![NodeSet::default(); self.inventory.paths.len()];
        for instance in &tree.instances {
            tree.readers[instance.file as usize] |= &instance.readers;
        }
        tree.sort_by_first_reading();
        tree.assign_stanza_nodes(nodes.all());
        tree
    }
}

/// Shortens a path, and masks the password in a URL. Masking comes first, because it needs the text after a password.
fn gap_path(path: &str) -> String {
    let path = &path[..path.floor_char_boundary(MAX_MASKED_PATH)];
    let path = if path.contains("://") { mask(path) } else { path.into() };
    path[..path.floor_char_boundary(MAX_GAP_PATH)].to_owned()
}
