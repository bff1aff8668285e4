//! A page of requests that are identified by their body, in the order of their arrival. The page stays encoded in memory, because only a
//! retry needs more than a hash.
//!
//! | field | size | meaning |
//! |---|---|---|
//! | hashes | length, then 8 each | little endian |
//! | details | length, then four varints each | the home slot, the offset, and the earliest and latest event time |
//!
//! Each detail is stored as its wrapping difference from the same detail of the page's first request, in zigzag encoding. The details of
//! the first request are differences from zero.

use super::sequence_windows::Slot;
use hourmark_model::domain::{EventTime, SLOTS, TimeLimits};
use hourmark_model::format::Error;
use hourmark_model::format::codec::{Reader, put_bytes, put_varint, unzigzag, zigzag};

/// A full page has about 2 kB. Each new request copies and hashes the last page, and each flush writes that page again.
pub const PAGE_REQUESTS: usize = 128;

const LAYOUT: &str = "page of bodies";

type Details = [u64; 4];

/// The first attempt of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Attempt {
    pub hash: u64,
    /// The slot to which a restore sends the request.
    pub home: u16,
    /// The offset of the request's log entry. A restored request has its coverage here instead.
    pub offset: u64,
    pub limits: TimeLimits,
}

/// Up to [`PAGE_REQUESTS`] requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BodyPage {
    hashes: Box<[[u8; 8]]>,
    details: Box<[u8]>,
}

impl BodyPage {
    pub fn len(&self) -> usize {
        self.hashes.len()
    }

    pub fn hash(&self, place: usize) -> u64 {
        u64::from_le_bytes(self.hashes[place])
    }

    /// Returns a copy with one more request. The page must not be full (asserted).
    pub fn with(&self, attempt: Attempt) -> BodyPage {
        assert!(self.len() < PAGE_REQUESTS, "the page is full");
        let Attempt { hash, home, offset, limits } = attempt;
        let base = self.details().next().unwrap_or_default();
        let mut added = Vec::new();
        for (value, base) in [home.into(), offset, limits.earliest.0, limits.latest.0].into_iter().zip(base) {
            put_varint(&mut added, zigzag(value.wrapping_sub(base).cast_signed()).into());
        }
        BodyPage {
            hashes: [&self.hashes[..], &[hash.to_le_bytes()]].concat().into(),
            details: [&self.details[..], &added].concat().into(),
        }
    }

    pub fn attempts(&self) -> impl Iterator<Item = Attempt> {
        self.details().enumerate().map(|(place, [home, offset, earliest, latest])| Attempt {
            hash: self.hash(place),
            home: home as u16,
            offset,
            limits: TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) },
        })
    }

    /// Returns the details of each request. The iterator ends at the first malformed request.
    fn details(&self) -> impl Iterator<Item = Details> {
        let mut reader = Reader::new(LAYOUT, &self.details);
        let mut base: Option<Details> = None;
        std::iter::from_fn(move || {
            let mut details = base.unwrap_or_default();
            for value in &mut details {
                *value = value.wrapping_add_signed(unzigzag(reader.varint().ok()?));
            }
            base.get_or_insert(details);
            (details[0] < SLOTS.into()).then_some(details)
        })
    }
}

impl Slot for BodyPage {
    type List = Vec<BodyPage>;
    const CHUNK_SEQUENCES: u64 = 1;
    const SALT: u8 = b'b';

    fn encode(&self, bytes: &mut Vec<u8>) {
        put_bytes(bytes, self.hashes.as_flattened());
        put_bytes(bytes, &self.details);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<BodyPage, Error> {
        let (hashes, rest) = reader.bytes()?.as_chunks();
        let page = BodyPage { hashes: hashes.into(), details: reader.bytes()?.into() };
        let is_valid = rest.is_empty() && page.len() <= PAGE_REQUESTS && page.details().count() == page.len();
        if is_valid { Ok(page) } else { Err(reader.invalid("requests")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;
    use proptest::prelude::*;

    fn attempt((hash, home, offset, earliest, latest): (u64, u16, u64, u64, u64)) -> Attempt {
        Attempt { hash, home, offset, limits: TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) } }
    }

    fn encode(attempts: &[Attempt]) -> Vec<u8> {
        let mut bytes = Vec::new();
        attempts.iter().fold(BodyPage::default(), |page, attempt| page.with(*attempt)).encode(&mut bytes);
        bytes
    }

    fn decode(bytes: &[u8]) -> Vec<Attempt> {
        BodyPage::decode(&mut Reader::new(LAYOUT, bytes)).unwrap().attempts().collect()
    }

    #[test]
    fn the_layout_never_changes_and_has_at_most_16_bytes_for_a_usual_request() {
        let attempts: Vec<Attempt> = (0..PAGE_REQUESTS as u64)
            .map(|n| attempt((!n, (n * 8) as u16, 70_000 + n / 3, 0, 1_800_000_000_000 + 30 * n)))
            .collect();
        golden::check("body-page-v1", &encode(&attempts[..4]));
        assert_eq!(decode(&golden::read("body-page-v1")), attempts[..4]);
        assert!(encode(&attempts).len() <= 16 * PAGE_REQUESTS);
    }

    proptest! {
        #[test]
        fn any_requests_are_read_as_they_were_added(
            attempts in prop::collection::vec((any::<u64>(), 0..SLOTS, any::<u64>(), any::<u64>(), any::<u64>()).prop_map(attempt), 1..9),
        ) {
            prop_assert_eq!(decode(&encode(&attempts)), attempts);
        }
    }
}
