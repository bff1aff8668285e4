//! The first byte of an entry of a partition's log, which tells its kind without decoding the [`Entry`](super::Entry).

use super::codec::Error;

/// What an entry of a partition's log is. The number is the entry's first byte, and must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum EntryKind {
    /// An [`EventsEntry`](super::EventsEntry).
    Events = 1,
    /// A [`Checkpoint`](super::Checkpoint).
    Checkpoint = 2,
    /// A [`CommandEntry`](super::CommandEntry).
    Command = 3,
    /// A [`RestoreStep`](super::RestoreStep).
    RestoreStep = 4,
    /// A [`RetentionMark`](super::RetentionMark).
    RetentionMark = 5,
    /// A [`ProducerCapacity`](super::ProducerCapacity).
    ProducerCapacity = 6,
    /// A [`ClockMark`](super::ClockMark).
    ClockMark = 7,
    /// A [`ReplayEntry`](super::ReplayEntry).
    Replay = 8,
}

impl EntryKind {
    /// Returns the kind of an encoded entry, or [`Error::Version`] if only a newer build knows it.
    pub fn of(entry: &[u8]) -> Result<EntryKind, Error> {
        match entry.first() {
            // No build writes an empty entry, so it is damaged and not new. The decoder of events reports it as truncated.
            None | Some(1) => Ok(EntryKind::Events),
            Some(2) => Ok(EntryKind::Checkpoint),
            Some(3) => Ok(EntryKind::Command),
            Some(4) => Ok(EntryKind::RestoreStep),
            Some(5) => Ok(EntryKind::RetentionMark),
            Some(6) => Ok(EntryKind::ProducerCapacity),
            Some(7) => Ok(EntryKind::ClockMark),
            Some(8) => Ok(EntryKind::Replay),
            Some(unknown) => Err(Error::Version("log entry", *unknown)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_read_from_the_byte_that_it_writes() {
        for byte in 0..=u8::MAX {
            let expected = if (1..=8).contains(&byte) { Ok(byte) } else { Err(Error::Version("log entry", byte)) };
            assert_eq!(EntryKind::of(&[byte]).map(|kind| kind as u8), expected);
        }
    }
}
