//! Pages and chunks of segments are rejected, or decoded to consistent rollups that keep their checksum when they are merged and divided.

use super::{SKETCH, piece, seal};
use hourmark_model::domain::{Hour, Quantile, Rollup};
use hourmark_model::format::StoredRollup;
use hourmark_model::segment::{
    ALL_WINDOWS, Bucket, CellSum, Checksum, Checksummer, Chunk, Decoder, Entries, Merger, PageReader, SeriesKey,
};

const BUCKET: Bucket = Bucket::Minutes(Hour(25));
const ROUTE: SeriesKey<'_> = SeriesKey(b"shop\0\x01GET /\0");

/// Real counts stay far below this, and sums of larger ones are not valid cells.
const COUNT_MAX: u64 = 1 << 55;

pub fn check(bytes: &[u8]) {
    let (mut entries, mut checksum) = (Entries::default(), Checksum::default());
    let mut add = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
        let Ok(own) = Checksummer::new(&SKETCH).check(BUCKET, key, chunk) else { return };
        check_cells(chunk);
        if own.count < COUNT_MAX - checksum.count {
            checksum += own;
            entries.push(key, chunk, 0);
        }
    };
    let mut page = PageReader::new(seal(bytes)).ok();
    while let Some(mut reader) = page {
        add(reader.key(), reader.chunk());
        page = (reader.advance() == Ok(true)).then_some(reader);
    }
    let mut rest = bytes;
    while let Some(chunk) = piece(&mut rest) {
        add(ROUTE, Chunk(chunk));
    }

    let (mut merged, mut splitter) = (Checksum::default(), Merger::new(&SKETCH));
    let mut add_merged = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
        let mut add_piece = |piece: Chunk<'_>| {
            merged += Checksummer::new(&SKETCH).check(BUCKET, key, piece).expect("it was just written");
        };
        splitter.split(chunk, 64, &mut add_piece).expect("it was checked or just written");
    };
    Merger::new(&SKETCH).merge(&mut entries, &mut add_merged).expect("all chunks were checked");
    assert_eq!(merged, checksum);
}

/// Each cell, also when it is read alone, is a rollup that can be queried and sent to another node.
fn check_cells(chunk: Chunk<'_>) {
    let rollups = |windows| {
        let mut rollups: Vec<(usize, Rollup)> = Vec::new();
        let read = Decoder::default().decode(chunk, windows, |window, cell| {
            let mut sum = CellSum::default();
            sum.add(cell, &SKETCH);
            rollups.push((window, sum.take_rollup(&SKETCH)));
        });
        read.map(|()| rollups).expect("it was checked")
    };
    let all = rollups(ALL_WINDOWS);
    let (last, _) = all.last().expect("a chunk has a cell");
    assert_eq!(rollups(1 << last), all[all.len() - 1..]);
    let quantiles: Vec<_> = [0.0, 0.5, 0.99, 1.0].into_iter().filter_map(Quantile::new).collect();
    for (_, rollup) in all {
        assert_eq!(rollup.quantiles(&quantiles, &SKETCH).len(), quantiles.len());
        let stored = StoredRollup { revision: 0, rollup };
        assert!(StoredRollup::decode(&stored.encode()).is_ok());
    }
}
