//! Reads the files of a run into the rollups of its apps and routes.
//!
//! Offsets count from the earliest event, which is usually in the first chunk. If an earlier one turns up later, the inputs are read
//! again. For that, a pipe is copied to a temporary file.

use super::catalog::{ALL_ROUTES_MAX, APPS_MAX};
use super::examples::ExampleLists;
use super::messages::Messages;
use super::scan::{Job, Remarks, Scan};
use super::timeline::{Steps, TIMED_SERIES_MAX};
use cluster_base::environment::lock;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_model::domain::{EventTime, ROUTES_MAX, Rollup, Route, SketchConfig};
use hourmark_model::zone::Zone;
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_readers::{ColumnsChange, Layout};
use hourmark_result_rows::Missing;
use hourmark_send::{ByteStream, Fields, Input, name_of, prefetch};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, IsTerminal as _, Read, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

/// The events of some files, or of a version, within a window. There is at least one, and no rollup is empty.
pub struct Run {
    pub files: Vec<String>,
    pub first: EventTime,
    pub last: EventTime,
    /// The zone in which people are shown its times, if they have named one.
    pub zone: Option<Zone>,
    /// The time that has events.
    pub active_ms: u64,
    pub total: Rollup,
    /// The total in each period. Empty unless the job has periods.
    pub periods: Vec<Rollup>,
    pub apps: BTreeMap<String, App>,
    /// Empty unless the job has a timeline.
    pub steps: Steps,
    /// `None` unless it was read from files.
    pub examples: Option<ExampleLists>,
    /// Whether the format of an input has no records of some failed requests.
    pub omits_failures: bool,
    /// The requests that it has not counted. Any of them may belong to any row.
    pub missing: Missing,
    /// For a version, all that its app has lost. The baseline may have the same losses.
    pub lost_by_app: Option<u64>,
    /// Whether it is a version of one app. Its total is then compared for the same mix of routes.
    pub is_version: bool,
    /// What to do if most requests have no row in the baseline.
    pub mismatch_advice: &'static str,
}

#[derive(Default)]
pub struct App {
    /// Its indexes in the rollups of [`Steps`]. It has several if apps were merged to match a baseline.
    pub numbers: BTreeSet<usize>,
    pub rollup: Rollup,
    pub routes: BTreeMap<String, Rollup>,
    /// As [`Run::periods`], for each route, and with the empty name for the whole app.
    pub periods: BTreeMap<String, Vec<Rollup>>,
}

/// A row of a report.
#[derive(Debug, Clone, Copy)]
pub enum Row<'a> {
    Total,
    App(&'a str),
    /// An app and its route.
    Route(&'a str, &'a str),
}

/// The lines of a pipe, with their layout.
type Spool = (File, Layout);

/// Copies what is read to a file, if there is one.
struct Tee<'a> {
    lines: Box<dyn Read + Send>,
    copy: Option<&'a File>,
}

impl App {
    /// Adds the events of another app, without its periods.
    pub fn add(&mut self, other: &App, sketch: &SketchConfig) {
        self.rollup.merge(&other.rollup, sketch);
        for (route, rollup) in &other.routes {
            self.routes.entry(route.clone()).or_default().merge(rollup, sketch);
        }
    }

    pub fn add_periods(&mut self, route: &str, periods: &[Rollup], sketch: &SketchConfig) {
        let own = self.periods.entry(route.to_owned()).or_default();
        own.resize_with(periods.len(), Rollup::default);
        own.iter_mut().zip(periods).for_each(|(own, period)| own.merge(period, sketch));
    }
}

impl Run {
    /// Reads the files. Fails with [`Exit::NotFound`] if they have no events in the window.
    pub fn read(paths: &[PathBuf], fields: &Fields, job: &Job, messages: &mut Messages) -> Result<Run, Failure> {
        let mut scan = Scan::new(job, None);
        let mut spools = Vec::new();
        for (path, prefetched) in prefetch(paths) {
            spools.push(read_first(path, prefetched, fields, job, &mut scan, messages)?);
        }
        if let Some(start) = scan.missed_start() {
            scan = Scan::new(job, Some(start));
            for ((path, prefetched), spool) in prefetch(paths).zip(spools) {
                read_again(path, prefetched, spool, fields, &mut scan, messages)?;
            }
        }
        Run::of(paths.iter().map(|path| name_of(Some(path.as_path()))).collect(), fields.timezone.clone(), scan, job)
    }

