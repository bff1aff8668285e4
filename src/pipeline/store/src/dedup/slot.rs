//! What a window remembers of a sequence, and how the slots of one chunk are kept in memory.

use hourmark_model::format::Error;
use hourmark_model::format::codec::Reader;
use std::borrow::Borrow;
use std::fmt::Debug;
use std::ops::Range;

/// What is remembered of one sequence.
pub trait Slot: Clone + Debug + PartialEq + Send + Sync + 'static {
    /// Holds the slots of a chunk.
    type List: SlotList<Self>;
    /// How many sequences a chunk covers: at most 256, because a place in it is one byte.
    const CHUNK_SEQUENCES: u64;
    /// Distinguishes the hashes of different tables.
    const SALT: u8;
    /// Appends the bytes of the slot.
    fn encode(&self, bytes: &mut Vec<u8>);
    /// Reads the bytes of a slot.
    fn decode(reader: &mut Reader<'_>) -> Result<Self, Error>;
}

/// A list of slots. Its methods panic if an index is out of range.
pub trait SlotList<T>: Clone + Debug + Default + PartialEq + Send + Sync + 'static {
    /// A reference to a slot, or an unpacked copy.
    type Item<'a>: Borrow<T>;
    fn at(&self, index: usize) -> Self::Item<'_>;
    fn insert_at(&mut self, index: usize, slot: T);
    fn remove_range(&mut self, indexes: Range<usize>);
}

/// A slot as its list returns it.
pub type SlotRef<'a, T> = <<T as Slot>::List as SlotList<T>>::Item<'a>;

impl<T: Slot> SlotList<T> for Vec<T> {
    type Item<'a> = &'a T;

    fn at(&self, index: usize) -> &T {
        &self[index]
    }

    fn insert_at(&mut self, index: usize, slot: T) {
        // These chunks have only a few slots.
        self.reserve_exact(1);
        self.insert(index, slot);
    }

    fn remove_range(&mut self, indexes: Range<usize>) {
        self.drain(indexes);
    }
}
