//! Encodes the events of an app for a checkpoint: its hours, and the runs of its routes, labels and minutes. Pure.
//!
//! The buffered events are ordered by value once. Stable passes then give every order that a checkpoint needs:
//!
//! ```text
//!   by value ─┬─▶ by hour ───▶ by series      the hours of the series
//!             │      └───────────────────────▶ the hours of the app
//!             └─▶ by minute ─▶ by series      the minutes of the series, hour by hour
//!                    └───────────────────────▶ the minutes of a busy app
//! ```

use super::breakdown::Breakdown;
use super::cells::{CellKey, Pending, WindowKey};
use super::open_apps::{Delta, OpenApp, deltas_of};
use super::order::{Group, Sorter};
use hourmark_model::domain::{AppId, Minute, Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, CellSum, Contents, Runs, RunsWriter, Sample, SeriesKey};

const RECORDED: &str = "the rollups were recorded here";

/// Which series get runs.
#[derive(Clone, Copy)]
pub struct Selection<'a> {
    /// Their numbers, in the order of their keys.
    pub series: &'a [u32],
    /// Whether they keep their minutes.
    pub has_minutes: bool,
}

/// Encodes apps, which must be ascending by name.
pub struct AppEncoder<'a> {
    config: &'a SketchConfig,
    runs: RunsWriter,
    sorter: Sorter,
    sum: CellSum,
    by_value: Vec<Pending>,
    by_time: Vec<Pending>,
    by_series: Vec<Pending>,
    /// The place of each series in the selection, by its number.
    places: Vec<u32>,
    key: Vec<u8>,
}

impl<'a> AppEncoder<'a> {
    /// Returns one for sketches of this configuration.
    pub fn new(config: &'a SketchConfig) -> AppEncoder<'a> {
        AppEncoder {
            config,
            runs: RunsWriter::new(config),
            sorter: Sorter::default(),
            sum: CellSum::default(),
            by_value: Vec::new(),
            by_time: Vec::new(),
            by_series: Vec::new(),
            places: Vec::new(),
            key: Vec::new(),
        }
    }

    /// Adds the runs of an app's routes, and returns [its deltas](OpenApp::deltas).
    pub fn add_routes(&mut self, app: &OpenApp, selection: Selection<'_>) -> Vec<Delta> {
        let cells = self.order_by_hour(&app.by_route, selection);
        let deltas = deltas_of(Group { events: &self.by_time, cells: &cells }, &mut self.sum, self.config);
        self.add_series(&app.id, &app.by_route, cells, selection);
        deltas
    }

    /// Adds the runs of an app's labels, after those of its routes.
    pub fn add_labels(&mut self, app: &AppId, labels: &Breakdown, selection: Selection<'_>) {
        let cells = self.order_by_hour(labels, selection);
        self.add_series(app, labels, cells, selection);
    }

    /// Returns the runs.
    pub fn finish(self) -> Runs {
        self.runs.finish()
    }

    /// Fills `by_value` and `by_time`, and returns the recorded cells in the order of `by_time`.
    fn order_by_hour<'b>(&mut self, breakdown: &'b Breakdown, selection: Selection<'_>) -> Vec<(CellKey, &'b Rollup)> {
        let (cells, mut events) = breakdown.contents();
        if !selection.series.is_empty() {
            self.sorter.by_value(events, &mut self.by_value);
            events = &self.by_value;
        }
        self.sorter.sort(events, &mut self.by_time, |event| event.cell().window().start_number());
        let mut cells = Vec::from_iter(cells.iter().map(|(key, cell)| (*key, cell)));
        cells.sort_unstable_by_key(|(key, _)| (key.window().at_start(), *key));
        cells
    }

    fn add_series(
        &mut self,
        app: &AppId,
        breakdown: &Breakdown,
        cells: Vec<(CellKey, &Rollup)>,
        selection: Selection<'_>,
    ) {
        if selection.series.is_empty() {
            return;
        }
        // The series that are left out come last.
        self.places.clear();
        self.places.resize(breakdown.series.count(), selection.series.len() as u32);
        (0..).zip(selection.series).for_each(|(place, number)| self.places[*number as usize] = place);
        if breakdown.series.count() > 1 {
            self.add_hours(app, breakdown, cells.clone(), selection.series.len());
        }
        if selection.has_minutes {
            self.add_minutes(app, breakdown, cells, selection.series.len());
        }
    }