    /// Returns the events of a row, and the same events in each period; `None` if the run has no such row.
    pub fn row(&self, row: Row<'_>) -> Option<(&Rollup, &[Rollup])> {
        let (app, route) = match row {
            Row::Total => return Some((&self.total, &self.periods)),
            Row::App(app) => (self.apps.get(app)?, ""),
            Row::Route(app, route) => (self.apps.get(app)?, route),
        };
        let rollup = if route.is_empty() { &app.rollup } else { app.routes.get(route)? };
        Some((rollup, app.periods.get(route).map_or(&[], Vec::as_slice)))
    }

    /// Returns the events per second of a rollup, or `None` if the run has no duration. All rates of a run have the same divisor.
    pub fn rate(&self, rollup: &Rollup) -> Option<f64> {
        (self.active_ms > 0).then(|| rollup.count() as f64 * 1000.0 / self.active_ms as f64)
    }

    /// Returns its duration divided by that of the baseline. Without a duration it is 1, so that counts are compared.
    pub fn span_ratio(&self, baseline: &Run) -> f64 {
        if self.active_ms > 0 && baseline.active_ms > 0 {
            self.active_ms as f64 / baseline.active_ms as f64
        } else {
            1.0
        }
    }

    fn of(files: Vec<String>, zone: Option<Zone>, scan: Scan<'_>, job: &Job) -> Result<Run, Failure> {
        let Job { labels, sketch, .. } = job;
        let Scan { extent, catalog, tally, examples, omits_failures, rejected, .. } = scan;
        let Some((first, last)) = tally.activity.ends() else {
            let hint = extent.map_or(String::new(), |(first, last)| {
                let filter = if labels.where_label.is_empty() {
                    "between --from and --to"
                } else {
                    "match --where-label in this range"
                };
                format!(" {filter}; the events are from {first} to {last}")
            });
            return Err(Failure::new(Exit::NotFound, format!("no events in {}{hint}", files.join(", "))));
        };
        let catalog = lock(&catalog);
        let mut apps = BTreeMap::<String, App>::new();
        let mut by_period = tally.periods.map(|periods| periods.finish(sketch).rollups).unwrap_or_default();
        let steps = tally.timeline.map(|timeline| timeline.finish(sketch)).unwrap_or_default();
        let of_series = tally.recorders.finish(sketch);
        let periods = by_period.iter().map(|(_, rollups)| merged(rollups.iter(), sketch)).collect();
        for (series, rollup) in catalog.series().iter().zip(of_series) {
            let app = apps.entry(series.app.to_string()).or_default();
            app.numbers.insert(series.app_number);
            app.rollup.merge(&rollup, sketch);
            if job.has_periods && series.number < TIMED_SERIES_MAX {
                let own = by_period.iter_mut().map(|(_, rollups)| rollups.get_mut(series.number).map(std::mem::take));
                let own: Vec<Rollup> = own.map(Option::unwrap_or_default).collect();
                app.add_periods("", &own, sketch);
                app.periods.entry(series.route.to_string()).or_insert(own);
            }
            if !series.route.is_empty() {
                app.routes.insert(series.route.to_string(), rollup);
            }
        }
        if let Some(name) = labels.group_by.as_ref().filter(|_| !catalog.has_values()) {
            tell(format_args!(
                "warning: no event has the label {:?}; to read it from a field, use --label NAME=FIELD",
                name.as_str()
            ));
        }
        if catalog.has_too_many_apps() {
            tell(format_args!(
                "warning: only the first {APPS_MAX} apps are listed, and the others count as (other). If the names \
                 contain IDs, use --fixed-app NAME or --app FIELD."
            ));
        }
        if let Some((name, _)) = apps.iter().find(|(_, app)| app.routes.contains_key(Route::OTHER)) {
            tell(format_args!(
                "warning: some routes count as (other), for example in the app {name:?}. The limit is {ROUTES_MAX} \
                 routes for an app, and {ALL_ROUTES_MAX} for all apps."
            ));
        }
        let total = merged(apps.values().map(|app| &app.rollup), sketch);
        let active_ms = tally.activity.active_ms(total.events());
        // In a sampled file, a rejected line stands for as many requests as an average event.
        let lost = rejected.saturating_mul(total.count()).div_ceil(total.events());
        let mismatch_advice =
            "Check that both files are from the same test. If only the app names differ, pass --fixed-app NAME.";
        Ok(Run {
            files,
            first,
            last,
            zone,
            active_ms,
            total,
            periods,
            apps,
            steps,
            omits_failures,
            missing: Missing { lost, ..Missing::default() },
            examples: Some(examples.finish()),
            is_version: false,
            lost_by_app: None,
            mismatch_advice,
        })
    }
}

