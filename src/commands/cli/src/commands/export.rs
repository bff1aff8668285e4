//! `hourmark export`: writes the rollups of all apps to a file, which gets its name only when it is whole.

use crate::queries::client::{QueryClient, QueryFlags};
use crate::queries::flags::{Filter, Measures, Parameters, Range, Selection, as_flags};
use crate::queries::{hints, notes};
use hourmark_client::Download;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::times::Step;
use hourmark_console::process::{quoted, tell};
use hourmark_console::runtime::block_on;
use hourmark_console::signals::Signals;
use hourmark_result_rows::{Caveats, Times};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use std::fs::File;
use std::io::{ErrorKind, IsTerminal as _, Write};
use std::path::{Path, PathBuf};

/// Export statistics to CSV, NDJSON or Parquet
///
/// Writes one row per app that has events in the range, or one row per app and step with --step. The default range is the last 24
/// hours. Apps are not sorted, and times are in UTC.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark export apps.csv --last 7d
  hourmark export days.parquet --from 2026-11-01 --step day --tz Europe/Paris
  hourmark export routes.csv --group-by route --last 1h --step 5m
  hourmark export versions.csv --group-by version
  hourmark export --format ndjson --step hour --below 300 | jq .below.share

FILE is replaced only when the export is complete. When writing to stdout, exit code 4 means that the export is incomplete.")]
pub struct Arguments {
    /// Output file, or - for stdout [default: stdout]
    #[arg(value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    file: Option<PathBuf>,
    /// File format [default: from the extension of FILE, or csv on stdout]
    #[arg(short = 'o', long, value_parser = ["csv", "ndjson", "parquet"])]
    format: Option<String>,
    /// Time span of each row, for at most 2500 steps. Weeks start on Monday
    #[arg(long, value_enum, default_value_t = Step::Total)]
    step: Step,
    #[command(flatten)]
    range: Range,
    #[command(flatten)]
    selection: Selection,
    /// Export only this app
    #[arg(long, value_name = "APP", conflicts_with_all = ["prefix", "contains"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// Write one row per route (`route`) or per value of a label (such as `version`) instead of one per app
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    group_by: Option<String>,
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    measures: Measures,
    #[command(flatten)]
    query_flags: QueryFlags,
}

impl Arguments {
    /// Returns the query parameters, except for the range.
    fn parameters(&self, format: Option<&str>) -> Parameters {
        let step = (self.step != Step::Total).then(|| self.step.name().to_owned());
        let own = vec![
            ("format", format.map(str::to_owned)),
            ("step", step),
            ("app_id", self.app.clone()),
            ("group_by", self.group_by.clone()),
        ];
        [own, self.selection.parameters(), self.filter.parameters(), self.measures.parameters()].concat()
    }
}

/// Requests the export, and writes the response as it arrives.
pub fn run(arguments: &Arguments) -> Outcome {
    arguments.range.tell_if_empty();
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let Arguments { range, selection, app, filter, .. } = arguments;
    let path = arguments.file.as_deref().filter(|path| *path != Path::new("-"));
    let format = arguments.format.as_deref().map_or_else(|| format_of(path), Ok)?;
    if format == "parquet" && path.is_none() && std::io::stdout().is_terminal() {
        return Err(Failure::new(Exit::Usage, "cannot write Parquet to a terminal; give an output file"));
    }
    let (client, clock) = (QueryClient::new(&arguments.query_flags)?, range.clock());
    let mut download =
        client.download("export", [arguments.parameters(Some(format)), range.parameters(None)].concat()).await?;
    let times: Times = download.required_header("hourmark-range")?;
    let caveats = Caveats {
        cut: download.header("hourmark-cut"),
        selected: download.header("hourmark-selected"),
        coverage: download.header("hourmark-coverage"),
        ..Caveats::default()
    };
    caveats.notes(&clock).rest().for_each(tell);
    let group_by = arguments.group_by.as_deref();
    notes::overflow(download.header("hourmark-overflowed"), filter, group_by).into_iter().for_each(tell);
    if download.header("hourmark-from-buckets") == Some(true) {
        tell(format_args!("note: {}", notes::FROM_BUCKETS));
    }
    let covered_range = vec![("from", Some(times.from.clone())), ("to", Some(times.to.clone()))];
    let lines = match path {
        Some(path) => save(&mut download, path).await?,
        None => copy(&mut download, &mut std::io::stdout(), "stdout").await?,
    };
    // No name has a line break.
    let rows = match format {
        "parquet" => path.and_then(parquet_rows),
        _ => lines.map(|lines| lines.saturating_sub(u64::from(format == "csv"))),
    };
    let (name, times) = (path.map(|path| quoted(&path.to_string_lossy())), clock.range(&times));
    if rows == Some(0) {
        let kept = [arguments.parameters(arguments.format.as_deref()), vec![("tz", range.zone())]].concat();
        let again = format!("export {}{}", name.as_deref().unwrap_or("-"), as_flags(&kept));
        let hint = match app {
            Some(app) => hints::for_events(&client, app, filter, covered_range, &clock).await,
            None if filter.is_empty() && group_by.is_none() => {
                hints::for_range(&client, selection, &clock, None, &again).await
            }
            None => String::new(),
        };
        let which = group_by.map(|name| format!(" with {}", notes::group_field(name))).unwrap_or_default();
        tell(format_args!("no events{which}{} {times}, so the export has no rows{hint}", filter.description()));
    } else if let Some((name, rows)) = name.zip(rows) {
        tell(format_args!("{name}: {rows} {} {times}", if rows == 1 { "row" } else { "rows" }));
    }
    Ok(())
}

