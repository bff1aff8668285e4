//! The data of the HTML page. The dashboard's `report/main.js` shows it, and `report/types.d.ts` has the same types.

use super::baseline::Baseline;
use super::check::Evaluation;
use super::document::Document;
use super::run::{Run, measures, merged};
use super::sections::Section;
use super::timeline::CHARTED_APPS_MAX;
use super::worse::{ROWS_MAX, Regressions};
use hourmark_model::domain::{EventTime, Rollup, SketchConfig};
use hourmark_query::request::measures::Measures;
use hourmark_query::response::overview::Point;
use hourmark_result_rows::Times;
use hourmark_result_rows::histogram::{Bucket, buckets};
use serde::Serialize;

/// The dashboard's components rely on this order.
pub const QUANTILES: &str = "0.95,0.99";

#[derive(Serialize)]
pub struct PageData<'a> {
    pub report: Document<'a>,
    /// The lists at the top.
    pub sections: Vec<&'a Section>,
    pub step_ms: u64,
    pub baseline_step_ms: Option<u64>,
    /// Whether a step without a point may have had requests.
    pub has_selected_hours: bool,
    pub total: Charts,
    /// In the order of the report's apps.
    pub apps: Vec<Charts>,
}

#[derive(Serialize)]
pub struct Charts {
    pub histogram: Vec<Bucket>,
    /// Empty for an app beyond [`CHARTED_APPS_MAX`]. Only the points of the total have histograms, which take most of the space.
    pub points: Vec<Point>,
    /// The same for the baseline, at its own times and without histograms.
    pub baseline_points: Vec<Point>,
}

/// Returns the data of the page for a run and a baseline that have timelines.
pub fn json(
    run: &Run,
    baseline: Option<&Baseline>,
    conditions: &[Evaluation],
    below: Option<&str>,
    sketch: &SketchConfig,
) -> String {
    let mut measures = measures(Some(QUANTILES), below, sketch);
    let mut report = Document::new(run, baseline, conditions, &measures);
    let regressions = Regressions::find(&Vec::from_iter(&report.rows()));
    // Runs that do not match must not seem free of regressions.
    let worse = (baseline.is_some() && report.mismatch.is_none()).then(|| regressions.section());
    // The charts have room for one earlier run, and place it by the start of `compared`.
    let baseline = baseline.and_then(|baseline| baseline.runs.iter().min_by_key(|run| run.first));
    regressions.cut_apps(&mut report.apps, |app| (app.app_id, &app.entry.measured));
    let mut apps = Vec::new();
    for entry in &mut report.apps {
        regressions.cut_routes(entry.app_id, &mut entry.routes, ROWS_MAX, |route| (route.route, &route.entry.measured));
        let points_of = |run: &Run| app_points(run, entry.app_id, &measures, sketch);
        apps.push(Charts {
            histogram: buckets(&run.apps[entry.app_id].rollup, sketch),
            points: points_of(run),
            baseline_points: baseline.map(points_of).unwrap_or_default(),
        });
    }
    let all = |rollups: &[Rollup]| merged(rollups.iter(), sketch);
    let baseline_points = baseline.map(|baseline| points(baseline, &measures, all)).unwrap_or_default();
    measures.has_histogram = true;
    let total = Charts { histogram: buckets(&run.total, sketch), points: points(run, &measures, all), baseline_points };
    let baseline_step_ms = baseline.map(|baseline| baseline.steps.step_ms);
    let sections = Vec::from_iter(&worse);
    let page = PageData {
        report,
        sections,
        step_ms: run.steps.step_ms,
        baseline_step_ms,
        has_selected_hours: false,
        total,
        apps,
    };
    serde_json::to_string(&page).expect("a report is valid JSON")
}

/// Returns no points if the run lacks the app, or has no charts for it.
fn app_points(run: &Run, name: &str, measures: &Measures, sketch: &SketchConfig) -> Vec<Point> {
    let charted = run.apps.get(name).filter(|app| app.numbers.last() < Some(&CHARTED_APPS_MAX));
    let Some(app) = charted else { return Vec::new() };
    points(run, measures, |rollups| merged(app.numbers.iter().filter_map(|number| rollups.get(*number)), sketch))
}

/// Returns a point for each step in which `select` finds events among the rollups of the apps.
fn points(run: &Run, measures: &Measures, select: impl Fn(&[Rollup]) -> Rollup) -> Vec<Point> {
    let mut points = Vec::new();
    for (start, rollups) in &run.steps.rollups {
        let rollup = select(rollups);
        if rollup.count() > 0 {
            let times = Times { from: start.to_string(), to: EventTime(start.0 + run.steps.step_ms).to_string() };
            points.push(Point { times, measured: measures.of(&rollup), coverage: None });
        }
    }
    points
}
