//! Windows of recent sequences, one for each owner. The tables of producers and ingest nodes consist of them. Pure.
//!
//! ```text
//!   owner "checkout-7":   floor = 9,000          count = 4,096
//!     … forgotten …        │ chunk 35          │ chunk 36          │ …
//!     8,997 8,998 8,999    │ 9,000 9,001 …     │ 9,216 …           │      below the floor: forgotten
//! ```
//!
//! Each table exists twice, as of `applied` and as of `consumed`. Both copies go through the same operations, the `consumed` copy later. If
//! the same entry was the last to change a chunk in both copies, the two chunks are equal and share their memory.
//!
//! All maps are ordered, so that replicas forget owners in the same order.

pub use super::slot::Slot;

use super::slot::{SlotList as _, SlotRef};
use hourmark_model::format::codec::put_varint;
use hourmark_model::format::{Error, codec};
use std::borrow::Borrow as _;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// Version of both layouts: chunks, and heads of windows.
const VERSION: u8 = 1;

/// The owner of a window: a producer's name or an ingest node's number, as bytes.
pub type Owner = Arc<[u8]>;

/// The remembered sequences of one owner in one aligned range.
#[derive(Debug, Clone, PartialEq)]
pub struct Chunk<T: Slot> {
    /// The offset of the entry that last changed the chunk. It is not stored, so it is zero after loading.
    touched: u64,
    /// The positions of the remembered sequences within the chunk, ascending.
    places: Vec<u8>,
    /// One slot for each place.
    slots: T::List,
}

/// The remembered sequences of one owner.
#[derive(Debug, Clone, PartialEq)]
pub struct SequenceWindow<T: Slot> {
    /// Sequences below the floor are forgotten.
    floor: u64,
    /// How many sequences are remembered.
    count: u64,
    /// The hour in which the owner was last seen.
    seen_hour: u32,
    /// By number: a chunk's first sequence, divided by [`Slot::CHUNK_SEQUENCES`].
    chunks: BTreeMap<u64, Arc<Chunk<T>>>,
}

/// Names a row of a window: its head, or one of its chunks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece {
    /// The owner of the window.
    pub owner: Owner,
    /// The chunk, or `None` for the window's head.
    pub chunk: Option<u64>,
}

/// The windows of all owners.
#[derive(Debug, Clone)]
pub struct SequenceWindows<T: Slot> {
    owners: BTreeMap<Owner, Arc<SequenceWindow<T>>>,
    /// Owners by the hour in which they were last seen.
    ages: BTreeSet<(u32, Owner)>,
    /// How many sequences are remembered in all.
    remembered: u64,
    digest: u64,
    /// Rows that changed since the last [`SequenceWindows::take_dirty`]; `None` in a copy that is not flushed.
    dirty: Option<BTreeSet<Piece>>,
}

impl<T: Slot> Chunk<T> {
    /// Encodes the chunk as a row: a sealed layout (version 1, CRC32C) with the number of slots (varint), and then each slot's place (u8)
    /// and bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = codec::begin(VERSION);
        put_varint(&mut out, self.places.len() as u128);
        for (place, slot) in self.iter() {
            out.push(place);
            T::encode(slot.borrow(), &mut out);
        }
        codec::seal(out).into()
    }

    /// Reads the slots of a row.
    pub fn decode(bytes: &[u8]) -> Result<Vec<(u8, T)>, Error> {
        let mut reader = codec::open("window chunk", VERSION, bytes)?;
        let count = reader.length()?;
        if count > 256 {
            return Err(reader.invalid("number of slots"));
        }
        let slots = (0..count).map(|_| Ok((reader.byte()?, T::decode(&mut reader)?))).collect::<Result<_, Error>>()?;
        reader.end()?;
        Ok(slots)
    }

    fn new() -> Chunk<T> {
        Chunk { touched: 0, places: Vec::new(), slots: T::List::default() }
    }

    fn iter(&self) -> impl DoubleEndedIterator<Item = (u8, SlotRef<'_, T>)> {
        self.places.iter().enumerate().map(|(index, place)| (*place, self.slots.at(index)))
    }

    /// Adds a slot at a free place (asserted).
    fn insert(&mut self, place: u8, slot: T) {
        let index = self.places.binary_search(&place).expect_err("a sequence is remembered once");
        self.places.insert(index, place);
        self.slots.insert_at(index, slot);
    }
}

impl<T: Slot> SequenceWindow<T> {
    /// Encodes the window's head as a row: a sealed layout (version 1, CRC32C) with the floor and the hour (varints).
    pub fn encode_head(&self) -> Vec<u8> {
        let mut out = codec::begin(VERSION);
        put_varint(&mut out, u128::from(self.floor));
        put_varint(&mut out, u128::from(self.seen_hour));
        codec::seal(out).into()
    }

