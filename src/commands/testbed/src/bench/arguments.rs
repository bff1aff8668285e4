//! The flags of `hourmark bench`, and the load that follows from them.

use super::body::{bulk_events, put_line, request_events};
use super::drive::Drive;
use super::load::{Load, bar};
use super::spawn::{Cluster, Spawn};
use super::workload::{Workload, count, rate};
use super::{local, query, replay};
use hourmark_console::body_format::BodyFormat;
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Failure, Outcome};
use hourmark_console::output::Output;
use std::path::{Path, PathBuf};

/// Default number of connections. With half as many large requests at a time, cores stood idle; more connections only made
/// answers slower.
const CONNECTIONS: u16 = 24;

/// Events of a request at a --rate, where latency is measured: 0.9 MB of lines.
const PACED_EVENTS: usize = 10_000;

/// Requests that each connection sends before the clock starts.
const WARM_UP_REQUESTS: usize = 4;

/// Benchmark a cluster and verify its results
///
/// Sends generated events over several connections and reports throughput, latency and CPU time. By default, each
/// connection sends its next request as soon as the previous one is acknowledged. With --rate, requests follow a fixed
/// schedule, and latency is measured from the scheduled time, even if a request is sent late.
///
/// When all events are aggregated, the command queries every hour of every app. Counts, error counts, sums, minimums and
/// maximums must match the events exactly, and quantiles must be within their error bounds. Otherwise the exit code is 1.
///
/// With --spawn, the command starts the nodes itself and also measures their CPU time, memory and disk usage. It then sends
/// requests of up to 100 events only to partition leaders, as a client that reads /v1/cluster would. Larger requests go to
/// all nodes.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  # Start three nodes on this machine and send five million events
  hourmark bench --spawn 3

  # Send ten million events in the binary format
  hourmark bench --spawn 3 --events 10M --format binary

  # Send live traffic with 20 routes per app, statuses and errors
  hourmark bench --spawn 3 --live --routes 20

  # Measure latency at one million events per second
  hourmark bench --spawn 3 --rate 1M

  # Send one event per request
  hourmark bench --spawn 3 --events 100k --request-events 1 --connections 64

  # Benchmark two nodes of a running cluster
  hourmark bench --server http://10.0.0.5:3600 --server http://10.0.0.6:3600

  # Benchmark queries
  hourmark bench query --spawn 3

  # Measure parsing and aggregation alone, without network or log
  hourmark bench local

The events remain in the cluster. By default, each run uses new app names.

The CPU time per event covers the client and the nodes started with --spawn.
On a shared machine, it is a more reliable measure than throughput."
)]
pub struct Arguments {
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    #[command(flatten)]
    pub(super) connection: Connection,
    #[command(flatten)]
    pub(super) spawn: Spawn,
    #[command(flatten)]
    pub(super) workload: Workload,
    /// Send the events in this NDJSON file (plain or compressed) instead of generated events, without their optional fields.
    /// Verification fails if the cluster already has events for the same apps
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(super) replay: Option<PathBuf>,
    /// Write the events to this NDJSON file instead of sending them, for example to benchmark another system
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, conflicts_with = "replay")]
    pub(super) save: Option<PathBuf>,
    /// Format of the request bodies
    #[arg(long = "format", value_name = "FORMAT", value_enum, default_value_t = BodyFormat::Ndjson)]
    pub(super) body_format: BodyFormat,
    /// Events per request [default: 50k for ndjson, 150k for binary, 10k with --rate]
    #[arg(long, value_name = "NUMBER", value_parser = request_events)]
    pub(super) request_events: Option<usize>,
    /// Number of connections; each has one request in flight
    #[arg(long, value_name = "NUMBER", default_value_t = CONNECTIONS, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(super) connections: u16,
    /// Send this many events per second, even if responses are slow [default: as fast as possible]
    #[arg(long, value_name = "EVENTS", value_parser = rate)]
    pub(super) rate: Option<u64>,
    /// Number of events to send before the measurement starts, rounded up to whole requests [default: four requests per
    /// connection, limited to between 10% and 50% of --events; with --replay, the first 10% of the file]
    #[arg(long, value_name = "NUMBER", value_parser = count)]
    pub(super) warm_up: Option<u64>,
    /// Omit the producer ID and sequence number. Saves a round trip with several partitions, but a retry can count twice
    #[arg(long)]
    pub(super) anonymous: bool,
    /// Skip the comparison of query results with the events that were sent
    #[arg(long)]
    pub(super) no_verify: bool,
    #[command(flatten)]
    pub(super) output: Output,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Query(Box<query::Arguments>),
    Local(local::Arguments),
}

