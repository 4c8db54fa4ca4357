//! A size-bounded cache that approximates LRU with two generations, each of which holds half of the capacity.

use std::collections::HashMap;
use std::hash::Hash;
use std::mem;

use parking_lot::Mutex;

/// A thread-safe cache. Lookups clone the value, so values should be cheap to clone.
pub struct BoundedCache<K, V> {
    max_bytes: usize,
    generations: Mutex<Generations<K, V>>,
}

struct Generations<K, V> {
    young: HashMap<K, Entry<V>>,
    old: HashMap<K, Entry<V>>,
    young_bytes: usize,
}

#[derive(Clone)]
struct Entry<V> {
    value: V,
    bytes: usize,
}

impl<K: Eq + Hash, V: Clone> BoundedCache<K, V> {
    /// Creates a cache that holds at most `max_bytes` in total.
    pub fn new(max_bytes: usize) -> Self {
        let generations =
            Generations { young: HashMap::new(), old: HashMap::new(), young_bytes: 0 };
        Self { max_bytes, generations: Mutex::new(generations) }
    }

    /// Looks up a value and marks it as recently used.
    pub fn get(&self, key: &K) -> Option<V> {
        let mut generations = self.generations.lock();
        if let Some(entry) = generations.young.get(key) {
            return Some(entry.value.clone());
        }
        let (key, entry) = generations.old.remove_entry(key)?;
        let value = entry.value.clone();
        generations.insert(key, entry, self.max_bytes);
        Some(value)
    }

    /// Adds an entry whose key and value occupy `bytes`. Ignores entries larger than half of the capacity.
    pub fn insert(&self, key: K, value: V, bytes: usize) {
        if bytes <= self.max_bytes / 2 {
            self.generations.lock().insert(key, Entry { value, bytes }, self.max_bytes);
        }
    }

    /// Evicts the entries that have not been used since the last call.
    pub fn age(&self) {
        self.generations.lock().age();
    }
}

impl<K: Eq + Hash, V> Generations<K, V> {
    fn age(&mut self) {
        self.old = mem::take(&mut self.young);
        self.young_bytes = 0;
    }

    fn insert(&mut self, key: K, entry: Entry<V>, max_bytes: usize) {
        if self.young_bytes + entry.bytes > max_bytes / 2 {
            self.age();
        }
        self.young_bytes += entry.bytes;
        if let Some(replaced) = self.young.insert(key, entry) {
            self.young_bytes -= replaced.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_unused_entries_and_keeps_used_ones() {
        let cache = BoundedCache::new(100);
        for number in 0..50 {
            cache.insert(number, number, 10);
            assert_eq!(cache.get(&0), Some(0), "{number}");
        }
        assert_eq!(cache.get(&1), None);
        let generations = cache.generations.lock();
        let entries = generations.young.values().chain(generations.old.values());
        assert!(entries.map(|entry| entry.bytes).sum::<usize>() <= 100);
    }

    #[test]
    fn ignores_entries_larger_than_half_of_the_capacity() {
        let cache = BoundedCache::new(100);
        cache.insert(0, 0, 51);
        assert_eq!(cache.get(&0), None);
    }
}
