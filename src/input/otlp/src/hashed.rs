//! A map for keys that are hashes already, such as those of spans' IDs. It is much faster than sorting and searching them.

use hashbrown::HashTable;

/// Values by a hash. It cannot be iterated, so no result depends on its order.
pub struct ByHash<T>(HashTable<(u64, T)>);

impl<T> ByHash<T> {
    pub fn with_capacity(capacity: usize) -> ByHash<T> {
        ByHash(HashTable::with_capacity(capacity))
    }

    /// Adds a value, unless its key has one already.
    #[inline]
    pub fn add(&mut self, key: u64, value: T) {
        self.0.entry(key, |(known, _)| *known == key, |(known, _)| *known).or_insert((key, value));
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub fn get_mut(&mut self, key: u64) -> Option<&mut T> {
        self.0.find_mut(key, |(known, _)| *known == key).map(|(_, value)| value)
    }
}
