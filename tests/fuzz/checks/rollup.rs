//! Rows of rollups are refused, or decoded to a consistent rollup that can be merged, and that is encoded again without a
//! difference.

use super::{SKETCH, piece, seal};
use hourmark_model::domain::{Quantile, Rollup};
use hourmark_model::format::StoredRollup;

pub fn check(bytes: &[u8]) {
    let mut rest = bytes;
    let mut merged = Rollup::default();
    while let Some(content) = piece(&mut rest) {
        let row = seal(content);
        let Ok(stored) = StoredRollup::decode(&row) else { continue };
        let encoded = stored.encode();
        assert_eq!(StoredRollup::decode(&encoded).as_ref(), Ok(&stored), "a rollup survives encoding");
        if !may_have_details(content) {
            assert_eq!(encoded, row, "one rollup has one encoding");
        }
        let (count, sum) = (merged.count(), merged.sum_ns());
        // Real counts stay far below this.
        if count.checked_add(stored.rollup.count()).is_none_or(|count| count > 1 << 60) {
            continue;
        }
        merged.merge(&stored.rollup, &SKETCH);
        assert_eq!(merged.count(), count + stored.rollup.count());
        assert_eq!(merged.sum_ns(), sum + stored.rollup.sum_ns());
        let quantiles: Vec<_> = [0.0, 0.5, 0.99, 1.0].into_iter().filter_map(Quantile::new).collect();
        if merged.count() > 0 {
            assert_eq!(merged.quantiles(&quantiles, &SKETCH).len(), quantiles.len());
        }
    }
}

/// Whether a row has flags, or may have runs of equal values. In those layouts the writer picks a compact form and the reader accepts
/// any, so one rollup has several encodings.
fn may_have_details(content: &[u8]) -> bool {
    const RUNS: u8 = 2;
    let revision_bytes = content.iter().take_while(|byte| *byte & 0x80 != 0).count() + 1;
    match &content[revision_bytes..] {
        [0 | 1, ..] => false,
        // Each quarter has its own kind.
        [16..32, quarters @ ..] => quarters.contains(&RUNS),
        _ => true,
    }
}