    /// Reads floor and hour from the row of a head.
    pub fn decode_head(bytes: &[u8]) -> Result<(u64, u32), Error> {
        let mut reader = codec::open("window head", VERSION, bytes)?;
        let (floor, hour) = (reader.varint()?, reader.varint()?);
        let hour = u32::try_from(hour).map_err(|_| reader.invalid("hour"))?;
        reader.end()?;
        Ok((floor, hour))
    }

    /// Returns the chunk with this number.
    pub fn chunk(&self, number: u64) -> Option<&Arc<Chunk<T>>> {
        self.chunks.get(&number)
    }

    /// Returns the floor, below which all sequences are forgotten.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// Returns how many sequences are remembered.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the hour in which the owner was last seen.
    pub fn seen_hour(&self) -> u32 {
        self.seen_hour
    }

    /// Returns the chunks with their numbers, lowest first.
    pub fn chunks(&self) -> impl Iterator<Item = (u64, &Arc<Chunk<T>>)> {
        self.chunks.iter().map(|(number, chunk)| (*number, chunk))
    }

    /// Returns the slot of a sequence, if the sequence is remembered.
    pub fn get(&self, sequence: u64) -> Option<SlotRef<'_, T>> {
        let chunk = self.chunks.get(&(sequence / T::CHUNK_SEQUENCES))?;
        Some(chunk.slots.at(chunk.places.binary_search(&place_of::<T>(sequence)).ok()?))
    }

    /// Returns the remembered sequences with their slots, lowest first.
    pub fn slots(&self) -> impl DoubleEndedIterator<Item = (u64, SlotRef<'_, T>)> {
        self.chunks
            .iter()
            .flat_map(|(number, chunk)| chunk.iter().map(|(place, slot)| (sequence_of::<T>(*number, place), slot)))
    }

    /// Returns the lowest remembered sequence.
    pub fn lowest(&self) -> Option<u64> {
        self.slots().next().map(|(sequence, _)| sequence)
    }
}

impl<T: Slot> SequenceWindows<T> {
    /// Creates an empty table that records changes for [`SequenceWindows::take_dirty`].
    pub fn new() -> SequenceWindows<T> {
        let dirty = Some(BTreeSet::new());
        SequenceWindows { owners: BTreeMap::new(), ages: BTreeSet::new(), remembered: 0, digest: 0, dirty }
    }

    /// Returns a copy that shares all chunks with this table, and does not record changes.
    pub fn untracked(&self) -> SequenceWindows<T> {
        SequenceWindows { dirty: None, ..self.clone() }
    }

    /// Returns the window of an owner.
    pub fn window(&self, owner: &[u8]) -> Option<&SequenceWindow<T>> {
        self.owners.get(owner).map(|window| &**window)
    }

    /// Returns all owners with their windows, in the order of the owners' bytes. The map is cheap to clone.
    pub fn owners(&self) -> &BTreeMap<Owner, Arc<SequenceWindow<T>>> {
        &self.owners
    }

    /// Returns how many sequences are remembered in all windows together.
    pub fn remembered(&self) -> u64 {
        self.remembered
    }

    /// Returns the XOR of the hashes of all heads and slots.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Adds a new owner (asserted), last seen in `hour`.
    pub fn admit(&mut self, owner: &[u8], hour: u32) {
        self.load_head(owner, 0, hour);
        let owner = Owner::from(owner);
        self.mark(&owner, None);
    }

    /// Adds a new owner (asserted) from the stored head of its window.
    pub fn load_head(&mut self, owner: &[u8], floor: u64, seen_hour: u32) {
        let owner = Owner::from(owner);
        let window = SequenceWindow { floor, count: 0, seen_hour, chunks: BTreeMap::new() };
        self.digest ^= head_hash(&owner, &window);
        self.ages.insert((seen_hour, Arc::clone(&owner)));
        let previous = self.owners.insert(owner, Arc::new(window));
        assert!(previous.is_none(), "an owner is admitted once");
    }

    /// Adds a stored chunk. Returns false if the chunk contradicts the window's head or another chunk.
    #[must_use]
    pub fn load_chunk(&mut self, owner: &[u8], number: u64, slots: Vec<(u8, T)>) -> bool {
        let Some(window) = self.owners.get_mut(owner) else { return false };
        let is_ordered = slots.is_sorted_by(|a, b| a.0 < b.0);
        let is_in_chunk = slots.iter().all(|(place, _)| u64::from(*place) < T::CHUNK_SEQUENCES);
        let Some(first) = slots.first() else { return false };
        if number > u64::MAX / T::CHUNK_SEQUENCES || !is_ordered || !is_in_chunk {
            return false;
        }
        if sequence_of::<T>(number, first.0) < window.floor {
            return false;
        }
        if window.chunks.contains_key(&number) {
            return false;
        }
        self.digest ^= chunk_hash(owner, number, &slots);
        self.remembered += slots.len() as u64;
        let window = Arc::make_mut(window);
        window.count += slots.len() as u64;
        let mut chunk = Chunk::new();
        slots.into_iter().for_each(|(place, slot)| chunk.insert(place, slot));
        window.chunks.insert(number, Arc::new(chunk));
        true
    }

