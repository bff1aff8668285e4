//! Encodes the checkpoint of a table within the size limit of the log. Pure.
//!
//! A table of several entries keeps all its detail. If its checkpoint is too large, the aggregator divides the table.
//!
//! One entry cannot be divided. The deltas of its hours always fit, because batches are limited accordingly. Routes and minutes have no
//! such bound: each event can have a minute and a route of its own. For the few million bytes of events that it takes to exceed the limit,
//! less detail is better than a partition that never aggregates again.

use super::runs::{AppEncoder, Selection};
use super::window_table::WindowTable;
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_model::format::{Checkpoint, MinuteLimits};
use hourmark_model::segment::{self, Bucket, PageWriter, Runs};
use std::collections::BTreeMap;

/// What the cluster accepts.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    /// Which minutes are kept; `None` if the partition keeps none.
    pub limits: Option<MinuteLimits>,
    /// The exemplars of this hour and all earlier ones expire.
    pub expired_exemplars: Option<Hour>,
    /// The largest entry.
    pub bytes_max: usize,
}

/// What a checkpoint has besides the hours of apps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Detail {
    Nothing,
    Routes,
    RoutesAndMinutes,
    /// Also the sets of labels, and the labels apart that have at most this many values in their app.
    Labels(usize),
}

/// What is tried in turn while a checkpoint is too large, and what that loses.
const FALLBACKS: [(Detail, &str); 5] = [
    (Detail::Labels(100), "labels with more than 100 values"),
    (Detail::Labels(10), "labels with more than 10 values"),
    (Detail::RoutesAndMinutes, "labels"),
    (Detail::Routes, "minutes"),
    (Detail::Nothing, "routes"),
];

/// Returns the checkpoint and its entry. If the table cannot be divided, the entry has as much detail as fits.
///
/// `head`: the checkpoint without deltas and quarantined entries.
pub fn encode(head: &Checkpoint, table: &WindowTable, format: Format, sketch: &SketchConfig) -> (Checkpoint, Bytes) {
    let exemplars = exemplar_runs(table);
    let has_exemplars = !exemplars.is_empty();
    let mut encoded = encode_detail(head, table, format, Detail::Labels(usize::MAX), exemplars, sketch);
    if table.can_be_divided() {
        return encoded;
    }
    if encoded.1.len() > format.bytes_max && has_exemplars {
        tracing::warn!(through = head.through, "a checkpoint is too large; its events will have no exemplars");
        history::record(Observation::ExemplarsDropped);
        encoded = encode_detail(head, table, format, Detail::Labels(usize::MAX), Runs::new(), sketch);
    }
    for (detail, lost) in FALLBACKS {
        if encoded.1.len() > format.bytes_max && (table.has_labels() || detail < Detail::RoutesAndMinutes) {
            tracing::warn!(through = head.through, "a checkpoint is too large; its events will lose {lost}");
            encoded = encode_detail(head, table, format, detail, Runs::new(), sketch);
            if detail == Detail::RoutesAndMinutes {
                for (app, hour, _) in &encoded.0.deltas {
                    history::record(Observation::LabelsDropped { name: app.as_str(), hour: hour.0 });
                }
            }
        }
    }
    encoded
}

fn encode_detail(
    head: &Checkpoint,
    table: &WindowTable,
    format: Format,
    detail: Detail,
    mut exemplars: Runs,
    sketch: &SketchConfig,
) -> (Checkpoint, Bytes) {
    let mut checkpoint = Checkpoint { quarantined: table.quarantined().to_vec(), ..head.clone() };
    let mut runs = AppEncoder::new(sketch);
    let has_minutes = detail >= Detail::RoutesAndMinutes;
    for app in table.sorted_apps() {
        let routes = &app.by_route;
        let has_runs = (detail >= Detail::Routes && routes.series.count() > 1) || (has_minutes && routes.has_minutes());
        let series = if has_runs { routes.series.by_key() } else { Vec::new() };
        for (hour, mut delta, is_in_minutes) in runs.add_routes(app, Selection { series: &series, has_minutes }) {
            delta.set_has_minutes(is_in_minutes && has_minutes);
            checkpoint.deltas.push((app.id.clone(), hour, delta));
        }
        if let (Some(labels), Detail::Labels(values_max)) = (&app.by_label, detail) {
            let series = labels.series.of_small_labels(values_max);
            runs.add_labels(&app.id, labels, Selection { series: &series, has_minutes });
        }
    }
    exemplars.extend(format.expired_exemplars.map(|hour| (Bucket::Exemplars(hour), Vec::new())));
    let runs = runs.finish().into_iter().chain(exemplars).collect();
    let entry = segment::checkpoint_entry(&checkpoint, format.limits, &runs);
    (checkpoint, entry)
}

fn exemplar_runs(table: &WindowTable) -> Runs {
    let mut hours: BTreeMap<Hour, PageWriter> = BTreeMap::new();
    for app in table.sorted_apps() {
        if let Some(candidates) = &app.candidates {
            candidates.select(&app.id, &app.by_route.series, |hour, key, chunk| {
                hours.entry(hour).or_insert_with(PageWriter::compressing).push(key, chunk)
            });
        }
    }
    hours.into_iter().map(|(hour, mut pages)| (Bucket::Exemplars(hour), pages.take_all())).collect()
}