fn format_of(path: Option<&Path>) -> Result<&'static str, Failure> {
    let Some(path) = path else { return Ok("csv") };
    match path.extension().unwrap_or_default().to_string_lossy().to_lowercase().as_str() {
        "csv" => Ok("csv"),
        "ndjson" | "jsonl" | "json" => Ok("ndjson"),
        "parquet" => Ok("parquet"),
        _ => {
            let advice = "does not end in .csv, .ndjson or .parquet; pass --format, or use --app to export one app";
            Err(Failure::new(Exit::Usage, format!("the file name {} {advice}", path.display())))
        }
    }
}

/// Like [`copy`], to a file.
async fn save(download: &mut Download, path: &Path) -> Result<Option<u64>, Failure> {
    let (name, failed) = (path.display().to_string(), |error| Failure::io(path.display(), &error));
    // A device or a named pipe must stay what it is.
    if path.metadata().is_ok_and(|found| !found.is_file()) {
        return copy(download, &mut File::create(path).map_err(failed)?, &name).await;
    }
    let whole = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let partial = whole.with_added_extension(format!("{}.partial", std::process::id()));
    let mut signals = Signals::with_hangup()?;
    let mut file = File::create(&partial).map_err(failed)?;
    let write = async {
        if let Ok(replaced) = whole.metadata() {
            file.set_permissions(replaced.permissions()).map_err(failed)?;
        }
        let lines = copy(download, &mut file, &name).await?;
        file.sync_all().and_then(|()| std::fs::rename(&partial, &whole)).map_err(failed)?;
        Ok(lines)
    };
    let saved = tokio::select! {
        saved = write => saved,
        () = signals.next() => Err(Failure::new(Exit::Failed, "interrupted")),
    };
    saved.map_err(|failure: Failure| {
        // The failure that led here says more than one of this would.
        let _ = std::fs::remove_file(&partial);
        Failure::new(failure.exit, format!("{}\n{name} was not written", failure.message))
    })
}

/// Writes the whole download and returns how many lines it has; `None` if the reader has gone (`| head`).
async fn copy(download: &mut Download, target: &mut impl Write, name: &str) -> Result<Option<u64>, Failure> {
    let mut lines = 0;
    while let Some(part) = download.next().await? {
        lines += memchr::memchr_iter(b'\n', &part).count() as u64;
        match target.write_all(&part).and_then(|()| target.flush()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(None),
            written => written.map_err(|error| Failure::io(format_args!("writing to {name}"), &error))?,
        }
    }
    Ok(Some(lines))
}

fn parquet_rows(path: &Path) -> Option<u64> {
    let file = SerializedFileReader::new(File::open(Some(path).filter(|path| path.is_file())?).ok()?).ok()?;
    file.metadata().file_metadata().num_rows().try_into().ok()
}
