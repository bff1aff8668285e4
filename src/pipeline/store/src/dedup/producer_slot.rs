//! The first attempt of a producer's request. A partition remembers millions of these, so they are packed in memory.

use super::slot::{Slot, SlotList};
use hourmark_model::domain::{DedupResult, EventTime, TimeLimits};
use hourmark_model::format::Error;
use hourmark_model::format::codec::{Reader, put_limits, put_varint, take_limits, unzigzag, zigzag};
use std::ops::Range;

/// What is remembered of a producer's sequence: its first attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerSlot {
    /// Hash of the request's body.
    pub body_hash: u64,
    /// Offset of the entry.
    pub offset: u64,
    /// The request's [parsing](hourmark_model::format::Parsing::to_stored). The partition does not interpret it, and only returns it to a
    /// retry.
    pub limits: TimeLimits,
}

type Fields = [u64; 4];

/// Slots in rows of equal size (frame-of-reference encoding).
///
/// A field is stored as the zigzag of its difference from `base`, in as many bytes as the largest difference in its column needs.
/// Neighbouring requests have similar offsets and limits, so a row usually has 14 bytes, of which 8 are the hash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PackedSlots {
    /// The fields of the slot that was inserted first.
    base: Fields,
    /// The bytes of each column, from 0 to 8.
    widths: [u8; 4],
    count: u16,
    rows: Vec<u8>,
}

impl ProducerSlot {
    /// Returns the result for a retry of the request.
    pub fn repeat(self) -> DedupResult {
        DedupResult::Duplicate { offset: self.offset, limits: self.limits }
    }

    fn fields(self) -> Fields {
        [self.body_hash, self.offset, self.limits.earliest.0, self.limits.latest.0]
    }
}

impl Slot for ProducerSlot {
    type List = PackedSlots;
    const CHUNK_SEQUENCES: u64 = 256;
    const SALT: u8 = b'p';

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.body_hash.to_le_bytes());
        put_varint(bytes, u128::from(self.offset));
        put_limits(bytes, self.limits);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<ProducerSlot, Error> {
        Ok(ProducerSlot { body_hash: reader.u64()?, offset: reader.varint()?, limits: take_limits(reader)? })
    }
}

impl SlotList<ProducerSlot> for PackedSlots {
    type Item<'a> = ProducerSlot;

    fn at(&self, index: usize) -> ProducerSlot {
        assert!(index < self.count.into(), "there is no slot {index} among {}", self.count);
        let mut row = &self.rows[index * self.row_bytes()..];
        let [body_hash, offset, earliest, latest] = std::array::from_fn(|column| {
            let field = row.split_off(..self.widths[column].into()).expect("rows are whole");
            let mut difference = [0; 8];
            difference[..field.len()].copy_from_slice(field);
            self.base[column].wrapping_add_signed(unzigzag(u64::from_le_bytes(difference)))
        });
        ProducerSlot {
            body_hash,
            offset,
            limits: TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) },
        }
    }

    fn insert_at(&mut self, index: usize, slot: ProducerSlot) {
        let fields = slot.fields();
        if self.count == 0 {
            self.base = fields;
        }
        let differences: Fields =
            std::array::from_fn(|column| zigzag(fields[column].wrapping_sub(self.base[column]).cast_signed()));
        self.widen(std::array::from_fn(|column| self.widths[column].max(width(differences[column]))));

        let row_bytes = self.row_bytes();
        // The capacity doubles in whole rows, so a full chunk has no unused capacity.
        self.count += 1;
        self.rows.reserve_exact(usize::from(self.count.next_power_of_two()) * row_bytes - self.rows.len());
        for (difference, width) in differences.into_iter().zip(self.widths) {
            self.rows.extend_from_slice(&difference.to_le_bytes()[..width.into()]);
        }
        self.rows[index * row_bytes..].rotate_right(row_bytes);
    }

    fn remove_range(&mut self, indexes: Range<usize>) {
        let row_bytes = self.row_bytes();
        self.rows.drain(indexes.start * row_bytes..indexes.end * row_bytes);
        self.count -= indexes.len() as u16;
        // The last few slots of a producer that has ended stay for a day, and must not keep the memory of a full chunk.
        self.rows.shrink_to(usize::from((self.count + 1).next_power_of_two()) * row_bytes);
    }
}

impl PackedSlots {
    fn row_bytes(&self) -> usize {
        self.widths.iter().sum::<u8>().into()
    }

    /// Packs all slots again if a column has to grow.
    fn widen(&mut self, widths: [u8; 4]) {
        if widths == self.widths {
            return;
        }
        let mut narrow = &self.rows[..];
        let mut rows = Vec::with_capacity(usize::from(self.count) * usize::from(widths.iter().sum::<u8>()));
        for (old, new) in (0..self.count).flat_map(|_| self.widths.into_iter().zip(widths)) {
            rows.extend_from_slice(narrow.split_off(..old.into()).expect("rows are whole"));
            rows.resize(rows.len() + usize::from(new - old), 0);
        }
        self.rows = rows;
        self.widths = widths;
    }
}

/// Returns how many bytes a number needs.
fn width(number: u64) -> u8 {
    (u64::BITS - number.leading_zeros()).div_ceil(8) as u8
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn slot([body_hash, offset, earliest, latest]: Fields) -> ProducerSlot {
        ProducerSlot {
            body_hash,
            offset,
            limits: TimeLimits { earliest: EventTime(earliest), latest: EventTime(latest) },
        }
    }

    #[test]
    fn a_request_of_each_second_takes_fourteen_bytes_until_it_is_removed() {
        let mut packed = PackedSlots::default();
        for second in 0..256_u64 {
            let hash = xxhash_rust::xxh3::xxh3_64(&second.to_le_bytes());
            packed.insert_at(second as usize, slot([hash, (1 << 40) + 5000 * second, 0, (1 << 41) + 1000 * second]));
        }
        assert_eq!(packed.rows.capacity(), 256 * 14);
        packed.remove_range(0..248);
        assert_eq!(packed.rows.capacity(), 16 * 14);
    }

    proptest! {
        #[test]
        fn packed_slots_behave_like_a_vector(steps: Vec<(prop::sample::Index, u8, [(u64, u8); 4])>) {
            let mut packed = PackedSlots::default();
            let mut plain = Vec::new();
            for (index, choice, fields) in steps {
                let index = index.index(plain.len() + 1);
                if choice < 50 {
                    let indexes = index..plain.len().min(index + 3);
                    packed.remove_range(indexes.clone());
                    plain.drain(indexes);
                } else {
                    let slot = slot(fields.map(|(value, shift)| value >> (shift % 64)));
                    packed.insert_at(index, slot);
                    plain.insert(index, slot);
                }
                prop_assert_eq!(&Vec::from_iter((0..packed.count.into()).map(|index| packed.at(index))), &plain);
            }
        }
    }
}
