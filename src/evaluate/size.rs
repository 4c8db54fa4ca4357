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
            + total(&tree.stanzas, |it| 4 * SMALL + size_of_val(&*it.openings))
            + total(&tree.options, |it| 2 * SMALL + size_of_val(&*it.settings))
            + total(&tree.instances, |_| SMALL + node_set)
            + total(&tree.segments, |_| 0)
            + total(&tree.includes, |_| 0)
            + total(&self.links.links, |it| SMALL + size_of_val(&*it.along))
            + total(&self.links.targets, |it| SMALL + it.path.len() + size_of_val(&*it.files))
            + total(&tree.reads, |_| 0)
            + total(&tree.gaps, |it| it.path.len() + node_set)
            + total(&tree.readers, |it| if it.is_empty() { 0 } else { node_set })
            + total(&tree.walks, |it| {
                let entries = it.gap_ranks.len() + it.first_ranks.len();
                size_of_val(&*it.ranks) + size_of_val(&*it.reads) + SMALL * entries
            })
    }
}

/// The size of the values together with what each one has on the heap.
fn total<T>(values: &[T], heap: impl Fn(&T) -> usize) -> usize {
    size_of_val(values) + values.iter().map(heap).sum::<usize>()
}