/// Reads an input, and returns its copy if [`read_again`] would need one.
fn read_first(
    path: &Path,
    prefetched: Option<ByteStream>,
    fields: &Fields,
    job: &Job,
    scan: &mut Scan<'_>,
    messages: &mut Messages,
) -> Result<Option<Spool>, Failure> {
    if path == Path::new("-") && io::stdin().is_terminal() {
        tell(
            "reading events from the terminal, one per line; press Ctrl-D to finish. To read a cluster, add --cluster",
        );
    }
    let name = name_of(Some(path));
    let Input { lines, plan, position, length, change, .. } = Input::open(Some(path), prefetched, fields, None)?;
    let copy = (job.window.has_offsets() && length.is_none()).then(tempfile::tempfile).transpose();
    let copy = copy.map_err(|error| Failure::io(format!("reading {name}"), &copy_error(&error)))?;
    messages.begin(&name, length);
    let outcome = scan.read(&name, Tee { lines, copy: copy.as_ref() }, &plan.layout, &mut |remarks| {
        messages.progress(&remarks, position.load(Ordering::Relaxed));
        messages.remark(remarks)
    });
    messages.end();
    outcome?;
    messages.warn_if_empty();
    if let Some(ColumnsChange { line }) = change.get() {
        let why = format!("the columns change at line {line} of {name}. Split the input there, and pass both files.");
        return Err(Failure::new(Exit::Failed, why));
    }
    Ok(copy.map(|file| (file, plan.layout)))
}

/// Reads an input without repeating the messages about its lines.
fn read_again(
    path: &Path,
    prefetched: Option<ByteStream>,
    spool: Option<Spool>,
    fields: &Fields,
    scan: &mut Scan<'_>,
    messages: &mut Messages,
) -> Outcome {
    let name = name_of(Some(path));
    if let Some((mut file, layout)) = spool {
        file.rewind().map_err(|error| Failure::io(format!("reading the copy of {name}"), &error))?;
        return scan.read(&name, file, &layout, &mut |_| Ok(()));
    }
    let Input { lines, plan, position, length, .. } = Input::open_quietly(Some(path), prefetched, fields, None)?;
    messages.begin(&name, length);
    let outcome = scan.read(&name, lines, &plan.layout, &mut |remarks: Remarks| {
        messages.progress(&remarks, position.load(Ordering::Relaxed));
        Ok(())
    });
    messages.end();
    outcome
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.lines.read(buffer)?;
        if let Some(mut copy) = self.copy {
            copy.write_all(&buffer[..count]).map_err(|error| copy_error(&error))?;
        }
        Ok(count)
    }
}

fn copy_error(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot write the temporary copy that offsets need: {error}. Set TMPDIR, pass a file, or use times in --from and --to."
    ))
}

pub fn merged<'a>(rollups: impl Iterator<Item = &'a Rollup>, sketch: &SketchConfig) -> Rollup {
    let mut all = Rollup::default();
    rollups.for_each(|rollup| all.merge(rollup, sketch));
    all
}

/// Returns the measures for a constant list of quantiles, or for the default of `/v1/top`.
pub fn measures(quantiles: Option<&'static str>, below: Option<&str>, sketch: &SketchConfig) -> Measures {
    Measures::parse(quantiles, &with_below(below), sketch)
        .expect("the quantiles are constants, and the limit was checked")
}

/// Checks the value of `--below`.
pub fn check_below(limit: &str) -> Result<String, String> {
    let measures = Measures::parse(None, &with_below(Some(limit)), &SketchConfig::default());
    measures.map(|_| limit.to_owned()).map_err(|invalid| invalid.reason)
}

fn with_below(limit: Option<&str>) -> MeasureParameters {
    MeasureParameters { below: limit.map(str::to_owned), ..MeasureParameters::default() }
}
