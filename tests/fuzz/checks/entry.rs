//! Entries of a partition's log, and values that clients and other nodes send as text or bytes, are refused, or decoded and
//! encoded again without a difference.

use super::{seal, seal_as};
use bytes::Bytes;
use hourmark_model::format::{Checkpoint, CheckpointReader, Entry, Token};
use hourmark_model::segment;

pub fn check(bytes: &[u8]) {
    check_entry(Bytes::copy_from_slice(bytes));
    // The kind, the length of the header, the sealed header, and the batches.
    if let Some((header, batches)) =
        bytes.split_first().map(|(at, rest)| rest.split_at(rest.len().min(usize::from(*at))))
    {
        let header = seal(header);
        let length = u32::try_from(header.len()).expect("at most 260 bytes");
        check_entry([&[1], &length.to_le_bytes()[..], &header, batches].concat().into());
    }
    check_entry([&[2], &seal(bytes)[..]].concat().into());
    if let Ok(checkpoint) = Checkpoint::decode(&seal(bytes)) {
        assert_eq!(Checkpoint::decode(&checkpoint.encode()), Ok(checkpoint));
    }
    if let Ok((checkpoint, breakdowns)) = Checkpoint::decode_with(&seal_as(2, bytes)) {
        let encoded = checkpoint.encode_with(breakdowns.as_ref());
        assert_eq!(Checkpoint::decode_with(&encoded), Ok((checkpoint, breakdowns)));
    }
    if let Ok(reader) = CheckpointReader::new(seal_as(3, bytes))
        && let Ok(Some(runs)) = segment::checkpoint_runs(&reader)
    {
        let entry = segment::checkpoint_entry(reader.head(), reader.limits(), &runs);
        let again = CheckpointReader::new(entry.slice(1..)).expect("it was just written");
        assert_eq!(segment::checkpoint_runs(&again), Ok(Some(runs)));
    }
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(token) = text.parse::<Token>()
    {
        assert_eq!(token.to_string().parse(), Ok(token));
    }
}

fn check_entry(bytes: Bytes) {
    if let Ok(entry) = Entry::decode(&bytes) {
        assert_eq!(Entry::decode(&entry.encode()), Ok(entry));
    }
}
