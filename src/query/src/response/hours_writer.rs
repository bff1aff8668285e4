//! Serializes a page of hours piece by piece while the hours are read. The largest page has 40 MB and takes a second of a core.

use super::HourResponse;
use crate::cache::responses::{SerializedResponse, write_json};
use crate::request::hour_cursor;
use crate::state::HourRow;
use hourmark_model::domain::{AppId, Hour, OutcomeKind, Quantile, SketchConfig};
use hourmark_table::Cut;
use xxhash_rust::xxh3::Xxh3Default;

/// The beginning of a serialized [`HoursResponse`](super::HoursResponse).
pub struct HoursWriter {
    app: AppId,
    quantiles: Vec<Quantile>,
    outcome: Option<OutcomeKind>,
    cut: Option<Cut>,
    sketch: SketchConfig,
    body: Vec<u8>,
    /// Has hashed the first `hashed_bytes` of `body`.
    hasher: Xxh3Default,
    hashed_bytes: usize,
}

impl HoursWriter {
    /// Begins a page.
    pub fn new(app: &AppId, quantiles: Vec<Quantile>, cut: Option<Cut>, sketch: &SketchConfig) -> HoursWriter {
        let (app, sketch, hasher) = (app.clone(), sketch.clone(), Xxh3Default::new());
        let mut page =
            HoursWriter { app, quantiles, outcome: None, cut, sketch, body: Vec::new(), hasher, hashed_bytes: 0 };
        page.body.extend_from_slice(br#"{"app_id":"#);
        write_json(&mut page.body, page.app.as_str());
        page.body.extend_from_slice(br#","hours":["#);
        page
    }

    /// Returns a page that reports only the successes or only the failures of each hour; with `None`, all its events.
    pub fn with_outcome(self, outcome: Option<OutcomeKind>) -> HoursWriter {
        HoursWriter { outcome, ..self }
    }

    /// Returns the outcome that the page is limited to.
    pub fn outcome(&self) -> Option<OutcomeKind> {
        self.outcome
    }

    /// Appends an hour, which must be later than those before and have events with the page's outcome.
    pub fn add(&mut self, row: &HourRow) {
        if self.body.ends_with(b"}") {
            self.body.push(b',');
        }
        let only = self.outcome.map(|kind| row.stored.rollup.only(kind).unwrap_or_default());
        let rollup = only.as_ref().unwrap_or(&row.stored.rollup);
        let answer = HourResponse::new(&self.app, row.hour, row.version, rollup, &self.quantiles, &self.sketch);
        write_json(&mut self.body, &answer);
        self.hash();
    }

    /// The size of the response so far.
    pub fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Completes the answer. `next`: the hour that the next page begins with, if there is one.
    pub fn finish(mut self, next: Option<Hour>) -> SerializedResponse {
        self.body.extend_from_slice(br#"],"next":"#);
        write_json(&mut self.body, &next.map(hour_cursor));
        if let Some(cut) = &self.cut {
            self.body.extend_from_slice(br#","cut":"#);
            write_json(&mut self.body, cut);
        }
        self.body.push(b'}');
        self.hash();
        SerializedResponse::new(self.body, self.hasher.digest128())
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
    use std::sync::Arc;

    #[test]
    fn a_page_written_hour_by_hour_is_the_answer_written_as_a_whole() {
        let (app, sketch) = (AppId::new("a\"}[").unwrap(), SketchConfig::default());
        let quantiles = vec![Quantile::MEDIAN];
        let version = Version { revision: 1, count: 1, late: 0, state: HourState::Open };
        let mut rollup = Rollup::default();
        rollup.record(ResponseTime(1_500_000), false, &sketch);
        for (count, next) in [(0, None), (1, None), (3, Some(Hour(498_719)))] {
            let hours: Vec<Hour> = (498_716..).take(count).map(Hour).collect();
            let mut page = HoursWriter::new(&app, quantiles.clone(), None, &sketch);
            for hour in &hours {
                let stored = Arc::new(StoredRollup { revision: 1, rollup: rollup.clone() });
                page.add(&HourRow { hour: *hour, version, stored });
            }
            let hours = hours.iter().map(|hour| HourResponse::new(&app, *hour, version, &rollup, &quantiles, &sketch));
            let (app_id, hours, next_text) = (app.to_string(), hours.collect(), next.map(hour_cursor));
            let whole = HoursResponse { app_id, hours, next: next_text, cut: None, as_of: None };
            assert_eq!(page.finish(next), SerializedResponse::of(&whole));
        }
    }
}