    /// Notes that an owner was seen in `hour`. The owner must exist (asserted).
    pub fn see(&mut self, owner: &[u8], hour: u32) {
        if self.entry(owner).1.seen_hour < hour {
            self.set_seen_hour(owner, hour);
        }
    }

    /// Sets the hour in which an owner was last seen. Unlike [`SequenceWindows::see`], this can also move the hour back.
    pub fn set_seen_hour(&mut self, owner: &[u8], hour: u32) {
        let (owner, window) = self.entry(owner);
        let old = window.seen_hour;
        self.change_head(&owner, |window| window.seen_hour = hour);
        self.ages.remove(&(old, Arc::clone(&owner)));
        self.ages.insert((hour, owner));
    }

    /// Remembers a sequence that came with the entry at `offset`. The sequence must be new and not below the floor (asserted).
    pub fn insert(&mut self, owner: &[u8], sequence: u64, slot: T, offset: u64) {
        let (owner, window) = self.entry(owner);
        assert!(sequence >= window.floor, "sequence {sequence} is below the floor {}", window.floor);
        self.digest ^= slot_hash(&owner, sequence, &slot);
        self.remembered += 1;
        let number = sequence / T::CHUNK_SEQUENCES;
        let window = Arc::make_mut(self.owners.get_mut(&owner).expect("it was just there"));
        window.count += 1;
        let chunk = window.chunks.entry(number).or_insert_with(|| Arc::new(Chunk::new()));
        let chunk = Arc::make_mut(chunk);
        chunk.touched = offset;
        chunk.insert(place_of::<T>(sequence), slot);
        self.mark(&owner, Some(number));
    }

    /// Forgets one sequence, because of the entry at `offset`. The sequence must be remembered (asserted).
    pub fn remove(&mut self, owner: &[u8], sequence: u64, offset: u64) {
        let (owner, window) = self.entry(owner);
        let number = sequence / T::CHUNK_SEQUENCES;
        let index = window.chunks[&number].places.binary_search(&place_of::<T>(sequence)).expect("it is remembered");
        self.forget(&owner, number, index..index + 1, offset);
    }

    /// Forgets an owner's sequences below `floor`, because of the entry at `offset`. Does nothing if the floor is as high
    /// already.
    pub fn raise_floor(&mut self, owner: &[u8], floor: u64, offset: u64) {
        let (owner, window) = self.entry(owner);
        if window.floor >= floor {
            return;
        }
        self.change_head(&owner, |window| window.floor = floor);
        while let Some((&number, lowest)) = self.owners[&owner].chunks.first_key_value()
            && let below @ 1.. = lowest.places.partition_point(|place| sequence_of::<T>(number, *place) < floor)
        {
            self.forget(&owner, number, 0..below, offset);
        }
    }

    /// Removes slots from the chunk with this number, because of the entry at `offset`.
    fn forget(&mut self, owner: &Owner, number: u64, indexes: Range<usize>, offset: u64) {
        let window = Arc::make_mut(self.owners.get_mut(owner).expect("the caller looked it up"));
        let chunk = Arc::make_mut(window.chunks.get_mut(&number).expect("the caller looked it up"));
        for (index, place) in indexes.clone().zip(chunk.places.drain(indexes.clone())) {
            self.digest ^= slot_hash::<T>(owner, sequence_of::<T>(number, place), chunk.slots.at(index).borrow());
        }
        window.count -= indexes.len() as u64;
        self.remembered -= indexes.len() as u64;
        chunk.slots.remove_range(indexes);
        chunk.touched = offset;
        if chunk.places.is_empty() {
            window.chunks.remove(&number);
        }
        self.mark(owner, Some(number));
    }

    /// Counts the owners that were last seen in this hour or later.
    pub fn seen_since(&self, hour: u32) -> usize {
        self.ages.range((hour, Owner::default())..).count()
    }

    /// Returns the owners that were last seen in these hours.
    pub fn seen_within(&self, hours: Range<u32>) -> Vec<Owner> {
        let later = self.ages.range((hours.start, Owner::default())..);
        later.take_while(|(hour, _)| *hour < hours.end).map(|(_, owner)| Arc::clone(owner)).collect()
    }

    /// Returns the owner that has been silent for longest, and the hour in which it was last seen. In a tie, the lowest name wins.
    pub fn oldest(&self) -> Option<(u32, Owner)> {
        self.ages.first().cloned()
    }

