//! Encodes a checkpoint within the size limit of the log. Pure.
//!
//! The deltas of hours always fit, because batches are limited accordingly. Cells have no such bound: each event can have a minute and a
//! route of its own. Tables end early enough for any real traffic, but one entry cannot be divided. For the few million bytes of events
//! that it takes to exceed the limit, less detail is better than a partition that never aggregates again.

use bytes::Bytes;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_model::format::{Breakdowns, Cell, Checkpoint, Entry};
use std::collections::BTreeMap;

/// Returns the entry with as much detail as fits into `bytes_max`. It is larger only if the hours alone are.
pub fn encode(
    checkpoint: &Checkpoint,
    breakdowns: Option<Breakdowns>,
    bytes_max: usize,
    sketch: &SketchConfig,
) -> Bytes {
    let entry = Entry::encode_checkpoint(checkpoint, breakdowns.as_ref());
    let Some(mut breakdowns) = breakdowns.filter(|_| entry.len() > bytes_max) else { return entry };
    tracing::warn!(through = checkpoint.through, "a checkpoint is too large; its hours will have no minutes");
    breakdowns.cells.iter_mut().for_each(|cells| *cells = without_minutes(std::mem::take(cells), sketch));
    let entry = Entry::encode_checkpoint(checkpoint, Some(&breakdowns));
    if entry.len() <= bytes_max {
        return entry;
    }
    tracing::warn!(through = checkpoint.through, "a checkpoint is still too large; its events will have no routes");
    breakdowns.cells.clear();
    Entry::encode_checkpoint(checkpoint, Some(&breakdowns))
}

fn without_minutes(cells: Vec<Cell>, sketch: &SketchConfig) -> Vec<Cell> {
    let mut routes: BTreeMap<_, Rollup> = BTreeMap::new();
    for cell in cells.into_iter().filter(|cell| cell.route.is_some()) {
        routes.entry(cell.route).or_default().merge_whole(&cell.rollup, sketch);
    }
    routes.into_iter().map(|(route, rollup)| Cell { route, minute: None, rollup }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{AppId, Hour, ResponseTime, Route};

    #[test]
    fn minutes_and_then_routes_give_way_but_the_hour_stays_whole() {
        let sketch = SketchConfig::default();
        let (mut hour, mut cells) = (Rollup::default(), Vec::new());
        for number in 0..120 {
            let mut rollup = Rollup::default();
            rollup.record(ResponseTime(number), false, &sketch);
            hour.merge(&rollup, &sketch);
            cells.push(Cell {
                route: Route::new(&format!("/{}", number / 60)),
                minute: Some(number as u8 % 60),
                rollup,
            });
        }
        let checkpoint =
            Checkpoint { deltas: vec![(AppId::new("a").unwrap(), Hour(1), hour)], ..Checkpoint::default() };
        let mut bytes_max = usize::MAX;
        for cells_left in [120, 2, 0] {
            let entry =
                encode(&checkpoint, Some(Breakdowns { limits: None, cells: vec![cells.clone()] }), bytes_max, &sketch);
            let (decoded, breakdowns) = Checkpoint::decode_with(Entry::checkpoint(&entry).unwrap()).unwrap();
            assert_eq!((&decoded, breakdowns.unwrap().cells[0].len()), (&checkpoint, cells_left));
            assert!(entry.len() <= bytes_max);
            bytes_max = entry.len() - 1;
        }
    }
}
