//! Finds the hours that a file has events in.

use hourmark_admin_api::{AppRange, EraseRequest, RANGES_MAX};
use hourmark_console::failure::{Exit, Failure};
use hourmark_model::domain::{Hour, app_in_environment};
use hourmark_model::format::Batch;
use hourmark_send::{Chunker, Fields, Input, Piece};
use std::collections::BTreeMap;
use std::path::Path;

/// Bytes that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// The hours of a file.
#[derive(Debug, Default)]
pub struct FileHours {
    /// How many events it has.
    pub events: u64,
    /// For each app the ends of its runs of hours, by their starts.
    apps: BTreeMap<String, BTreeMap<u32, u32>>,
}

impl FileHours {
    /// Reads a file as `send` does, and skips the lines that are no events.
    ///
    /// Also returns the hours for a cluster that splits environments, if they differ.
    pub fn read(path: &Path, fields: &Fields) -> Result<(FileHours, Option<FileHours>), Failure> {
        let input =
            Input::open(Some(path), None, fields, None).map_err(|failure| Failure { exit: Exit::Usage, ..failure })?;
        let mut chunker = Chunker::new(input.lines, CHUNK_BYTES).joining(&input.plan.layout);
        let mut found = FileHours::default();
        let mut split = FileHours::default();
        let mut name = String::new();
        let failed = |error| Failure::new(Exit::Usage, format!("reading {}: {error}", path.display()));
        while let Some(piece) = chunker.next_piece().map_err(failed)? {
            let Piece::Body(body) = piece else { continue };
            let mut add = |app: &str, environment: Option<&str>, hour: Hour| {
                found.add(app, hour);
                split.add(app_in_environment(app, environment, &mut name).unwrap_or(app), hour);
            };
            let encoded = input.plan.layout.encode(&body.bytes);
            let Ok(batch) = Batch::decode(&encoded.batch) else {
                // The lines have no events, or too many for a batch.
                input
                    .plan
                    .layout
                    .for_each_event(&body.bytes, &mut |_, event| add(event.app_id, None, event.time.hour()));
                continue;
            };
            batch.for_each_app_with_labels(|app, events, _, sets| {
                for (place, (time, _)) in events.iter().enumerate() {
                    add(app, sets.get(place).and_then(|set| batch.labels().environment(*set)), time.hour());
                }
            });
        }
        let split = (split.apps != found.apps).then_some(split);
        Ok((found, split))
    }

    fn add(&mut self, app: &str, Hour(hour): Hour) {
        self.events += 1;
        let runs = match self.apps.get_mut(app) {
            Some(runs) => runs,
            None => self.apps.entry(app.to_owned()).or_default(),
        };
        let start = match runs.range(..=hour).next_back() {
            Some((_, end)) if *end > hour => return,
            Some((start, end)) if *end == hour => *start,
            _ => hour,
        };
        let end = runs.remove(&(hour + 1)).unwrap_or(hour + 1);
        runs.insert(start, end);
    }

    /// The requests that name all of these hours and no others. An app is in one of them if it fits.
    pub fn requests(&self) -> Vec<EraseRequest> {
        let mut requests: Vec<EraseRequest> = Vec::new();
        for (app, runs) in &self.apps {
            let border = |hour: &u32| Some(Hour(*hour).to_string());
            let range = |(start, end)| AppRange { app_id: app.clone(), from: border(start), to: border(end) };
            for ranges in runs.iter().map(range).collect::<Vec<_>>().chunks(RANGES_MAX) {
                match requests.last_mut() {
                    Some(last) if last.ranges.len() + ranges.len() <= RANGES_MAX => {
                        last.ranges.extend_from_slice(ranges)
                    }
                    _ => requests.push(EraseRequest { ranges: ranges.to_vec() }),
                }
            }
        }
        requests
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_in_any_order_become_runs_without_the_gaps() {
        let mut found = FileHours::default();
        [5, 3, 9, 4, 4, 2, 6].into_iter().for_each(|hour| found.add("a", Hour(hour)));
        assert_eq!((found.events, &found.apps["a"]), (7, &BTreeMap::from([(2, 7), (9, 10)])));
        (0..=10_000).for_each(|hour| found.add("b", Hour(2 * hour)));
        assert_eq!(found.requests().iter().map(|request| request.ranges.len()).collect::<Vec<_>>(), [2, 10_000, 1]);
    }
}
