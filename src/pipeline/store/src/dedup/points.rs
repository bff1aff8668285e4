//! The table of points: for each address, the last counted points of its cumulative histograms. Pure.
//!
//! The table does not look into the values. It only replaces them if their writer has seen the present ones, so of two nodes that subtract
//! from the same point, one must read again. A value is cut into pages that form a window, so it is stored, snapshotted and digested like
//! any other window.
//!
//! An address is forgotten [`POINTS_HOURS`] after its last change. An erasure leaves the table alone, or the erased requests would count
//! again with the next point.

use super::clock::Hours;
use super::sequence_windows::{SequenceWindow, SequenceWindows, Slot};
use super::sources::NEVER_IDLE;
use bytes::Bytes;
use hourmark_model::domain::DedupResult;
use hourmark_model::format::codec::{Reader, put_bytes};
use hourmark_model::format::{Address, Error, POINTS_HOURS, PointsChange, PointsRecord, Record};
use std::collections::BTreeMap;

/// The size at which a partition's table accepts nothing that makes it larger. 10,000 pods with 50 streams each need about 35 MB.
pub const POINTS_TABLE_BYTES_MAX: u64 = 256 << 20;

/// A page is a row, and a record of a backup, which must fit into the entries of a small log.
const PAGE_BYTES: usize = 8 << 10;

/// The memory of a window without its pages.
const ADDRESS_BYTES: u64 = 768;

/// A piece of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PointsPage(Bytes);

/// The values of all addresses.
#[derive(Debug, Clone)]
pub struct Points {
    /// A window for each address, whose sequences are the numbers of its pages.
    pub pages: SequenceWindows<PointsPage>,
    /// The size of the addresses of each slot. It is derived from the pages, like the total.
    slot_bytes: BTreeMap<u16, u64>,
    bytes: u64,
    bytes_max: u64,
}

impl Points {
    /// Creates an empty table.
    pub fn new(bytes_max: u64) -> Points {
        Points { pages: SequenceWindows::new(), slot_bytes: BTreeMap::new(), bytes: 0, bytes_max }
    }

    /// Returns a copy that shares its pages, and does not record changes.
    pub fn untracked(&self) -> Points {
        Points { pages: self.pages.untracked(), slot_bytes: self.slot_bytes.clone(), ..*self }
    }

    /// Completes a table whose rows have all been loaded.
    pub fn finish_loading(&mut self) {
        self.pages.take_dirty();
        for (owner, window) in self.pages.owners().clone() {
            self.resize(&owner, 0, size(&window));
        }
    }

    /// Returns about how much memory it takes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the value of an address, which is empty for a new one; `None` for a new one that has no room.
    ///
    /// The last quarter of the table is left for known addresses to grow. A slot gets room only while it uses less than is left, so an
    /// app with endless processes does not lock out the others.
    pub fn find(&self, address: Address) -> Option<Bytes> {
        let left = (self.bytes_max / 4 * 3).saturating_sub(self.bytes);
        let has_room = self.slot_bytes.get(&address.slot).copied().unwrap_or(0) < left;
        self.pages.window(&address.to_bytes()).map(value).or(has_room.then(Bytes::new))
    }

    /// Makes all changes of the entry at `offset`, or none.
    pub fn change(&mut self, changes: &[PointsChange], hours: Hours, offset: u64) -> DedupResult {
        self.expire(hours);
        let mut values = Vec::new();
        let mut is_growing = false;
        for change in changes {
            let owner = change.address.to_bytes();
            let old = self.pages.window(&owner).map(value).unwrap_or_default();
            let Some(new) = change.apply(&old) else { return DedupResult::Expired };
            is_growing |= new.len() > old.len();
            values.push((owner, new));
        }
        if is_growing && self.bytes >= self.bytes_max {
            return DedupResult::TableFull;
        }
        for (owner, new) in values {
            self.put(&owner, new.chunks(PAGE_BYTES), 0, hours.latest, offset);
        }
        DedupResult::Accepted
    }

    /// Forgets the addresses that have been silent for too long.
    pub fn expire(&mut self, hours: Hours) {
        while let Some((hour, owner)) = self.pages.oldest()
            && hours.reached > hour.saturating_add(POINTS_HOURS)
        {
            self.resize(&owner, self.size_of(&owner), 0);
            self.pages.evict(&owner);
        }
    }

    /// Adds the next page of an address from a backup.
    ///
    /// However old the backup is, its senders have had no chance to report. So the address gets a date in the future, which the first clock
    /// mark moves to the present.
    pub fn restore(&mut self, record: &PointsRecord, offset: u64) {
        let owner = record.address.to_bytes();
        if record.page == self.pages.window(&owner).map_or(0, SequenceWindow::count) && record.bytes.len() <= PAGE_BYTES
        {
            self.put(&owner, [&record.bytes[..]].into_iter(), record.page, NEVER_IDLE - 1, offset);
        }
    }