    /// Forgets an owner and all its sequences. The owner must exist (asserted).
    pub fn evict(&mut self, owner: &[u8]) {
        let (owner, window) = self.owners.remove_entry(owner).expect("only owners that are there are evicted");
        self.ages.remove(&(window.seen_hour, Arc::clone(&owner)));
        self.remembered -= window.count;
        self.digest ^= head_hash(&owner, &window);
        self.mark(&owner, None);
        for (sequence, slot) in window.slots() {
            self.digest ^= slot_hash::<T>(&owner, sequence, slot.borrow());
        }
        for number in window.chunks.keys() {
            self.mark(&owner, Some(*number));
        }
    }

    /// Takes the names of the rows that changed since the last call. If a row no longer exists in this table, the caller must remove it
    /// from storage.
    pub fn take_dirty(&mut self) -> BTreeSet<Piece> {
        self.dirty.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Marks the rows from [`SequenceWindows::take_dirty`] as changed again, after they could not be written.
    pub fn return_dirty(&mut self, pieces: BTreeSet<Piece>) {
        if let Some(dirty) = &mut self.dirty {
            dirty.extend(pieces);
        }
    }

    /// Returns how many rows have changed.
    pub fn dirty(&self) -> usize {
        self.dirty.as_ref().map_or(0, BTreeSet::len)
    }

    /// Makes a chunk share its memory with the same chunk in `later`, unless an entry in between has changed the chunk. `later` is the same
    /// table as of a later entry.
    pub fn share(&mut self, later: &SequenceWindows<T>, piece: &Piece) {
        let Some(number) = piece.chunk else { return };
        let theirs = later.owners.get(&piece.owner).and_then(|window| window.chunks.get(&number));
        let (Some(ours), Some(theirs)) = (self.owners.get_mut(&piece.owner), theirs) else { return };
        if let Some(chunk) = Arc::make_mut(ours).chunks.get_mut(&number)
            && chunk.touched == theirs.touched
        {
            assert_eq!(chunk, theirs, "the same entries leave the same chunk");
            *chunk = Arc::clone(theirs);
        }
    }

    fn entry(&self, owner: &[u8]) -> (Owner, &SequenceWindow<T>) {
        let (owner, window) = self.owners.get_key_value(owner).expect("the caller admitted the owner");
        (Arc::clone(owner), window)
    }

    fn change_head(&mut self, owner: &Owner, change: impl FnOnce(&mut SequenceWindow<T>)) {
        let window = Arc::make_mut(self.owners.get_mut(owner).expect("the caller looked it up"));
        self.digest ^= head_hash(owner, window);
        change(window);
        self.digest ^= head_hash(owner, window);
        self.mark(owner, None);
    }

    fn mark(&mut self, owner: &Owner, chunk: Option<u64>) {
        if let Some(dirty) = &mut self.dirty {
            dirty.insert(Piece { owner: Arc::clone(owner), chunk });
        }
    }
}

/// Returns what the slots of a stored chunk add to the digest of their table.
pub fn chunk_hash<T: Slot>(owner: &[u8], number: u64, slots: &[(u8, T)]) -> u64 {
    slots.iter().fold(0, |hash, (place, slot)| hash ^ slot_hash(owner, sequence_of::<T>(number, *place), slot))
}

/// Returns the place of a sequence in its chunk.
fn place_of<T: Slot>(sequence: u64) -> u8 {
    const { assert!(T::CHUNK_SEQUENCES > 0 && T::CHUNK_SEQUENCES <= 256, "a place is one byte") };
    u8::try_from(sequence % T::CHUNK_SEQUENCES).expect("a chunk has at most 256 sequences")
}

fn sequence_of<T: Slot>(number: u64, place: u8) -> u64 {
    number * T::CHUNK_SEQUENCES + u64::from(place)
}

fn head_hash<T: Slot>(owner: &[u8], window: &SequenceWindow<T>) -> u64 {
    let mut bytes = vec![T::SALT, 0];
    bytes.extend_from_slice(owner);
    bytes.extend_from_slice(&window.floor.to_le_bytes());
    bytes.extend_from_slice(&window.seen_hour.to_le_bytes());
    xxh3_64(&bytes)
}

fn slot_hash<T: Slot>(owner: &[u8], sequence: u64, slot: &T) -> u64 {
    // Room for a half-filled page of body hashes, which is hashed twice for each export.
    let mut bytes = Vec::with_capacity(1024);
    bytes.extend([T::SALT, 1]);
    bytes.extend_from_slice(owner);
    bytes.extend_from_slice(&sequence.to_le_bytes());
    slot.encode(&mut bytes);
    xxh3_64(&bytes)
}
