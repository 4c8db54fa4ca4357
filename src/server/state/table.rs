//! One table of the replicated state in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;

use rpds::RedBlackTreeMapSync;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A row as it is written to disk.
#[derive(Clone, Debug, PartialEq)]
pub struct StateRow {
    /// The name of the table.
    pub table: String,
    /// The key, which is unique within the table.
    pub key: String,
    /// The value as JSON; `None` removes the row.
    pub value: Option<Vec<u8>>,
}

impl StateRow {
    /// Serializes a row. A value of `None` deletes it.
    pub fn new(table: &str, key: &str, value: Option<&impl Serialize>) -> io::Result<Self> {
        let value = value.map(serde_json::to_vec).transpose()?;
        Ok(Self { table: table.to_owned(), key: key.to_owned(), value })
    }
}

/// A persistent map: clones share their rows, so cloning and updating are cheap at any size. It tracks which rows
/// have changed since they were last written to disk.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(
    from = "BTreeMap<String, V>",
    into = "BTreeMap<String, V>",
    bound(serialize = "V: Clone + Serialize", deserialize = "V: PartialEq + Deserialize<'de>")
)]
pub struct StateTable<V> {
    rows: RedBlackTreeMapSync<String, V>,
    changed: BTreeSet<String>,
    /// Counts the changes to this table and to those that it was cloned from.
    writes: u64,
}

impl<V> StateTable<V> {
    /// The value of the row with this key.
    pub fn get(&self, key: &str) -> Option<&V> {
        self.rows.get(key)
    }

    /// Whether a row has this key.
    pub fn contains_key(&self, key: &str) -> bool {
        self.rows.contains_key(key)
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.size()
    }

    pub(crate) fn first(&self) -> Option<(&String, &V)> {
        self.rows.first()
    }

    /// All rows in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&String, &V)> {
        self.rows.iter()
    }

    /// The rows whose keys have this prefix, with the prefix removed.
    pub(crate) fn with_prefix<'a>(
        &'a self,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a str, &'a V)> {
        let rows = self.rows.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        rows.map_while(move |(key, value)| Some((key.strip_prefix(prefix)?, value)))
    }

    /// The first key that is not less than this one.
    pub(crate) fn first_key_from(&self, key: &str) -> Option<&str> {
        let mut rows = self.rows.range::<str, _>((Bound::Included(key), Bound::Unbounded));
        rows.next().map(|(key, _)| key.as_str())
    }

    /// Removes the rows that `keep` rejects. Visits the whole table.
    pub(crate) fn retain(&mut self, keep: impl Fn(&V) -> bool) {
        for (key, value) in self.rows.clone().iter() {
            if !keep(value) {
                self.remove(key);
            }
        }
    }

    /// Like [`Self::retain`], by key.
    pub(crate) fn retain_keys(&mut self, keep: impl Fn(&str) -> bool) {
        for key in self.rows.clone().keys() {
            if !keep(key) {
                self.remove(key);
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &str) {
        if self.rows.remove_mut(key) {
            self.changed.insert(key.to_owned());
            self.writes += 1;
        }
    }
}

impl<V: PartialEq> StateTable<V> {
    /// Storing the same value again is not a write, because the writes decide whether a command has had an effect.
    pub(crate) fn insert(&mut self, key: String, value: V) {
        if self.rows.get(&key) != Some(&value) {
            self.changed.insert(key.clone());
            self.writes += 1;
            self.rows.insert_mut(key, value);
        }
    }
}

impl<V: Clone + PartialEq> StateTable<V> {
    /// Visits the whole table. `change` returns whether it has changed the value.
    pub(crate) fn update_all(&mut self, change: impl Fn(&mut V) -> bool) {
        for (key, value) in self.rows.clone().iter() {
            let mut value = value.clone();
            if change(&mut value) {
                self.insert(key.clone(), value);
            }
        }
    }

    /// Copies the rows, preserving their order but moving them all to log index 0. The keys must begin with an index.
    pub(crate) fn renumbered(&self) -> Self {
        let rows = self.iter().enumerate();
        rows.map(|(number, (_, value))| (format!("{:020}/{number:05}", 0), value.clone())).collect()
    }
}

impl<V> Default for StateTable<V> {
    fn default() -> Self {
        Self { rows: RedBlackTreeMapSync::new_sync(), changed: BTreeSet::new(), writes: 0 }
    }
}

impl<V: PartialEq> PartialEq for StateTable<V> {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl<V: Eq> Eq for StateTable<V> {}

impl<V: PartialEq> FromIterator<(String, V)> for StateTable<V> {
    fn from_iter<I: IntoIterator<Item = (String, V)>>(rows: I) -> Self {
        let mut table = Self::default();
        rows.into_iter().for_each(|(key, value)| table.insert(key, value));
        table
    }
}

impl<V: PartialEq> From<BTreeMap<String, V>> for StateTable<V> {
    fn from(rows: BTreeMap<String, V>) -> Self {
        rows.into_iter().collect()
    }
}

impl<V: Clone> From<StateTable<V>> for BTreeMap<String, V> {
    fn from(table: StateTable<V>) -> Self {
        table.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

/// Loads and saves a [`StateTable`] of any value type.
pub(crate) trait StoredTable {
    /// Replaces the rows with these keys and JSON values.
    fn load(&mut self, rows: Vec<(String, Vec<u8>)>) -> io::Result<()>;

    /// Marks as changed all rows of this table and of the table that it replaces.
    fn replace(&mut self, before: &dyn StoredTable);

    fn keys(&self) -> BTreeSet<String>;

    fn writes(&self) -> u64;

    /// The serialized rows that have changed since the last call.
    fn take_changed(&mut self, name: &str) -> io::Result<Vec<StateRow>>;
}

impl<V: PartialEq + Serialize + DeserializeOwned> StoredTable for StateTable<V> {
    fn load(&mut self, rows: Vec<(String, Vec<u8>)>) -> io::Result<()> {
        *self = Self::default();
        for (key, value) in rows {
            self.rows.insert_mut(key, serde_json::from_slice(&value)?);
        }
        Ok(())
    }

    fn replace(&mut self, before: &dyn StoredTable) {
        self.changed = self.keys();
        self.changed.extend(before.keys());
    }

    fn writes(&self) -> u64 {
        self.writes
    }

    fn keys(&self) -> BTreeSet<String> {
        self.rows.keys().cloned().collect()
    }

    fn take_changed(&mut self, name: &str) -> io::Result<Vec<StateRow>> {
        let changed = std::mem::take(&mut self.changed);
        changed.iter().map(|key| StateRow::new(name, key, self.rows.get(key))).collect()
    }
}