    /// Replaces the pages of an address from the number `first` on.
    fn put<'a>(&mut self, owner: &[u8], mut pages: impl Iterator<Item = &'a [u8]>, first: u64, hour: u32, offset: u64) {
        let before = self.size_of(owner);
        if before == 0 {
            self.pages.admit(owner, hour);
        }
        self.pages.see(owner, hour);
        for number in first.. {
            let old = self.pages.window(owner).and_then(|window| window.get(number)).map(|page| &page.0[..]);
            let new = pages.next();
            match (old, new) {
                (None, None) => break,
                _ if old == new => continue,
                (Some(_), _) => self.pages.remove(owner, number, offset),
                (None, Some(_)) => {}
            }
            if let Some(new) = new {
                self.pages.insert(owner, number, PointsPage(Bytes::copy_from_slice(new)), offset);
            }
        }
        self.resize(owner, before, self.size_of(owner));
    }

    fn size_of(&self, owner: &[u8]) -> u64 {
        self.pages.window(owner).map_or(0, size)
    }

    fn resize(&mut self, owner: &[u8], before: u64, after: u64) {
        let of_slot = self.slot_bytes.entry(Address::from_bytes(owner).map_or(0, |address| address.slot)).or_default();
        *of_slot = *of_slot + after - before;
        self.bytes = self.bytes + after - before;
    }
}

/// Returns the backup records of an address.
pub fn points_records(owner: &[u8], window: &SequenceWindow<PointsPage>) -> Vec<Record> {
    let Some(address) = Address::from_bytes(owner) else { return Vec::new() };
    window.slots().map(|(page, bytes)| Record::Points(PointsRecord { address, page, bytes: bytes.0.clone() })).collect()
}

fn value(window: &SequenceWindow<PointsPage>) -> Bytes {
    match window.get(0) {
        Some(only) if window.count() == 1 => only.0.clone(),
        _ => Vec::from_iter(window.slots().map(|(_, page)| &page.0[..])).concat().into(),
    }
}

fn size(window: &SequenceWindow<PointsPage>) -> u64 {
    ADDRESS_BYTES + window.slots().map(|(_, page)| page.0.len() as u64).sum::<u64>()
}

impl Slot for PointsPage {
    type List = Vec<PointsPage>;
    const CHUNK_SEQUENCES: u64 = 1;
    const SALT: u8 = b'h';

    fn encode(&self, bytes: &mut Vec<u8>) {
        put_bytes(bytes, &self.0);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<PointsPage, Error> {
        Ok(PointsPage(Bytes::copy_from_slice(reader.bytes()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Hours = Hours { latest: 1000, reached: 1000 };

    fn address(app: &str, number: u8) -> Address {
        Address::new(app, &[&[number]])
    }

    fn of_length(bytes: usize) -> Vec<u8> {
        let mut value = Vec::new();
        put_bytes(&mut value, &Vec::from_iter((0..bytes).map(|place| place as u8)));
        value
    }

    fn replace(table: &mut Points, address: Address, new: &[u8]) -> DedupResult {
        let old = table.find(address).unwrap_or_default();
        table.change(&[PointsChange::between(address, &old, new)], NOW, 1)
    }

    #[test]
    fn of_two_writes_from_one_point_the_second_changes_nothing() {
        let mut table = Points::new(POINTS_TABLE_BYTES_MAX);
        let [shared, own] = [1, 2].map(|number| PointsChange::between(address("shop", number), &[], &of_length(9)));
        assert_eq!(table.change(std::slice::from_ref(&shared), NOW, 1), DedupResult::Accepted);
        assert_eq!(table.change(&[own, shared], NOW, 2), DedupResult::Expired);
        assert_eq!(table.find(address("shop", 2)), Some(Bytes::new()));
    }

    #[test]
    fn a_value_of_several_pages_grows_shrinks_and_comes_back_from_a_backup() {
        let mut table = Points::new(POINTS_TABLE_BYTES_MAX);
        for bytes in [10, 3 * PAGE_BYTES, PAGE_BYTES + 5] {
            assert_eq!(replace(&mut table, address("shop", 1), &of_length(bytes)), DedupResult::Accepted);
            let mut restored = Points::new(POINTS_TABLE_BYTES_MAX);
            for record in table.pages.owners().iter().flat_map(|(owner, window)| points_records(owner, window)) {
                let Record::Points(record) = record else { panic!("{record:?}") };
                restored.restore(&record, 1);
            }
            assert_eq!(restored.find(address("shop", 1)).unwrap(), of_length(bytes));
            assert_eq!([table.bytes(), restored.bytes()], [ADDRESS_BYTES + of_length(bytes).len() as u64; 2]);
        }
    }

    #[test]
    fn a_silent_address_is_forgotten_after_a_day() {
        let mut table = Points::new(POINTS_TABLE_BYTES_MAX);
        replace(&mut table, address("shop", 1), &of_length(9));
        table.expire(Hours { latest: 9000, reached: 1000 + POINTS_HOURS });
        assert_ne!(table.bytes(), 0);
        table.expire(Hours { latest: 9000, reached: 1001 + POINTS_HOURS });
        assert_eq!((table.bytes(), table.pages.digest()), (0, 0));
    }

    #[test]
    fn an_app_with_endless_processes_leaves_room_for_others_and_for_growth() {
        let mut table = Points::new(80 * ADDRESS_BYTES);
        let admitted = (0..100).take_while(|number| {
            let has_room = table.find(address("lambda", *number)).is_some();
            has_room && replace(&mut table, address("lambda", *number), &of_length(1)) == DedupResult::Accepted
        });
        assert_eq!(admitted.count(), 30);
        assert_eq!(table.find(address("shop", 1)), Some(Bytes::new()));
        assert_eq!(replace(&mut table, address("lambda", 0), &of_length(50_000)), DedupResult::Accepted);
        assert_eq!(replace(&mut table, address("lambda", 1), &of_length(2)), DedupResult::TableFull);
        assert_eq!(replace(&mut table, address("lambda", 0), &of_length(5)), DedupResult::Accepted);
    }
}