    fn add_hours(&mut self, app: &AppId, breakdown: &Breakdown, mut cells: Vec<(CellKey, &Rollup)>, selected: usize) {
        let place = |key: CellKey| self.places[key.series() as usize];
        self.sorter.sort(&self.by_time, &mut self.by_series, |event| place(event.cell()));
        cells.sort_by_key(|(key, _)| place(*key));
        let all = Group { events: &self.by_series, cells: &cells };
        for (first, series) in all.split_by(place).take_while(|(first, _)| (place(*first) as usize) < selected) {
            // The hours of an app as a whole are its deltas.
            if first.series() == 0 {
                continue;
            }
            write_key(app, breakdown, first, &mut self.key);
            for (first, of_day) in series.split_by(|key| key.window().hour().day()) {
                let day = first.window().hour().day();
                let contents = contents(of_day, |window| window.hour().0 - day.0);
                self.runs.add(Bucket::Day(day), SeriesKey(&self.key), false, contents).expect(RECORDED);
            }
        }
    }

    fn add_minutes(&mut self, app: &AppId, breakdown: &Breakdown, mut cells: Vec<(CellKey, &Rollup)>, selected: usize) {
        self.by_value.retain(|event| event.cell().window().minute().is_some());
        cells.retain(|(key, _)| key.window().minute().is_some());
        self.sorter.sort(&self.by_value, &mut self.by_time, |event| event.cell().window().start().0);
        cells.sort_unstable_by_key(|(key, _)| *key);
        let place = |key: CellKey| self.places[key.series() as usize];
        for (first, of_hour) in (Group { events: &self.by_time, cells: &cells }).split_by(|key| key.window().hour()) {
            let hour = first.window().hour();
            let start = Minute::of(hour);
            let minute = |window: WindowKey| window.start().0 - start.0;
            self.sorter.sort(of_hour.events, &mut self.by_series, |event| place(event.cell()));
            let mut cells = of_hour.cells.to_vec();
            cells.sort_by_key(|(key, _)| place(*key));
            let all = Group { events: &self.by_series, cells: &cells };
            let mut without_series = Group { events: &[], cells: &[] };
            for (first, series) in all.split_by(place).take_while(|(first, _)| (place(*first) as usize) < selected) {
                write_key(app, breakdown, first, &mut self.key);
                let key = SeriesKey(&self.key);
                match breakdown.series.get(first.series()) {
                    (None, []) => without_series = series,
                    (Some(_), _) => self.runs.hold_route(key, contents(series, minute)).expect(RECORDED),
                    (None, _) => {
                        self.runs.add(Bucket::Minutes(hour), key, false, contents(series, minute)).expect(RECORDED);
                    }
                }
            }
            // A busy app gets its own minutes here, once, instead of in a merge on each replica.
            let own = if self.runs.routes_count_in_app() { without_series } else { of_hour };
            SeriesKey::write(app, None, &mut self.key);
            self.runs.add(Bucket::Minutes(hour), SeriesKey(&self.key), false, contents(own, minute)).expect(RECORDED);
            self.runs.release_routes(hour);
        }
    }
}

fn write_key(app: &AppId, breakdown: &Breakdown, cell: CellKey, key: &mut Vec<u8>) {
    let (route, labels) = breakdown.series.get(cell.series());
    SeriesKey::write(app, route, key);
    key.extend_from_slice(labels);
}

/// `place` returns the number of a window within the bucket.
#[inline]
fn contents<'g>(
    group: Group<'g>,
    place: impl Fn(WindowKey) -> u32 + Copy,
) -> Contents<impl Iterator<Item = (usize, Sample)>, impl Iterator<Item = (usize, &'g Rollup)> + Clone> {
    Contents {
        samples: group.events.iter().map(move |event| (place(event.cell().window()) as usize, event.sample())),
        rollups: group.cells.iter().map(move |(key, rollup)| (place(key.window()) as usize, *rollup)),
    }
}
