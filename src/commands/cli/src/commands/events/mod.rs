//! `hourmark events`: prints, follows or archives the retained events.

mod page;
mod sink;

use crate::queries::client::{failure, with_query};
use crate::queries::flags::Parameters;
use hourmark_client::{Client, Error};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::Label;
use indicatif::{HumanCount, ProgressBar};
use page::FetchedPage;
use sink::Sink;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// How long a node waits for new events. It is less than the time that a node gives its requests when it shuts down.
const WAIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Print, follow or archive single events
///
/// Prints one line of JSON for each event, in the order of arrival. `hourmark send --replay` reads these lines. The cluster keeps events
/// only after `hourmark settings --event-retention 24h`.
///
/// Without --follow, the command ends with the last event that was acknowledged before it started. It fails instead of skipping events
/// that have expired.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Watch what an app is sending
  hourmark events --follow --app checkout

  # Print the slow failures that arrived in the last hour
  hourmark events --from -1h --failed --min-duration 500ms

  # Archive each event exactly once, also across crashes
  hourmark events --from earliest --follow --output all.ndjson --state all.state")]
pub struct Arguments {
    /// Where to begin unless --state has a position: earliest, latest, or an arrival time such as -1h or 2026-11-22T20:00. The default is
    /// earliest, or latest with --follow
    #[arg(long, value_name = "START", allow_hyphen_values = true)]
    from: Option<String>,
    /// Begin with the events that arrived this long ago, such as 30m. It is short for --from=-30m
    #[arg(long, value_name = "DURATION", conflicts_with = "from")]
    last: Option<String>,
    /// Keep waiting for new events. After the first response, this also waits through outages
    #[arg(short, long)]
    follow: bool,
    /// Print only the events of this app
    #[arg(long, conflicts_with = "prefix", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    app: Option<String>,
    /// Print only the events of apps with this name prefix
    #[arg(long)]
    prefix: Option<String>,
    /// Print only the events of this route
    #[arg(long)]
    route: Option<String>,
    /// Print only the events with this label. Can be repeated
    #[arg(long, value_name = "NAME:VALUE")]
    label: Vec<Label>,
    /// Print only failed requests
    #[arg(long)]
    failed: bool,
    /// Print only the requests that took at least this long, such as 500ms
    #[arg(long, value_name = "DURATION")]
    min_duration: Option<String>,
    /// Write the events to this file, which must be new or belong to --state
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Save the position in this file, and resume from it. Without --output, a crash can repeat the last events
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
    /// How long to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    timeout: Timeout,
}

/// Copies pages of events to the output.
pub fn run(arguments: &Arguments) -> Outcome {
    let output = arguments.output.as_deref().filter(|path| *path != Path::new("-"));
    let sink = Sink::open(output, arguments.state.as_deref(), with_query("", arguments.filters()))?;
    let cursor = sink.cursor().map(str::to_owned);
    let progress = if output.is_some() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
    // The next page is fetched while the last one is written and synced.
    let (pages, fetched) = mpsc::channel(1);
    let copied = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_pages(fetched, sink, &progress));
        let read = block_on(async move {
            tokio::select! {
                read = fetch_pages(arguments, cursor, &pages) => read,
                () = pages.closed() => Ok(()),
            }
        });
        writer.join().expect("writing does not panic").and(read)
    });
    progress.finish_and_clear();
    copied?;
    if let Some(path) = output {
        tell(format_args!("wrote {} events to {}", HumanCount(progress.position()), path.display()));
    }
    Ok(())
}

