//! Caches serialized responses for hours that are requested often.
//!
//! As with the rollups of [`super::rollups`], a cached response is never assumed to be current: the caller has just read the
//! hour's version, and gets a response only if it is of that version. What the cache saves is estimating quantiles and writing
//! JSON.

use crate::state::Version;
use bytes::Bytes;
use cluster_base::environment::lock;
use hourmark_model::domain::{AppId, Hour, OutcomeKind};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_128;

/// A response in JSON with its `ETag`. `as_of` is not in it yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SerializedResponse {
    /// A JSON object with at least one field.
    body: Bytes,
    /// The `ETag`, quotes included: a hash of `body`.
    tag: Bytes,
    /// The same hash as a weak `ETag`.
    weak_tag: Bytes,
}

impl SerializedResponse {
    /// Serializes a response, which must be an object with at least one field.
    pub fn of(response: &impl Serialize) -> SerializedResponse {
        let body = json(response);
        let hash = xxh3_128(&body);
        SerializedResponse::new(body, hash)
    }

    /// A response that was serialized elsewhere. `hash`: XXH3-128 of `body`.
    pub fn new(body: Vec<u8>, hash: u128) -> SerializedResponse {
        let tag = format!("\"{hash:032x}\"");
        SerializedResponse { body: body.into(), weak_tag: format!("W/{tag}").into(), tag: tag.into() }
    }

    /// Returns the response with the field `lacks_quarantined`, and so with another tag.
    #[must_use]
    pub fn lacking_quarantined(&self) -> SerializedResponse {
        let body = [&self.body[..self.body.len() - 1], br#","lacks_quarantined":true}"#].concat();
        let hash = xxh3_128(&body);
        SerializedResponse::new(body, hash)
    }

    /// Returns the response with a tag that also covers the value of a header.
    #[must_use]
    pub fn with_tag_of(self, header: &str, value: &str) -> SerializedResponse {
        let hash = xxh3_128(&[&self.tag[..], header.as_bytes(), value.as_bytes()].concat());
        SerializedResponse { body: self.body, ..SerializedResponse::new(Vec::new(), hash) }
    }

    /// The response's bytes.
    pub fn body(&self) -> Bytes {
        self.body.clone()
    }

    /// The response's bytes with `as_of` as the last field. A page is large, so its bytes are copied only if they are shared.
    pub fn body_with(self, as_of: &impl Serialize) -> Bytes {
        // The object without its closing brace.
        let open_bytes = self.body.len() - 1;
        let end = [br#","as_of":"#, &json(as_of)[..], b"}"];
        match self.body.try_into_mut() {
            Ok(mut body) => {
                body.truncate(open_bytes);
                end.iter().for_each(|piece| body.extend_from_slice(piece));
                body.freeze()
            }
            Err(body) => [&body[..open_bytes], end[0], end[1], end[2]].concat().into(),
        }
    }

    /// The `ETag` of the response without `as_of`: hexadecimal digits in quotes.
    pub fn tag(&self) -> &Bytes {
        &self.tag
    }

    /// The `ETag` of the response with `as_of`. It is weak, because it does not cover `as_of`.
    pub fn weak_tag(&self) -> &Bytes {
        &self.weak_tag
    }
}

fn json(response: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(response).expect("texts and finite numbers always serialize")
}

/// The parameters of the query that a cached response belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HourKey {
    /// The app.
    pub app: AppId,
    /// The hour.
    pub hour: Hour,
    /// The parameter `q` as the client wrote it.
    pub quantiles: Option<String>,
    /// The parameter `outcome`.
    pub outcome: Option<OutcomeKind>,
}

/// A cache of bounded size in two halves. New responses go to the newer half. When that is full, the older half is dropped and the
/// newer one takes its place. So nothing has to be noted when a response is read.
pub struct ResponseCache {
    halves: Mutex<Halves>,
    bytes_max: usize,
}

#[derive(Default)]
struct Halves {
    newer: BTreeMap<HourKey, (Version, SerializedResponse)>,
    newer_bytes: usize,
    older: BTreeMap<HourKey, (Version, SerializedResponse)>,
}

/// Bytes of an entry besides the response's body and the texts of its key.
const ENTRY_BYTES: usize = 300;

impl ResponseCache {
    /// An empty cache of at most about `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> ResponseCache {
        ResponseCache { halves: Mutex::default(), bytes_max }
    }