impl Arguments {
    /// Number of connections.
    pub fn connections(&self) -> usize {
        usize::from(self.connections)
    }

    /// Events of each request.
    pub fn request_events(&self) -> usize {
        let default = if self.rate.is_some() { PACED_EVENTS } else { bulk_events(self.body_format) };
        self.request_events.unwrap_or(default)
    }

    /// How to send the requests.
    pub fn drive(&self, cluster: &Cluster) -> Result<Drive, Failure> {
        let rate = self.rate.map(|events| events as f64 / self.request_events() as f64);
        Drive::new(cluster, self.connections(), rate)
    }

    /// Builds everything that is to be sent. `run`: a random number, unique to this run.
    pub fn load(&self, run: u64) -> Result<Load, Failure> {
        let (format, request_events) = (self.body_format, self.request_events());
        if let Some(path) = &self.replay {
            let replay = replay::read(path)?;
            let bar = bar(replay.events.len() as u64, "generating");
            let warm_up = self.warm_up.unwrap_or(replay.events.len() as u64 / 10);
            return Ok(Load::build(replay.events.into_iter(), replay.apps, format, request_events, warm_up, &bar));
        }
        let warm_up =
            self.warm_up.unwrap_or_else(|| warm_up_events(self.workload.events, self.connections(), request_events));
        let warm_up = warm_up.next_multiple_of(request_events as u64);
        let bar = bar(warm_up + self.workload.events, "generating");
        let load = Load::build(
            self.workload.events(warm_up, self.workload.events),
            self.workload.app_names(run),
            format,
            request_events,
            warm_up,
            &bar,
        );
        bar.finish_and_clear();
        Ok(load)
    }

    /// Writes the events to a file instead of sending them.
    pub fn save(&self, path: &Path, run: u64) -> Outcome {
        use std::io::Write as _;
        let failed = |error| Failure::io(format!("writing {}", path.display()), &error);
        let mut file = std::io::BufWriter::new(std::fs::File::create(path).map_err(failed)?);
        let (apps, mut line) = (self.workload.app_names(run), Vec::new());
        for event in self.workload.events(0, self.workload.events) {
            line.clear();
            put_line(&mut line, &apps[event.app as usize], event);
            file.write_all(&line).map_err(failed)?;
        }
        file.flush().map_err(failed)
    }
}

/// The default number of events before those that are measured. By then nodes have allocated most of their memory, which
/// would otherwise take a noticeable part of the measured time.
fn warm_up_events(events: u64, connections: usize, request_events: usize) -> u64 {
    let some_each = (WARM_UP_REQUESTS * connections * request_events) as u64;
    let warm_up = some_each.clamp(events / 10, events / 2);
    warm_up - warm_up % request_events as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};

    #[test]
    fn every_connection_warms_up_unless_that_is_more_than_half() {
        assert_eq!(warm_up_events(10_000_000, 24, 50_000), 4_800_000);
        assert_eq!(warm_up_events(20_000_000, 24, 150_000), 9_900_000, "in whole requests");
        assert_eq!(warm_up_events(34_000, 24, 50_000), 0);
        assert_eq!(warm_up_events(150_000, 64, 1), 15_000);
        assert_eq!(warm_up_events(1, 1, 1), 0);
    }

    #[test]
    fn as_many_events_are_measured_as_were_asked_for() {
        for flags in ["--events 34k", "--events 110k", "--events 120k --format binary", "--events 5k --warm-up 7"] {
            let command = Arguments::augment_args(clap::Command::new("bench").no_binary_name(true));
            let arguments = Arguments::from_arg_matches(&command.get_matches_from(flags.split(' '))).unwrap();
            let load = arguments.load(1).unwrap();
            let measured = load.bodies[load.warm_up..].iter().map(|body| u64::from(body.events)).sum::<u64>();
            assert_eq!(measured, arguments.workload.events, "{flags}");
        }
    }
}
