//! Serializes a page of hours piece by piece while the hours are read. The largest page has 40 MB and takes a second of a core.

use super::HourResponse;
use super::body::{Body, Csv, Encoding, FIXED_COLUMNS, WithLocalTime};
use crate::cache::responses::SerializedResponse;
use crate::lacks::{Lacks, Within};
use crate::request::hour_cursor;
use crate::state::HourRow;
use hourmark_model::domain::{AppId, Hour, OutcomeKind, Quantile, SketchConfig};
use hourmark_model::zone::Zone;
use hourmark_result_rows::{Caveats, Format, Table, UnknownOutcomes, write_json};
use xxhash_rust::xxh3::Xxh3Default;

const INFALLIBLE: &str = "JSON and CSV have no limits";

/// The beginning of a serialized [`HoursResponse`](super::HoursResponse).
pub struct HoursWriter {
    app: AppId,
    quantiles: Vec<Quantile>,
    outcome: Option<OutcomeKind>,
    zone: Option<Zone>,
    caveats: Caveats,
    /// Those of the hours so far.
    unknown_outcomes: UnknownOutcomes,
    sketch: SketchConfig,
    encoding: Encoding,
    /// `None` until the first hour gives it its columns.
    table: Option<Table>,
    body: Vec<u8>,
    /// Has hashed the first `hashed_bytes` of `body`.
    hasher: Xxh3Default,
    hashed_bytes: usize,
}

impl HoursWriter {
    /// Begins a page.
    pub fn new(
        encoding: Encoding,
        app: &AppId,
        quantiles: Vec<Quantile>,
        caveats: Caveats,
        sketch: &SketchConfig,
    ) -> HoursWriter {
        let mut body = Vec::new();
        if encoding == Encoding::Json {
            body.extend_from_slice(br#"{"app_id":"#);
            write_json(&mut body, app.as_str());
            body.extend_from_slice(br#","hours":["#);
        }
        let (app, sketch, hasher) = (app.clone(), sketch.clone(), Xxh3Default::new());
        HoursWriter {
            app,
            quantiles,
            outcome: None,
            zone: None,
            caveats,
            unknown_outcomes: UnknownOutcomes::default(),
            sketch,
            encoding,
            table: None,
            body,
            hasher,
            hashed_bytes: 0,
        }
    }

    /// Returns a page that reports only the successes or only the failures of each hour; with `None`, all its events.
    pub fn with_outcome(self, outcome: Option<OutcomeKind>) -> HoursWriter {
        HoursWriter { outcome, ..self }
    }

    /// Returns a page whose CSV also has each hour in this time zone.
    pub fn with_zone(self, zone: Option<Zone>) -> HoursWriter {
        HoursWriter { zone, ..self }
    }

    /// Returns the outcome that the page is limited to.
    pub fn outcome(&self) -> Option<OutcomeKind> {
        self.outcome
    }

    /// Appends hours, which must be later than those before and have events with the page's outcome. `lacks` has a period for each.
    pub fn add(&mut self, rows: &[HourRow], lacks: &Lacks) {
        let format = if self.encoding == Encoding::Json { Format::Json } else { Format::Csv };
        for (place, row) in rows.iter().enumerate() {
            let only = self.outcome.map(|kind| row.stored.rollup.only(kind).unwrap_or_default());
            let rollup = only.as_ref().unwrap_or(&row.stored.rollup);
            self.unknown_outcomes = self.unknown_outcomes.and(UnknownOutcomes::of_rollup(rollup));
            let coverage = lacks.coverage(Within { app: None, place: Some(place) }, [rollup]);
            let hour =
                HourResponse::new(&self.app, row.hour, row.version, rollup, coverage, &self.quantiles, &self.sketch);
            let hour = WithLocalTime::new(hour, |hour| &hour.hour, self.zone.as_ref());
            let table = self.table.get_or_insert_with(|| Table::new(format, &hour).expect(INFALLIBLE));
            table.add(&hour).expect(INFALLIBLE);
        }
        if let Some(table) = &mut self.table {
            self.body.extend(table.take().expect(INFALLIBLE));
        }
        self.hash();
    }

    /// The size of the response so far.
    pub fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Completes the response. `next`: the hour that the next page begins with, if there is one. `lacks` is of all hours before that.
    pub fn finish(mut self, next: Option<Hour>, lacks: &Lacks) -> Body {
        self.caveats.coverage = lacks.added_to(self.unknown_outcomes, Within::default());
        let next = next.map(hour_cursor);
        if self.encoding == Encoding::Csv {
            let table = match self.table {
                Some(_) => SerializedResponse::new(self.body, self.hasher.digest128()),
                None => Csv::empty(&["hour", "state", FIXED_COLUMNS]).table,
            };
            return Body::Csv(Box::new(Csv { next, ..Csv::new(table) }.with_coverage(&self.caveats)));
        }
        self.body.extend_from_slice(br#"],"next":"#);
        write_json(&mut self.body, &next);
        // The object of the caveats continues this one, and its closing brace ends both.
        let caveats = serde_json::to_vec(&self.caveats).expect(INFALLIBLE);
        self.body.extend((caveats != b"{}").then_some(b','));
        self.body.extend_from_slice(&caveats[1..]);
        self.hash();
        Body::Json(SerializedResponse::new(self.body, self.hasher.digest128()))
    }

    fn hash(&mut self) {
        self.hasher.update(&self.body[self.hashed_bytes..]);
        self.hashed_bytes = self.body.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::HoursResponse;
    use crate::state::{HourState, Version};
    use hourmark_model::domain::{ResponseTime, Rollup};
    use hourmark_model::format::StoredRollup;
    use hourmark_result_rows::{Gap, GapReason};
    use std::sync::Arc;

    #[test]
    fn a_page_written_hour_by_hour_is_the_response_written_as_a_whole() {
        let (app, sketch) = (AppId::new("a\"}[").unwrap(), SketchConfig::default());
        let quantiles = vec![Quantile::MEDIAN];
        let version = Version { revision: 1, count: 1, late: 0, state: HourState::Open };
        let mut rollup = Rollup::default();
        rollup.record(ResponseTime(1_500_000), false, &sketch);
        let with_gap = Caveats::of_gaps([Gap::new(GapReason::Retention, "Expired.")]);
        for (count, next, caveats) in
            [(0, None, Caveats::default()), (1, None, with_gap), (3, Some(Hour(498_719)), Caveats::default())]
        {
            let hours: Vec<Hour> = (498_716..).take(count).map(Hour).collect();
            let mut page = HoursWriter::new(Encoding::Json, &app, quantiles.clone(), caveats.clone(), &sketch);
            for hour in &hours {
                let stored = Arc::new(StoredRollup { revision: 1, rollup: rollup.clone() });
                page.add(&[HourRow { hour: *hour, version, stored }], &Lacks::default());
            }
            let hours =
                hours.iter().map(|hour| HourResponse::new(&app, *hour, version, &rollup, None, &quantiles, &sketch));
            let hours = hours.map(|hour| serde_json::value::to_raw_value(&hour).unwrap());
            let (app_id, hours, next_text) = (app.to_string(), hours.collect(), next.map(hour_cursor));
            let whole = HoursResponse { app_id, hours, next: next_text, caveats, as_of: None };
            assert_eq!(page.finish(next, &Lacks::default()), Body::Json(SerializedResponse::of(&whole)));
        }
    }
}