async fn fetch_pages(arguments: &Arguments, mut cursor: Option<String>, pages: &mpsc::Sender<FetchedPage>) -> Outcome {
    let mut fetcher =
        PageFetcher { client: arguments.connection.client_with(arguments.timeout)?, arguments, is_patient: false };
    let latest = fetcher.page(vec![("from", Some("latest".to_owned()))]).await?;
    fetcher.is_patient = arguments.follow;
    let end = if arguments.follow {
        ("wait", Some(format!("{}s", WAIT.as_secs())))
    } else {
        ("until", Some(latest.next.clone()))
    };
    let from = arguments.last.as_ref().map(|last| format!("-{last}")).or_else(|| arguments.from.clone());
    let mut page = match from.as_deref().unwrap_or(if arguments.follow { "latest" } else { "earliest" }) {
        _ if cursor.is_some() => fetcher.page(vec![("cursor", cursor), end.clone()]).await?,
        "latest" => latest,
        from => fetcher.page(vec![("from", Some(from.to_owned())), end.clone()]).await?,
    };
    loop {
        cursor = (page.has_more || arguments.follow).then(|| page.next.clone());
        if pages.send(page).await.is_err() || cursor.is_none() {
            return Ok(());
        }
        page = fetcher.page(vec![("cursor", cursor), end.clone()]).await?;
    }
}

fn write_pages(mut pages: mpsc::Receiver<FetchedPage>, mut sink: Sink, progress: &ProgressBar) -> Outcome {
    while let Some(page) = pages.blocking_recv() {
        progress.inc(page.events);
        progress.set_message(format!("{} events", HumanCount(progress.position())));
        if sink.write(page)?.is_break() {
            break;
        }
    }
    sink.save()
}

/// Fetches whole pages.
struct PageFetcher<'a> {
    client: Client,
    arguments: &'a Arguments,
    /// Whether it retries beyond the timeout.
    is_patient: bool,
}

impl PageFetcher<'_> {
    async fn page(&self, position: Parameters) -> Result<FetchedPage, Failure> {
        let path = with_query("/v1/events", [position, self.arguments.filters()].concat());
        let give_up = Instant::now() + self.arguments.timeout.duration;
        loop {
            let mut page = FetchedPage::default();
            let Err(error) = self.download(&path, &mut page).await? else { return Ok(page) };
            let may_pass =
                matches!(error, Error::BrokenOff { .. } | Error::Unavailable { .. } | Error::Unreachable { .. });
            let is_early = matches!(error, Error::BrokenOff { .. }) && Instant::now() < give_up;
            if !(is_early || (may_pass && self.is_patient)) {
                return Err(self.arguments.explain(error));
            }
            tell(format_args!("warning: {error}; retrying"));
            sleep(RETRY_PAUSE).await;
        }
    }

    /// The outer error is one of this machine, and the inner one is of the request.
    async fn download(&self, path: &str, page: &mut FetchedPage) -> Result<Result<(), Error>, Failure> {
        let mut spooled = Ok(());
        let received = async {
            let mut response = self.client.download_page(path, self.arguments.timeout.duration + WAIT).await?;
            page.next = response.required_text("hourmark-next")?;
            page.has_more = response.required_header("hourmark-more")?;
            while spooled.is_ok()
                && let Some(part) = response.next().await?
            {
                spooled = page.push(part);
            }
            Ok(())
        }
        .await;
        spooled.map(|()| received).map_err(|error| Failure::io("writing a temporary file", &error))
    }
}

impl Arguments {
    fn filters(&self) -> Parameters {
        let mut filters = vec![
            ("app_id", self.app.clone()),
            ("prefix", self.prefix.clone()),
            ("route", self.route.clone()),
            ("outcome", self.failed.then(|| "error".to_owned())),
            ("min_duration", self.min_duration.clone()),
        ];
        filters.extend(self.label.iter().map(|label| ("label", Some(label.to_string()))));
        filters.sort();
        filters
    }

    fn explain(&self, error: Error) -> Failure {
        let files = if self.state.is_some() { ", with a new --state and --output" } else { "" };
        if let Error::Unavailable { last, response: Some(response), .. } = &error
            && response.code == "events_damaged"
        {
            return Failure::new(Exit::Unavailable, format!("{last}\nTo do so, pass that time to --from{files}."));
        }
        let Error::Refused(response) = &error else { return failure(error) };
        let message = match response.code.as_str() {
            "retention_off" => response.detail.clone(),
            "cursor_expired" => {
                format!(
                    "{}\nTo accept the gap, pass --from earliest{files}. After a return to copied data directories, pass the time of that return instead.",
                    response.detail
                )
            }
            _ => return failure(error),
        };
        Failure::new(Exit::Failed, message)
    }
}
