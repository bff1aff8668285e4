//! Reads the first events of a file, and derives the producers and sequence numbers by which a cluster knows them.
//!
//! Headers and rejected lines are no part of a beginning, so the logs of two hosts differ unless they begin with the same requests.

use super::SHARED_USER;
use hourmark_model::domain::SEQUENCES_KEPT;
use hourmark_readers::{BYTE_ORDER_MARK, HEAD_BYTES, Layout, LeftOut, Unfinished};
use std::io::Read;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128};

/// Numbers of events. Even a full table of producers keeps this many sequence numbers.
pub(crate) const CHECKPOINTS: [usize; SEQUENCES_KEPT as usize] = [1, 2, 3, 4, 8, 16, 64, 256];

/// This many events identify a file. Health checks of two hosts rarely agree in so many times and durations.
pub const DISTINCT_EVENTS: usize = 4;

/// The first events of a file.
pub struct Beginning {
    /// The lines of the first [`DISTINCT_EVENTS`] events, and of one more.
    first_lines: Vec<Vec<u8>>,
    /// The app that the user has given to all events, or nothing. Under another app, the same lines are another import.
    fixed_app: String,
    /// The sequence number for each checkpoint that the file reaches.
    pub(crate) sequences: Vec<u64>,
    /// Whether a line among these events is rejected. Its correction would change the checkpoints after it.
    pub(crate) has_rejected: bool,
    /// The sequence number for this file on this host. It has 33 bits, so a full table forgets it before the checkpoints.
    pub(crate) place: u64,
}

impl Beginning {
    /// Reads the beginning from the unjoined lines of a file. Returns `None` if they have no events.
    pub fn read(lines: impl Read, layout: &Layout, fixed_app: Option<&str>) -> Option<Beginning> {
        let mut head = Vec::new();
        // A compressed file may be cut off. What was read until then is its beginning.
        let _ = lines.take(HEAD_BYTES as u64).read_to_end(&mut head);
        // The last line may still be being written.
        let whole = memchr::memrchr(b'\n', &head).map_or(&head[..], |end| &head[..=end]);
        Beginning::of_lines(&layout.join(whole, &mut Unfinished::default()), layout, fixed_app)
    }

    /// Returns the beginning of a file with these first lines, unless they have no events.
    pub fn of_lines(lines: &[u8], layout: &Layout, fixed_app: Option<&str>) -> Option<Beginning> {
        let lines = lines.strip_prefix(BYTE_ORDER_MARK).unwrap_or(lines);
        let layout = layout.legacy();
        let mut has_rejected = false;
        // Records that the options leave out take part, because a later import may have other options.
        let record = |line| {
            let encoded = layout.encode(line);
            has_rejected |= encoded.rejections.count > 0;
            let is_unwanted =
                encoded.left_out.counts.keys().any(|kind| matches!(kind, LeftOut::Excluded | LeftOut::Filtered));
            (encoded.events > 0 || is_unwanted).then_some((<[u8]>::trim_ascii(line), encoded.events > 0))
        };
        let records = lines.split_inclusive(|byte| *byte == b'\n').filter_map(record);
        let mut records: Vec<_> = records.take(CHECKPOINTS[CHECKPOINTS.len() - 1]).collect();
        let first_lines = records.iter().take(DISTINCT_EVENTS + 1).map(|(line, _)| line.to_vec()).collect();
        records.truncate(CHECKPOINTS.into_iter().rfind(|count| *count <= records.len())?);
        // Without an event, these may be the messages with which the program starts on every host.
        if !records.iter().any(|(_, is_event)| *is_event) {
            return None;
        }
        let hashes = records.iter().scan(0, |hash, (line, _)| {
            *hash = xxh3_64_with_seed(line, *hash);
            Some(*hash >> 1)
        });
        let sequences =
            (1..).zip(hashes).filter(|(count, _)| CHECKPOINTS.contains(count)).map(|(_, hash)| hash).collect();
        let fixed_app = fixed_app.unwrap_or_default().to_owned();
        Some(Beginning { first_lines, fixed_app, sequences, has_rejected, place: 0 }.at(&[], 0))
    }

    /// Says where the file is. An upload has no such place.
    pub fn at(self, host: &[u8], inode: u64) -> Beginning {
        Beginning { place: (xxh3_64_with_seed(host, inode) >> 32) | (1 << 32), ..self }
    }

    /// Returns the number of events at the last checkpoint that the file reaches.
    pub fn events(&self) -> usize {
        CHECKPOINTS[self.sequences.len() - 1]
    }

    /// Returns the producer of the checkpoints and the place.
    pub(crate) fn producer(&self, user: &str) -> String {
        self.producer_for(&self.first_lines[0], user)
    }

    /// Returns the producer and the sequence number for its first [`DISTINCT_EVENTS`] events, and then the other ones that the file
    /// would have had before the line of one of these events was corrected.
    pub(crate) fn drafts(&self) -> Vec<(String, u64)> {
        let mut drafts = Vec::new();
        for corrected in (0..=DISTINCT_EVENTS).rev() {
            let others = self.first_lines.iter().enumerate().filter(|(place, _)| *place != corrected);
            let mut lines = others.map(|(_, line)| line).peekable();
            let Some(producer) = lines.peek().map(|first| self.producer_for(first, SHARED_USER)) else { continue };
            // With 34 bits, it is neither a place, nor does it push a checkpoint out of a full table.
            let draft = (producer, (lines.fold(0, |hash, line| xxh3_64_with_seed(line, hash)) >> 32) | (1 << 33));
            drafts.extend(Some(draft).filter(|draft| !drafts.contains(draft)));
        }
        drafts
    }

    fn producer_for(&self, first_line: &[u8], user: &str) -> String {
        format!("head-{:032x}", xxh3_128(&[first_line, user.as_bytes(), self.fixed_app.as_bytes()].join(&b'\n')))
    }
}
