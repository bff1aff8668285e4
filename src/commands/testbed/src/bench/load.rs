//! What a run sends: bodies that are built before the clock starts, the requests that carry them, and the wait until the
//! cluster has aggregated all of it.

use super::body::{self, Body};
use super::drive::{Drive, TIMEOUT, Work};
use super::spawn::Cluster;
use super::truth::Truth;
use super::wire::Response;
use super::workload::Event;
use bytes::Bytes;
use hourmark_cli::cluster_view;
use hourmark_client::Receipt;
use hourmark_console::body_format::BodyFormat;
use hourmark_console::failure::{Exit, Failure, Outcome};
use indicatif::{ProgressBar, ProgressStyle};
use std::cell::Cell;
use std::io::IsTerminal as _;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long the cluster may take to aggregate the events that it has acked.
const DRAIN_MAX: Duration = Duration::from_secs(60);

/// How often to ask whether it has.
const DRAIN_POLL: Duration = Duration::from_millis(50);

/// The requests of a run, built before the clock starts.
pub struct Load {
    /// Names of the apps.
    pub apps: Vec<String>,
    /// First those of the warm-up, then those that are measured.
    pub bodies: Vec<Body>,
    /// How many bodies are for the warm-up.
    pub warm_up: usize,
    /// All events, to verify the answers.
    pub truth: Truth,
}

impl Load {
    /// Builds the bodies of `events`. The first `warm_up` events, in whole requests, are sent before the clock starts.
    pub fn build(
        events: impl Iterator<Item = Event>,
        apps: Vec<String>,
        format: BodyFormat,
        request_events: usize,
        warm_up: u64,
        bar: &ProgressBar,
    ) -> Load {
        let mut truth = Truth::new(apps.len());
        let bodies = body::build(events, &apps, format, request_events, &mut truth, |done| bar.set_position(done));
        // Whole requests, so that all measured ones are equal.
        let warm_up = usize::try_from(warm_up.div_ceil(request_events as u64)).unwrap_or(usize::MAX);
        let warm_up = warm_up.min(bodies.len().saturating_sub(1));
        Load { apps, bodies, warm_up, truth }
    }

    /// Sends all bodies without measuring.
    pub async fn send(&self, drive: &Drive) -> Outcome {
        let bar = bar(self.events(0..self.bodies.len()), "sending");
        let sending = Sending { load: self, format: BodyFormat::Ndjson, producer: None, bar, accepted: Cell::new(0) };
        drive.run(&sending, 0..self.bodies.len(), None).await?;
        sending.bar.finish_and_clear();
        Ok(())
    }

    /// Number of events in these bodies.
    pub fn events(&self, bodies: std::ops::Range<usize>) -> u64 {
        self.bodies[bodies].iter().map(|body| u64::from(body.events)).sum()
    }
}

/// Creates a progress bar, which shows on terminals only.
pub fn bar(length: u64, what: &'static str) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let template = "{msg:12} {bar:30} {percent:>3} %  {human_pos} events  {per_sec}  {eta} left";
    let style = ProgressStyle::with_template(template).expect("the template is a constant");
    ProgressBar::new(length).with_style(style).with_message(what)
}

/// Sends the bodies of a load.
pub struct Sending<'a> {
    /// What to send.
    pub load: &'a Load,
    /// How its bodies are encoded.
    pub format: BodyFormat,
    /// Prefix of the producers' names, one for each connection; `None`: requests have no identity.
    pub producer: Option<String>,
    /// Shows the acked events.
    pub bar: ProgressBar,
    /// Number of acked events.
    pub accepted: Cell<u64>,
}

impl Work for Sending<'_> {
    fn request(&self, connection: usize, index: usize, host: &str, head: &mut Vec<u8>) -> Bytes {
        use std::io::Write as _;
        let body = &self.load.bodies[index].bytes;
        let (media_type, length) = (self.format.media_type(), body.len());
        let identity = self.producer.as_ref().map_or(String::new(), |producer| {
            format!("hourmark-producer: {producer}-{connection}\r\nhourmark-sequence: {index}\r\n")
        });
        // A second run has the same bodies, and would measure only how fast duplicates are recognized.
        let query = if self.producer.is_none() { "?deduplicate=false" } else { "" };
        write!(
            head,
            "POST /v1/events{query} HTTP/1.1\r\nhost: {host}\r\ncontent-type: {media_type}\r\n{identity}content-length: {length}\r\n\r\n"
        )
        .expect("writing into memory cannot fail");
        body.clone()
    }

    fn answer(&self, index: usize, answer: &Response, _: Duration) -> Outcome {
        let body = &self.load.bodies[index];
        let receipt = serde_json::from_slice::<Receipt>(&answer.body).ok().filter(|_| answer.status == 200);
        match receipt {
            Some(receipt) if receipt.accepted + receipt.duplicate == u64::from(body.events) => {
                self.accepted.set(self.accepted.get() + u64::from(body.events));
                self.bar.set_position(self.accepted.get());
                Ok(())
            }
            _ => {
                let text = String::from_utf8_lossy(&answer.body);
                let message = format!(
                    "request {index} with {} events was not fully accepted (status {}): {text}",
                    body.events, answer.status
                );
                Err(Failure::new(Exit::Failed, message))
            }
        }
    }
}

/// Waits until every acked event is in a checkpoint; returns how long that took.
pub async fn drain(cluster: &Cluster) -> Result<Duration, Failure> {
    let (client, begun) = (cluster.client()?, Instant::now());
    loop {
        let view = cluster_view::fetch(&client, TIMEOUT).await?;
        let lag: u64 = view.partitions.iter().filter_map(|partition| partition.lag_events).sum();
        if lag == 0 {
            return Ok(begun.elapsed());
        }
        if begun.elapsed() > DRAIN_MAX {
            let message = format!("{lag} acknowledged events are still not aggregated after {} s", DRAIN_MAX.as_secs());
            return Err(Failure::new(Exit::Failed, message));
        }
        sleep(DRAIN_POLL).await;
    }
}
