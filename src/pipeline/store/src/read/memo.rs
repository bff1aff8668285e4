//! The typed entries of the [cache](crate::segments::cache) for reads of one app.

use crate::segments::cursor::Cursor;
use crate::segments::file::Segment;
use hourmark_model::domain::AppId;
use hourmark_model::format::codec;
use hourmark_scan::{AppFilter, ExemplarSelection};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_128;

/// A larger result is not kept, because it would evict many others. The minutes of a busy hour with four versions fit.
const RESULT_BYTES_MAX: usize = 128 << 10;

/// What is read from segments. It must have everything else that the result depends on.
#[derive(Serialize)]
pub enum Request<'a> {
    /// The series of an app that have a route and a label, added up by that label.
    RouteLabels(&'a AppId),
    /// The exemplars of one hour.
    Exemplars(&'a ExemplarSelection),
    /// That some apps have no links.
    NoLinks(&'a AppFilter),
}

/// The place for the result of one request to some segments. Each kind of request must always have the same `T`.
pub struct Memo<T> {
    first: Arc<Segment>,
    hash: u128,
    result: PhantomData<T>,
}

impl<T: Serialize + DeserializeOwned> Memo<T> {
    /// Returns `None` if there are no segments, if one has a tombstone, or if one is a run, which the next flush replaces.
    pub fn of(cursors: &[Cursor], request: &Request<'_>) -> Option<Memo<T>> {
        let all = || cursors.iter().map(Cursor::listed);
        if all().any(|listed| listed.is_run() || !listed.tombstones.is_empty()) {
            return None;
        }
        let first = Arc::clone(&all().next()?.segment);
        let ids: Vec<u64> = all().map(|listed| listed.segment.caches().1).collect();
        Some(Memo { first, hash: xxh3_128(&codec::with_value(Vec::new(), &(ids, request))), result: PhantomData })
    }

    /// Returns the result, if it is still kept.
    pub fn get(&self) -> Option<T> {
        let (caches, id) = self.first.caches();
        let bytes = caches.memos.get((id, self.hash))?;
        Some(postcard::from_bytes(&bytes).expect("this process has encoded the result"))
    }

    /// Keeps the result, unless it is large.
    pub fn insert(&self, result: &T) {
        let (caches, id) = self.first.caches();
        let bytes = codec::with_value(Vec::new(), result);
        if bytes.len() <= RESULT_BYTES_MAX {
            caches.memos.insert((id, self.hash), bytes.into_boxed_slice().into());
        }
    }
}