    /// The cached response, if it is of this version.
    pub fn get(&self, key: &HourKey, version: Version) -> Option<SerializedResponse> {
        let halves = self.lock();
        let (cached, response) = halves.newer.get(key).or_else(|| halves.older.get(key))?;
        (*cached == version).then(|| response.clone())
    }

    /// Caches a response.
    pub fn put(&self, key: HourKey, version: Version, response: &SerializedResponse) {
        let texts = key.app.as_str().len() + key.quantiles.as_ref().map_or(0, String::len);
        let bytes = response.body.len() + texts + ENTRY_BYTES;
        if bytes > self.bytes_max / 2 {
            return;
        }
        let mut halves = self.lock();
        if halves.newer_bytes + bytes > self.bytes_max / 2 {
            halves.older = std::mem::take(&mut halves.newer);
            halves.newer_bytes = 0;
        }
        if halves.newer.insert(key, (version, response.clone())).is_none() {
            halves.newer_bytes += bytes;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Halves> {
        lock(&self.halves)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::HourState;
    use serde_json::json;

    fn key(hour: u32) -> HourKey {
        HourKey { app: AppId::new("a").unwrap(), hour: Hour(hour), quantiles: None, outcome: None }
    }

    fn version(revision: u64) -> Version {
        Version { revision, count: 1, late: 0, state: HourState::Sealed }
    }

    #[test]
    fn as_of_is_the_last_field_and_not_in_the_tag() {
        let response = SerializedResponse::of(&json!({"count": 1}));
        assert_eq!(response.body(), r#"{"count":1}"#);
        for response in [response.clone(), response.clone(), SerializedResponse::of(&json!({"count": 1}))] {
            assert_eq!(response.body_with(&json!({"offset": 3})), r#"{"count":1,"as_of":{"offset":3}}"#);
        }
        assert_eq!(response.tag(), SerializedResponse::of(&json!({"count": 1})).tag());
        assert_ne!(response.tag(), SerializedResponse::of(&json!({"count": 2})).tag());
    }

    #[test]
    fn only_a_response_of_the_same_version_and_query_is_used() {
        let (cache, response) = (ResponseCache::new(1 << 20), SerializedResponse::of(&json!({"count": 1})));
        cache.put(key(1), version(1), &response);
        assert_eq!(cache.get(&key(1), version(1)), Some(response.clone()));
        assert_eq!(cache.get(&key(1), version(2)), None);
        assert_eq!(cache.get(&key(2), version(1)), None);
        let other = HourKey { quantiles: Some("0.9".into()), ..key(1) };
        assert_eq!(cache.get(&other, version(1)), None);
        cache.put(key(1), version(2), &response);
        assert_eq!(cache.get(&key(1), version(1)), None);
    }

    #[test]
    fn responses_beyond_the_bound_are_dropped_oldest_first() {
        let response = SerializedResponse::of(&json!({"count": 1}));
        let bytes = response.body().len() + 1 + ENTRY_BYTES;
        let cache = ResponseCache::new(2 * 3 * bytes);
        (0..7).for_each(|hour| cache.put(key(hour), version(1), &response));
        let cached: Vec<_> = (0..7).filter(|hour| cache.get(&key(*hour), version(1)).is_some()).collect();
        assert_eq!(cached, [3, 4, 5, 6]);
        let none = ResponseCache::new(0);
        none.put(key(0), version(1), &response);
        assert_eq!(none.get(&key(0), version(1)), None);
    }
}
