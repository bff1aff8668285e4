//! The routes and minutes of a checkpoint from before feature level 8, which has a rollup for each cell instead of runs. Pure.

use hourmark_model::domain::{AppId, Hour, SketchConfig};
use hourmark_model::format::{Cell, Error};
use hourmark_model::segment::{Runs, RunsWriter, SeriesKey};

/// Returns the runs for the cells of a checkpoint.
pub fn to_runs(mut cells: Vec<(AppId, Hour, Cell)>, sketch: &SketchConfig) -> Result<Runs, Error> {
    cells.sort_by(|one, other| {
        (&one.0, &one.2.route, one.1, one.2.minute).cmp(&(&other.0, &other.2.route, other.1, other.2.minute))
    });
    let mut runs = RunsWriter::new(sketch);
    for series in cells.chunk_by(|one, next| (&one.0, &one.2.route) == (&next.0, &next.2.route)) {
        let key = SeriesKey::encode(&series[0].0, series[0].2.route.as_ref());
        let cells = Vec::from_iter(series.iter().map(|(_, hour, cell)| (*hour, cell.minute, &cell.rollup)));
        runs.add_rollups(SeriesKey(&key), &cells).ok_or(Error::Invalid("checkpoint", "cell"))?;
    }
    Ok(runs.finish())
}
