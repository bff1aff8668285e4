//! The product's records: a small map of opaque values in the metadata, which changes by compare-and-swap.

use super::command::{Confidential, Outcome};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

/// The limit for all keys and values together: half of the largest `metadata` file that a node can read.
const BYTES_MAX: usize = 32 << 20;

/// How many recent changes are remembered, to recognize retries. The router retries within seconds, and there are a few changes a minute.
const REMEMBERED_MAX: usize = 256;

/// The records at one revision. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Records {
    /// The number of changes so far.
    pub revision: u64,
    /// The IDs of the latest changes, oldest first.
    applied: VecDeque<u64>,
    /// The values by key.
    pub values: Values,
}

/// A map that may contain credentials, and that `Debug` therefore leaves out.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Values(pub Arc<BTreeMap<String, Bytes>>);

impl Records {
    /// Applies a change to revision `base`. A retry has the same outcome, and no effect.
    pub fn change(&mut self, id: u64, base: u64, changes: Vec<(String, Option<Confidential>)>) -> Outcome {
        if base != self.revision {
            return if self.applied.contains(&id) { Outcome::Done } else { Outcome::Refused };
        }
        let values = Arc::make_mut(&mut self.values.0);
        for (key, value) in changes {
            match value {
                Some(value) => values.insert(key, value.0),
                None => values.remove(&key),
            };
        }
        self.revision += 1;
        self.applied.push_back(id);
        if self.applied.len() > REMEMBERED_MAX {
            self.applied.pop_front();
        }
        Outcome::Done
    }

    /// Returns whether the records stay within their size limit after these changes.
    pub fn have_room_for(&self, changes: &[(String, Option<Bytes>)]) -> bool {
        let changed: BTreeSet<&String> = changes.iter().map(|(key, _)| key).collect();
        let kept = self.values.0.iter().filter(|(key, _)| !changed.contains(key));
        let written = changes.iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
        kept.chain(written).map(|(key, value)| key.len() + value.len()).sum::<usize>() <= BYTES_MAX
    }
}

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} records>", self.0.len())
    }
}

impl Serialize for Values {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter())
    }
}

impl<'de> Deserialize<'de> for Values {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Values, D::Error> {
        Ok(Values(Arc::new(BTreeMap::deserialize(deserializer)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &str, value: impl Into<Bytes>) -> (String, Option<Confidential>) {
        (key.to_owned(), Some(Confidential(value.into())))
    }

    #[test]
    fn a_retry_succeeds_without_undoing_later_changes() {
        let mut records = Records::default();
        let first = vec![put("a", "1"), put("b", "1")];
        assert_eq!(records.change(1000, 0, first.clone()), Outcome::Done);
        assert_eq!(records.change(1001, 0, first.clone()), Outcome::Refused, "another writer");
        assert_eq!(records.change(1002, 1, vec![("a".to_owned(), None), put("b", "2")]), Outcome::Done);
        assert_eq!(records.change(1000, 0, first.clone()), Outcome::Done);
        assert_eq!(records.revision, 2);

        for id in 0..REMEMBERED_MAX as u64 {
            records.change(id, id + 2, Vec::new());
        }
        assert_eq!(records.change(1000, 0, first), Outcome::Refused, "too late to be recognized");
        assert_eq!(*records.values.0, BTreeMap::from([("b".to_owned(), Bytes::from("2"))]));
    }

    #[test]
    fn full_records_can_be_replaced_but_not_grow() {
        let mut records = Records::default();
        records.change(0, 0, vec![put("a", vec![0u8; BYTES_MAX - 1])]);
        let added = ("b".to_owned(), Some(Bytes::new()));
        assert!(records.have_room_for(&[("a".to_owned(), None), added.clone()]));
        assert!(!records.have_room_for(&[added]));
    }
}
