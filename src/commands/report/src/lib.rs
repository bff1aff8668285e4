//! `hourmark report`: summarizes files without a server, with the readers and rollups of a cluster. [`ClusterReport`] shows the
//! results of a cluster in the same forms.
//!
//! ```text
//!   Input ── chunks ──▶ a Tally on each core ──▶ Run ──▶ Document ──▶ table, JSON, CSV, Markdown, HTML
//! ```
//!
//! The result does not depend on the number of cores, and memory does not grow with the length of the input.

mod activity;
mod baseline;
mod buckets;
mod catalog;
mod check;
mod cluster;
mod condition;
mod document;
mod examples;
mod labels;
mod markings;
mod matching;
mod messages;
mod page;
mod pair;
mod recorder;
mod repeats;
mod run;
mod scan;
mod sections;
mod show;
mod tally;
#[cfg(test)]
mod tests;
mod timeline;
mod verdict;
mod window;
mod worse;

pub use cluster::{AppRoutes, ClusterReport, Curves, Period, Ranked};
pub use condition::{Condition, NoiseLimit};
pub use hourmark_query::pair::GroupPair;
pub use page::QUANTILES;
pub use pair::{awaited, compare_groups, label_of};
pub use sections::{Highlights, Item, Section, Tone, WORSE};
pub use verdict::Format;
pub use worse::{ROWS_MAX, Regressions};

use baseline::Baseline;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::{cores, tell};
use hourmark_model::domain::SketchConfig;
use hourmark_send::{Fields, Written, name_of};
use labels::LabelFlags;
use markings::apply_markings;
use messages::Messages;
use repeats::without_repeats;
use run::Run;
use scan::Job;
use std::path::{Path, PathBuf};
use window::{Bound, Window};

/// One thread reads at a time, and cannot feed more than this many. Each has its own rollups.
const THREADS_MAX: usize = 16;

/// The flags for a report of files. The public ones also apply to the report of a cluster.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Arguments {
    /// Input files, or - for stdin [default: stdin]
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    files: Vec<PathBuf>,
    /// Output format [default: table in a terminal or under `watch`, otherwise json]
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum)]
    pub format: Option<Format>,
    /// Also write a self-contained page with charts to this file
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub html: Option<PathBuf>,
    /// Leave out earlier events: an offset from the first event, such as 2m, or a time such as 2026-11-22T20:15:00Z. With --cluster,
    /// a time as in `hourmark query`
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub from: Option<String>,
    /// Leave out the events from this offset or time on
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub to: Option<String>,
    /// Compare with the run in this file. Repeat it for several runs, whose variation then sets the margin. Offsets in --from and --to
    /// also apply to these runs, but times do not
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    baseline: Vec<PathBuf>,
    /// Show the share of events that were faster than this: 300 (ms), 300ms or 0.3s
    #[arg(long, value_name = "LIMIT", value_parser = run::check_below)]
    pub below: Option<String>,
    /// Exit with 1 if this condition is true, such as 'p95>300ms' or 'errors>1%'. Can be repeated
    #[arg(long, value_name = "CONDITION")]
    fail_if: Vec<Condition>,
    #[command(flatten)]
    noise: NoiseLimit,
    /// Write the line number, error code and message of each rejected line to this file as NDJSON, instead of to stderr
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    rejects: Option<PathBuf>,
    #[command(flatten)]
    labels: LabelFlags,
    /// Only the time zone applies to a cluster.
    #[command(flatten)]
    pub fields: Fields,
}

