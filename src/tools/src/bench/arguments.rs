//! The flags of `hourmark bench`, and the load that follows from them.

use super::body::{bulk_events, put_line, request_events};
use super::drive::Drive;
use super::load::{Load, bar};
use super::spawn::{Cluster, Spawn};
use super::workload::{Workload, count, rate};
use super::{local, query, replay};
use hourmark_cli::body_format::BodyFormat;
use hourmark_cli::connection::Connection;
use hourmark_cli::failure::{Failure, Outcome};
use hourmark_cli::output::Output;
use std::path::{Path, PathBuf};

/// Default number of connections. With half as many large requests at a time, cores stood idle; more connections only made
/// answers slower.
const CONNECTIONS: u16 = 24;

/// Events of a request at a --rate, where latency is measured: 0.9 MB of lines.
const PACED_EVENTS: usize = 10_000;

/// Requests that each connection sends before the clock starts.
const WARM_UP_REQUESTS: usize = 4;

/// Put load on a cluster: rate, latency, cost, and whether every answer is exact
///
/// Sends made-up events (or those of a file) over several connections, as fast as they are acked or at --rate. At a rate,
/// latency counts from the moment a request was due, sent or not. Then it waits until everything is aggregated, asks for
/// every hour of every app and compares: counts, sums, minima and maxima must be equal, quantiles within their bounds. The
/// exit code is 1 if one is not.
///
/// With --spawn the nodes are processes of this command: then their CPU time, memory and disk are measured, too. Requests of up
/// to 100 events go to the nodes that lead partitions then, as those of a client that asked /v1/cluster would; larger ones to
/// all.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  hourmark bench --spawn 3                              three nodes on this machine, five million events
  hourmark bench --spawn 3 --events 10M --format binary
  hourmark bench --spawn 3 --rate 1000k                 latency at a million events a second
  hourmark bench --spawn 3 --events 100k --request-events 1 --connections 64
  hourmark bench --server http://10.0.0.5:3600 --server http://10.0.0.6:3600 -o json
  hourmark bench query --spawn 3                        questions instead of events
  hourmark bench local                                  what this machine could do without network and log

The events stay in the cluster, under app names that no other run uses. CPU time is that of sending,
storing and aggregating together: the fairest number where other work shares the machine."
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
    /// Send the events of this file (NDJSON, plain or compressed) instead of made-up ones. The cluster must not have its apps
    /// yet: what they had before would count as wrong answers
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub(super) replay: Option<PathBuf>,
    /// Write the events as NDJSON into this file instead of sending them, to measure something else with them
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath, conflicts_with = "replay")]
    pub(super) save: Option<PathBuf>,
    /// How events are written
    #[arg(long = "format", value_name = "FORMAT", value_enum, default_value_t = BodyFormat::Ndjson)]
    pub(super) body_format: BodyFormat,
    /// Events of one request [default: 50k lines, or 150k events in binary; 10k at a --rate]
    #[arg(long, value_name = "NUMBER", value_parser = request_events)]
    pub(super) request_events: Option<usize>,
    /// Connections, each with one request at a time
    #[arg(long, value_name = "NUMBER", default_value_t = CONNECTIONS, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(super) connections: u16,
    /// Send this many events a second, even if answers are late [default: as many as are acked]
    #[arg(long, value_name = "EVENTS", value_parser = rate)]
    pub(super) rate: Option<u64>,
    /// Events that are sent, but not measured, before the others, in whole requests [default: four requests of each connection,
    /// but no less than a tenth and no more than a half of the others; of a file its first tenth]
    #[arg(long, value_name = "NUMBER", value_parser = count)]
    pub(super) warm_up: Option<u64>,
    /// Send without producer and sequence: cheaper by a round trip where there are several partitions, but not safe to repeat
    #[arg(long)]
    pub(super) anonymous: bool,
    /// Do not compare the answers with what was sent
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
            let bar = bar(replay.events.len() as u64, "building");
            let warm_up = self.warm_up.unwrap_or(replay.events.len() as u64 / 10);
            return Ok(Load::build(replay.events.into_iter(), replay.apps, format, request_events, warm_up, &bar));
        }
        let warm_up =
            self.warm_up.unwrap_or_else(|| warm_up_events(self.workload.events, self.connections(), request_events));
        let warm_up = warm_up.next_multiple_of(request_events as u64);
        let bar = bar(warm_up + self.workload.events, "building");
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
            put_line(&mut line, &apps[event.app as usize], event.time, event.value);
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
