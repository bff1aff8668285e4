//! Rows of quarantined entries: log entries that could not be aggregated, kept whole so that operators can inspect
//! them.
//!
//! An entry is stored as a sealed layout (version 1, CRC32C) of events (varint), reason and payload (length, bytes). The layout is split
//! into pieces of at most [`PIECE_BYTES`], each in its own row, because the row store is slow with large values.

use super::summary::row_hash;
use crate::rows::{Row, keys};
use bytes::Bytes;
use hourmark_model::domain::{AppKind, ErasedSeries, Hour, Selection};
use hourmark_model::format::codec::{put_bytes, put_varint};
use hourmark_model::format::{Batch, ENTRY_BYTES_MAX, Error, Quarantined, codec};

const LAYOUT: &str = "quarantined entry";
const VERSION: u8 = 1;

/// The maximum size of a piece.
pub const PIECE_BYTES: usize = 8 * 1024;

// The pieces of the largest entry are numbered by a `u16`. Reason and head take less than one more piece.
const _: () = assert!(ENTRY_BYTES_MAX / PIECE_BYTES + 2 < u16::MAX as usize);

/// The rows of an entry, as suffixes and values.
pub fn rows(entry: &Quarantined) -> Vec<Row> {
    let mut out = codec::begin(VERSION);
    put_varint(&mut out, u128::from(entry.events));
    put_bytes(&mut out, entry.reason.as_bytes());
    put_bytes(&mut out, &entry.payload);
    let sealed = codec::seal(out);
    let pieces = sealed.chunks(PIECE_BYTES).zip(0..);
    pieces.map(|(piece, number)| (keys::quarantined(entry.offset, number), piece.to_vec())).collect()
}

/// Returns an entry's contribution to the digest.
pub fn hash(entry: &Quarantined) -> u64 {
    rows(entry).iter().fold(0, |hash, (suffix, value)| hash ^ row_hash(suffix, value))
}

/// Returns the entry without the selected events, and how many of them are not losses; `None` if nothing is removed.
///
/// Bytes that cannot be decoded are removed if they contain the name of an app whose hours are all selected.
pub fn without(entry: &Quarantined, selection: &Selection) -> Option<(Quarantined, u64)> {
    let Ok(mut events) = entry.decode_events() else {
        return names(&entry.payload, selection).then(|| (Quarantined { payload: Bytes::new(), ..entry.clone() }, 0));
    };
    let before = events.events();
    let mut losses = 0;
    for part in &mut events.parts {
        let rest = match Batch::decode(&part.batch) {
            Ok(batch) => {
                let rest = batch.split_by(|_| 0, |app, time| !selection.contains(app, time.hour())).pop();
                let kept = rest.as_ref().map_or(0, |(.., kept)| Batch::rows_of_own(kept, AppKind::Losses));
                losses += u64::from(Batch::rows_of_own(&part.batch, AppKind::Losses) - kept);
                rest
            }
            Err(_) if names(&part.batch, selection) => None,
            Err(_) => continue,
        };
        (_, part.events, part.batch) = rest.unwrap_or_default();
    }
    let gone = before.saturating_sub(events.events());
    (gone > 0).then(|| (entry.with_events(events), gone.saturating_sub(losses)))
}

/// Returns the entry with `(other)` in place of the erased series, in each batch that has selected events; `None` if nothing changes.
///
/// The resulting bytes are part of the digest. An entry that released versions can have too must therefore change as it does there,
/// although that renames the series in other apps and hours as well.
pub fn without_series(entry: &Quarantined, selection: &Selection, series: &ErasedSeries) -> Option<Quarantined> {
    let mut events = entry.decode_events().ok()?;
    for part in &mut events.parts {
        let Ok(batch) = Batch::decode(&part.batch) else { continue };
        if entry.is_deduplicated() {
            part.batch = batch.after_erasing(selection, Some(series)).unwrap_or_else(|| part.batch.clone());
            continue;
        }
        let mut is_selected = false;
        batch.for_each_app(|app, events| {
            is_selected |= events.iter().any(|(time, _)| selection.contains(app, time.hour()))
        });
        if is_selected && let Some(renamed) = batch.without_series(series) {
            part.batch = renamed;
        }
    }
    Some(entry.with_events(events)).filter(|rest| rest != entry)
}

