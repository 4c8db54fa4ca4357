//! Estimates the memory of a merged tree, so that a cache of them can be bounded.

use super::Configuration;

/// The estimated cost of a small heap allocation or of an entry in a map, in bytes.
const SMALL: usize = 32;

impl Configuration {
    /// The approximate memory usage without the files' analyses, in bytes.
    pub fn size(&self) -> usize {
        let tree = &self.tree;
        let node_set = SMALL + self.nodes().all().len() / 8;
        total(&self.inventory.paths, |path| SMALL + path.len())
            + total(&tree.stanzas, |stanza| 4 * SMALL + size_of_val(&*stanza.openings))
            + total(&tree.options, |option| 2 * SMALL + size_of_val(&*option.settings))
            + total(&tree.instances, |_| SMALL + node_set)
            + total(&tree.segments, |_| 0)
            + total(&tree.includes, |_| 0)
            + total(&self.links.links, |link| SMALL + size_of_val(&*link.along_search_paths))
            + total(&self.links.targets, |target| {
                SMALL + target.path.len() + size_of_val(&*target.files)
            })
            + total(&tree.reads, |_| 0)
            + total(&tree.gaps, |gap| gap.path.len() + node_set)
            + total(&tree.readers, |nodes| if nodes.is_empty() { 0 } else { node_set })
            + total(&tree.walks, |walk| {
                let entries = walk.gap_ranks.len() + walk.first_ranks.len();
                size_of_val(&*walk.ranks) + size_of_val(&*walk.reads) + SMALL * entries
            })
    }
}

/// The size of the values together with what each one has on the heap.
fn total<T>(values: &[T], heap: impl Fn(&T) -> usize) -> usize {
    size_of_val(values) + values.iter().map(heap).sum::<usize>()
}
