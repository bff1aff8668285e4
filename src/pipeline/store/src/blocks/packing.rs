//! Turns changed rollups into changes of [blocks](crate::blocks), and joins blocks that are not full. All calls block.
//!
//! Readers may see any prefix of a batch. A batch therefore first writes the new blocks in ascending order, and then removes the replaced
//! blocks in descending order. At every moment, each hour is thus in the first block whose key is not below that hour.
//!
//! A batch is valid only for the blocks from which it was built. No other writer may change these blocks until the batch is applied. The
//! blocks must also be durable, so that a full disk cannot revert them.

use super::{Blocks, SeriesHour};
use crate::error::Error;
use crate::rows::RowBatch;
use crate::rows::series::Series;
use hourmark_model::domain::Hour;
use hourmark_model::format::{Block, StoredRollup, Unpacked};

/// How many preceding blocks are joined with a changed block: the block of the previous running hour, and the block before it.
const JOINED_MAX: usize = 2;

/// Blocks that one step of [`Packing::join_some`] reads.
const STEP_BLOCKS: usize = 2048;

/// Collects changes of blocks in a batch.
pub struct Packing<'a> {
    /// The blocks before the batch is applied.
    pub blocks: Blocks<'a>,
    /// The running hour, which has its own block because it changes at every flush.
    pub running: Option<Hour>,
    /// The batch that receives the changes.
    pub batch: &'a mut RowBatch,
}

impl Packing<'_> {
    /// Writes a series' changed rollups, which must be ascending by hour, into its blocks. Call this at most once for each series
    /// and batch.
    pub fn put(&mut self, series: &Series, mut changed: &[(Hour, &StoredRollup)]) -> Result<(), Error> {
        // The batch already replaces the blocks up to this hour.
        let mut done = None;
        while let Some(&(first, stored)) = changed.first() {
            let block = self.blocks.at(series, first)?;
            let last = block.as_ref().map(Block::last);
            let here;
            (here, changed) =
                changed.split_at(changed.partition_point(|(hour, _)| last.is_none_or(|last| *hour <= last)));

            // A running hour that has its own block is simply overwritten. Any other change is packed with the unfilled blocks before it.
            let is_alone = block.as_ref().is_some_and(|block| (block.first(), block.last()) == (first, first));
            if is_alone && self.running == Some(first) {
                self.batch.put(self.key(series, first), stored.encode().into());
            } else {
                let mut old = match block.as_ref().is_some_and(Block::is_full) {
                    true => Vec::new(),
                    false => self.unfilled_before(series, first, done)?,
                };
                old.extend(block);
                self.replace(series, &old, here)?;
            }
            done = last;
        }
        Ok(())
    }

    /// Joins neighbouring blocks that are not full, among some blocks after `place`. Returns the position for the next step; `None` at
    /// the end.
    pub fn join_some(&mut self, mut place: Option<SeriesHour>) -> Result<Option<SeriesHour>, Error> {
        let mut read = Vec::new();
        while read.len() < STEP_BLOCKS
            && let Some((series, block)) = self.blocks.first_after(place.as_ref())?
        {
            place = Some((series.clone(), block.last()));
            read.push((series, block));
        }
        let running = self.running;
        let may_join = |block: &Block| !block.is_full() && Some(block.last()) != running;
        for run in read.chunk_by(|one, next| one.0 == next.0 && may_join(&one.1) && may_join(&next.1)) {
            if run.len() > 1 {
                let old: Vec<_> = run.iter().map(|(_, block)| block.clone()).collect();
                self.replace(&run[0].0, &old, &[])?;
            }
        }
        Ok(place.filter(|_| read.len() == STEP_BLOCKS))
    }

    /// Replaces neighbouring blocks of a series with new blocks that also contain the `changed` rollups. No other block may lie among
    /// these hours.
    pub fn replace(&mut self, series: &Series, old: &[Block], changed: &[(Hour, &StoredRollup)]) -> Result<(), Error> {
        let (mut all, mut changed) = (Unpacked::default(), changed.iter().peekable());
        let mut from = Hour(0);
        for block in old {
            for (hour, encoded) in self.blocks.unpack(series, block)?.hours_from(from) {
                while let Some((before, stored)) = changed.next_if(|(changed, _)| *changed < hour) {
                    all.push(*before, stored);
                }
                match changed.next_if(|(changed, _)| *changed == hour) {
                    Some((_, stored)) => all.push(hour, stored),
                    // An hour that had its own block stores its values in nanoseconds. Encoding the hour again makes it smaller.
                    None if block.first() == block.last() => {
                        all.push(hour, &self.blocks.checked(series, hour, encoded.decode())?);
                    }
                    None => all.push_encoded(hour, encoded),
                }
            }
            from = Hour(block.last().0.saturating_add(1));
        }
        changed.for_each(|(hour, stored)| all.push(*hour, stored));
        self.exchange(series, old, &all)
    }

    /// Removes the rollups for which `goes` is true from one block of a series.
    pub fn remove(
        &mut self,
        series: &Series,
        block: &Block,
        goes: impl Fn(Hour, &StoredRollup) -> bool,
    ) -> Result<(), Error> {
        let (mut rest, mut has_changed) = (Unpacked::default(), false);
        for (hour, encoded) in self.blocks.unpack(series, block)?.hours_from(Hour(0)) {
            match goes(hour, &self.blocks.checked(series, hour, encoded.decode())?) {
                true => has_changed = true,
                false => rest.push_encoded(hour, encoded),
            }
        }
        if has_changed { self.exchange(series, std::slice::from_ref(block), &rest) } else { Ok(()) }
    }

    /// Replaces the `old` blocks with blocks that contain these hours.
    fn exchange(&mut self, series: &Series, old: &[Block], hours: &Unpacked) -> Result<(), Error> {
        let new = self.blocks.checked(series, old.last().map_or(Hour(0), Block::last), hours.pack(self.running))?;
        let is_gone = |hour: &Hour| new.binary_search_by_key(hour, |(last, _)| *last).is_err();
        let gone: Vec<Hour> = old.iter().rev().map(Block::last).filter(is_gone).collect();
        for (last, value) in new {
            self.batch.put(self.key(series, last), value);
        }
        for last in gone {
            self.batch.remove(self.key(series, last));
        }
        Ok(())
    }

    /// Returns the unfilled blocks that directly precede `hour` and end after `done`, in ascending order.
    fn unfilled_before(&self, series: &Series, mut hour: Hour, done: Option<Hour>) -> Result<Vec<Block>, Error> {
        let mut found = Vec::new();
        while found.len() < JOINED_MAX
            && let Some(block) = self.blocks.before(series, Some(hour))?
            && !block.is_full()
            && Some(block.last()) > done
        {
            hour = block.last();
            found.insert(0, block);
        }
        Ok(found)
    }

    fn key(&self, series: &Series, last: Hour) -> Vec<u8> {
        self.blocks.key(&series.suffix(last))
    }
}