fn names(bytes: &[u8], selection: &Selection) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let is_named =
        |name: &str| selection.next_hours(name, Hour(0)) == Some(Hour(0)..Hour(u32::MAX)) && text.contains(name);
    match selection {
        Selection::Named(apps) => apps.keys().any(|app| is_named(app.as_str())),
        Selection::Prefix(prefix, _) => !text.is_empty() && is_named(prefix),
        Selection::Expired(_) => false,
    }
}

/// Decodes the entry at `offset` from the values of all its rows, which must be in order.
pub fn entry(offset: u64, pieces: &[Vec<u8>]) -> Result<Quarantined, Error> {
    let bytes = pieces.concat();
    let mut reader = codec::open(LAYOUT, VERSION, &bytes)?;
    let (events, reason) = (reader.varint()?, reader.text()?.to_owned());
    let payload = Bytes::copy_from_slice(reader.bytes()?);
    reader.end()?;
    Ok(Quarantined { offset, events, reason, payload })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::{EventsEntry, golden};

    fn values(entry: &Quarantined) -> Vec<Vec<u8>> {
        rows(entry).into_iter().map(|(_, value)| value).collect()
    }

    #[test]
    fn layout_never_changes() {
        let payload = Bytes::from_static(b"\x01what it carried");
        let quarantined = Quarantined { offset: 77, events: 3, reason: "batch: checksum".to_owned(), payload };
        let values = values(&quarantined);
        golden::check("quarantined-entry-v1", &values[0]);
        assert_eq!(entry(77, &[golden::read("quarantined-entry-v1")]), Ok(quarantined));
    }

    #[test]
    fn a_large_entry_is_cut_into_pieces_in_order() {
        let payload = Bytes::from((0..30_000u32).map(|number| number as u8).collect::<Vec<_>>());
        let quarantined = Quarantined { offset: 5, events: 1, reason: String::new(), payload };
        let rows = rows(&quarantined);
        assert_eq!(rows.len(), 4);
        assert!(rows.iter().all(|(_, value)| value.len() <= PIECE_BYTES));
        assert!(rows.is_sorted());
        assert_eq!(entry(5, &values(&quarantined)), Ok(quarantined.clone()));
        assert!(entry(5, &values(&quarantined)[..3]).is_err());
    }

    #[test]
    fn an_erased_route_or_label_leaves_a_quarantined_entry_but_its_events_stay() {
        use hourmark_model::domain::{Details, EventTime, ResponseTime, Route};
        let mut builder = hourmark_model::format::BatchBuilder::default();
        builder.add("shop", EventTime(0), ResponseTime(1));
        builder.describe_last(&Details { route: "/secret", ..Details::default() });
        let labels = builder.label_sets().number([("tenant", "acme"), ("instance", "pod")]);
        builder.label_last(labels);
        let parts = vec![hourmark_model::format::Part { identity: None, events: 1, batch: builder.finish() }];
        let payload = EventsEntry { edge: 1, edge_sequence: 1, stamp_ms: 1, parts }.encode();
        let entry = Quarantined { offset: 5, events: 1, reason: String::new(), payload };
        for (erased, series) in [
            ("secret", ErasedSeries::Route(Route::new("/secret").unwrap())),
            ("acme", ErasedSeries::Value("tenant:acme".parse().unwrap())),
            ("pod", ErasedSeries::AllValues("instance".parse().unwrap())),
        ] {
            let erase =
                |app: &str| without_series(&entry, &Selection::Prefix(app.to_owned(), Hour(0)..Hour(1)), &series);
            assert_eq!(erase("other"), None);
            let rest = erase("shop").unwrap().payload;
            for text in ["secret", "acme", "pod"] {
                assert_eq!(String::from_utf8_lossy(&rest).contains(text), text != erased);
            }
            assert_eq!(EventsEntry::decode(&rest).unwrap().events(), 1);
        }
    }
}
