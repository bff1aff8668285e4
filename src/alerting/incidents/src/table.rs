//! The records of one type. A record's key is the table's prefix and the row's key.

use crate::row::Row;
use bytes::Bytes;
use hourmark_model::format::codec;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

/// The cluster's records.
pub type Records = BTreeMap<String, Bytes>;

/// Decoded rows, and what was changed in them. Clones share the rows until they change one.
#[derive(Clone)]
pub struct Table<T> {
    prefix: &'static str,
    rows: Arc<BTreeMap<String, T>>,
    pub writes: Writes,
}

/// Changes that are not committed yet.
#[derive(Clone, Default)]
pub struct Writes {
    /// `None` deletes a record.
    pub records: BTreeMap<String, Option<Bytes>>,
    /// The size of their keys and values.
    pub bytes: usize,
}

impl<T: Row> Table<T> {
    /// Decodes the records whose keys start with `prefix`.
    pub fn decode(prefix: &'static str, records: &Records) -> Result<Table<T>, codec::Error> {
        let mut rows = BTreeMap::new();
        for (key, bytes) in records.range(prefix.to_owned()..) {
            let Some(key) = key.strip_prefix(prefix) else { break };
            rows.insert(key.to_owned(), T::decode(bytes)?);
        }
        Ok(Table { prefix, rows: Arc::new(rows), writes: Writes::default() })
    }

    /// Returns the current rows, to iterate over while the table changes.
    pub fn rows(&self) -> Arc<BTreeMap<String, T>> {
        self.rows.clone()
    }

    /// Adds or replaces a row. An equal row causes no write.
    pub fn put(&mut self, key: &str, row: T) {
        if self.rows.get(key) != Some(&row) {
            self.write(key, Some(row.encode()));
            Arc::make_mut(&mut self.rows).insert(key.to_owned(), row);
        }
    }

    /// Changes a row, if it exists.
    pub fn update(&mut self, key: &str, edit: impl FnOnce(&mut T)) {
        if let Some(mut row) = self.rows.get(key).cloned() {
            edit(&mut row);
            self.put(key, row);
        }
    }

    /// Removes a row, if it exists.
    pub fn delete(&mut self, key: &str) {
        if self.rows.contains_key(key) {
            self.write(key, None);
            Arc::make_mut(&mut self.rows).remove(key);
        }
    }

    /// Removes the rows whose keys are not wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        self.rows().keys().filter(|key| !is_wanted(key)).for_each(|key| self.delete(key));
    }

    fn write(&mut self, key: &str, value: Option<Bytes>) {
        let key = format!("{}{key}", self.prefix);
        let size = |value: &Option<Bytes>| key.len() + value.as_ref().map_or(0, Bytes::len);
        self.writes.bytes += size(&value);
        self.writes.bytes -= self.writes.records.get(&key).map_or(0, size);
        self.writes.records.insert(key, value);
    }
}

impl<T> Deref for Table<T> {
    type Target = BTreeMap<String, T>;

    fn deref(&self) -> &BTreeMap<String, T> {
        &self.rows
    }
}