/// Reads all inputs, prints the report, and checks the conditions.
///
/// For `--html`, `render_page` turns the JSON data of the page into a document. It is part of the dashboard, whose charts the page uses.
pub fn run(arguments: &Arguments, render_page: fn(&str) -> String) -> Outcome {
    let stdin = [PathBuf::from("-")];
    let paths = if arguments.files.is_empty() { &stdin } else { &arguments.files[..] };
    let inputs: Vec<PathBuf> = paths.iter().chain(&arguments.baseline).cloned().collect();
    check_inputs(&inputs)?;
    if arguments.baseline.is_empty() && arguments.fail_if.iter().any(Condition::is_relative) {
        return Err(Failure::new(
            Exit::Usage,
            "a limit with a sign is a change from another run; pass --baseline FILE",
        ));
    }
    let from = bound("--from", arguments.from.as_deref())?;
    let to = bound("--to", arguments.to.as_deref())?;
    let window = Window::new(from, to, arguments.fields.timezone.as_ref())?;
    let rejects = arguments.rejects.as_ref().map(|path| Written::create(path, "--rejects", false, &inputs));
    let mut messages = Messages::new(rejects.transpose()?, inputs.len());
    let sketch = SketchConfig::default();
    let labels = arguments.labels.clone();
    let job = Job {
        window,
        labels,
        has_timeline: arguments.html.is_some(),
        has_periods: !arguments.baseline.is_empty(),
        threads: cores().min(THREADS_MAX),
        sketch,
    };
    let runs = arguments.read(paths, &job, &mut messages);
    let has_rejected = messages.finish();
    let (run, baseline) = runs.map_err(|failure| match failure.exit {
        // A CI job must see the exit code of a failed condition.
        Exit::NotFound if has_rejected || !arguments.fail_if.is_empty() => Failure { exit: Exit::Failed, ..failure },
        _ => failure,
    })?;

    let evaluations = verdict::print(
        &run,
        baseline.as_ref(),
        &arguments.noise.applied_to(&arguments.fail_if),
        arguments.below.as_deref(),
        arguments.format,
        &job.sketch,
    )?;
    if let Some(path) = &arguments.html {
        let data = page::json(&run, baseline.as_ref(), &evaluations, arguments.below.as_deref(), &job.sketch);
        write_page(path, &render_page(&data), &inputs)?;
    }
    verdict::conclude(&evaluations)?;
    if has_rejected { Err(Failure::reported(Exit::Failed)) } else { Ok(()) }
}

/// Writes the file of `--html`, unless it is one of the `inputs`.
pub fn write_page(path: &Path, page: &str, inputs: &[PathBuf]) -> Outcome {
    let mut file = Written::create(path, "--html", false, inputs)?;
    file.line(page.as_bytes())?;
    file.flush()?;
    tell(format_args!("wrote {}", path.display()));
    Ok(())
}

impl Arguments {
    /// Reads the run and its baseline. Both have events.
    fn read(&self, paths: &[PathBuf], job: &Job, messages: &mut Messages) -> Result<(Run, Option<Baseline>), Failure> {
        let mut run = Run::read(&without_repeats(paths, &self.fields), &self.fields, job, messages)?;
        if self.baseline.is_empty() {
            apply_markings(&mut run, &mut [], &job.sketch);
            return Ok((run, None));
        }
        let job = Job { window: job.window.only_offsets(), ..job.clone() };
        let read = |path: &PathBuf| Run::read(std::slice::from_ref(path), &self.fields, &job, messages);
        // A repeated baseline would pass for two runs without any variation.
        let baselines = without_repeats(&self.baseline, &self.fields);
        let mut runs = baselines.iter().map(read).collect::<Result<Vec<Run>, _>>()?;
        // The name of a group is not a URL: to replace its IDs would merge the values of the label.
        if job.labels.group_by.is_none() {
            // A later baseline can rename apps of the run, so the earlier ones are aligned again.
            for index in (0..runs.len()).chain(0..runs.len() - 1) {
                for (old, new) in matching::align(&mut run, &mut runs[index], &job.sketch) {
                    tell(format_args!("comparing {new} with {old} in the baseline"));
                }
            }
        }
        apply_markings(&mut run, &mut runs, &job.sketch);
        Ok((run, Some(Baseline::new(runs, &job.sketch))))
    }
}

fn bound(flag: &str, text: Option<&str>) -> Result<Option<Bound>, Failure> {
    let invalid = |why| Failure::new(Exit::Usage, format!("{flag}: {why}; to read a cluster, add --cluster"));
    text.map(str::parse).transpose().map_err(invalid)
}

/// Finds a misspelled name before the other files are read.
fn check_inputs(inputs: &[PathBuf]) -> Outcome {
    let (piped, named): (Vec<&PathBuf>, Vec<&PathBuf>) = inputs.iter().partition(|path| *path == Path::new("-"));
    if piped.len() > 1 {
        return Err(Failure::new(Exit::Usage, "stdin can be read only once; pass a file for the other input"));
    }
    for path in named {
        if let Err(error) = path.metadata() {
            return Err(Failure::new(Exit::Usage, format!("cannot open {}: {error}", name_of(Some(path.as_path())))));
        }
    }
    Ok(())
}
