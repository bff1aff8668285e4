//! `hourmark bench query`: measures how fast a cluster answers questions.

use super::drive::{Drive, TIMEOUT, Work};
use super::latency::{Latencies, Summary};
use super::load::{Load, bar, drain};
use super::report::{label, latency_rows};
use super::spawn::{Cluster, Spawn};
use super::wire::Response;
use super::workload::Random;
use super::workload::{Workload, rate};
use bytes::Bytes;
use cluster::environment::{Entropy as _, SystemEntropy};
use hourmark_client::{Client, encode};
use hourmark_console::body_format::BodyFormat;
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, measures};
use hourmark_model::domain::{Hour, parse_duration};
use hourmark_query::response::{AppResponse, AppsResponse};
use rand::distr::weighted::WeightedIndex;
use rand::{RngExt as _, SeedableRng as _};
use serde::Serialize;
use std::cell::RefCell;
use std::time::Duration;

/// Limit for the apps to ask about.
const APPS_MAX: usize = 100_000;

/// Limit for different questions. They are drawn before the clock starts and asked in turn.
const QUESTIONS: usize = 20_000;

/// Events of a request that fills a new cluster.
const FILL_REQUEST_EVENTS: usize = 10_000;

/// Measure query throughput and latency
///
/// Queries random apps and hours of the cluster, and reports the results for each kind of query. Some apps are queried more
/// often than others (see --zipf). The hours can be open, sealed or amended. With --spawn, the command first starts a new
/// cluster and fills it with generated events.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Start three nodes, fill them with events, and query them
  hourmark bench query --spawn 3

  # Query one hour of one app repeatedly
  hourmark bench query --mix hour=1 --keys 1

  # Measure the latency of local summary queries on one connection
  hourmark bench query --mix summary=1 --connections 1 --consistency local")]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    spawn: Spawn,
    #[command(flatten)]
    workload: Workload,
    /// Relative frequency of each kind of query: hour (one hour), hours (24 hours), summary (all hours of an app)
    #[arg(long, value_name = "KIND=WEIGHT,…", default_value = "hour=90,hours=5,summary=5", value_parser = mix)]
    mix: Mix,
    /// Maximum number of distinct queries
    #[arg(long, value_name = "NUMBER", default_value_t = QUESTIONS, value_parser = keys)]
    keys: usize,
    /// Read consistency of the queries
    #[arg(long, value_enum, default_value_t = Consistency::Linearizable)]
    consistency: Consistency,
    /// Duration of the measurement
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    duration: Duration,
    /// Number of connections; each has one query in flight
    #[arg(long, value_name = "NUMBER", default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=1024))]
    connections: u16,
    /// Send this many queries per second, even if responses are slow [default: as fast as possible]
    #[arg(long, value_name = "QUERIES", value_parser = rate)]
    rate: Option<u64>,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Consistency {
    Linearizable,
    Local,
}

/// The kinds of questions, by their names in `--mix`.
const KINDS: [&str; 3] = ["hour", "hours", "summary"];

/// How often each kind is asked, relative to the others.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Mix([f64; 3]);

fn mix(text: &str) -> Result<Mix, String> {
    let mut weights = [0.0; 3];
    for part in text.split(',') {
        let (name, weight) = part.split_once('=').ok_or("expected weights such as hour=90,hours=5,summary=5")?;
        let kind = KINDS.iter().position(|kind| *kind == name).ok_or("the kind must be hour, hours or summary")?;
        weights[kind] = weight
            .parse()
            .ok()
            .filter(|weight| (0.0..=1e6).contains(weight))
            .ok_or("a weight must be a number from 0 to 1000000")?;
    }
    if weights.iter().sum::<f64>() > 0.0 { Ok(Mix(weights)) } else { Err("at least one weight must be above 0".into()) }
}

fn keys(text: &str) -> Result<usize, String> {
    let number = text.parse().ok().filter(|number| (1..=QUESTIONS).contains(number));
    number.ok_or_else(|| format!("expected a number from 1 to {QUESTIONS}"))
}

fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text)
        .filter(|duration| !duration.is_zero())
        .ok_or_else(|| "expected a duration above zero, such as 10s or 1m".into())
}

/// Measures and prints the result.
pub async fn run(arguments: &Arguments) -> Outcome {
    let report = match arguments.spawn.spawn {
        Some(nodes) => arguments.spawn.with(nodes, |cluster| arguments.fill_and_query(cluster)).await?,
        None => arguments.query(&Cluster::running(&arguments.connection).await?).await?,
    };
    output::print(&report.text(arguments.output.format()))
}

impl Arguments {
    async fn fill_and_query(&self, cluster: Cluster) -> Result<Report, Failure> {
        let apps = self.workload.app_names(SystemEntropy.next_u64());
        let bar = bar(self.workload.events, "generating");
        let events = self.workload.events(0, self.workload.events);
        let load = Load::build(events, apps, BodyFormat::Ndjson, FILL_REQUEST_EVENTS, 0, &bar);
        bar.finish_and_clear();
        load.send(&Drive::new(&cluster, 12, None)?).await?;
        drain(&cluster).await?;
        self.query(&cluster).await
    }

    async fn query(&self, cluster: &Cluster) -> Result<Report, Failure> {
        let apps = apps(&cluster.client()?).await?;
        let questions = self.questions(&apps)?;
        let rate = self.rate.map(|rate| rate as f64);
        let drive = Drive::new(cluster, usize::from(self.connections), rate)?;
        let driver = QueryDriver { questions, answers: RefCell::default() };
        // A first round opens the connections and fills the caches.
        let warm_up = Drive { rate: None, ..drive.clone() };
        warm_up.run(&driver, 0..driver.questions.len(), Some(self.duration / 5)).await?;
        driver.answers.take();
        let ran = drive.run(&driver, 0..usize::MAX, Some(self.duration)).await?;
        Ok(driver.report(ran.elapsed, ran.retries))
    }

    fn questions(&self, apps: &[AppResponse]) -> Result<Vec<(usize, String)>, Failure> {
        if apps.is_empty() {
            let message = "the cluster has no events to query; send events first, or use --spawn";
            return Err(Failure::new(Exit::NotFound, message));
        }
        let mut random = Random::seed_from_u64(self.workload.seed);
        let ranks = self.workload.ranks(apps.len());
        let kinds = WeightedIndex::new(self.mix.0).expect("the weights were checked");
        let question = |_| {
            let kind = random.sample(&kinds);
            (kind, self.path(kind, &apps[random.sample(&ranks)], &mut random))
        };
        Ok((0..self.keys).map(question).collect())
    }

    fn path(&self, kind: usize, app: &AppResponse, random: &mut Random) -> String {
        let hour = |text: &str| text.get(..13).and_then(Hour::parse).unwrap_or(Hour(0));
        let (first, last) = (hour(&app.first_hour), hour(&app.last_hour));
        let drawn = Hour(random.random_range(first.0..=last.0.max(first.0)));
        let (name, consistency) = (encode(&app.app_id), self.consistency());
        match KINDS[kind] {
            "hour" => format!("/v1/apps/{name}/hours/{}?consistency={consistency}", hour_text(drawn)),
            "hours" => {
                let (from, to) = (hour_text(drawn), hour_text(Hour(drawn.0 + 24)));
                format!("/v1/apps/{name}/hours?from={from}&to={to}&consistency={consistency}")
            }
            _ => {
                let (from, to) = (hour_text(first), hour_text(Hour(last.0 + 1)));
                format!("/v1/apps/{name}/summary?from={from}&to={to}&consistency={consistency}")
            }
        }
    }

    fn consistency(&self) -> &'static str {
        match self.consistency {
            Consistency::Linearizable => "linearizable",
            Consistency::Local => "local",
        }
    }
}

/// `2026-11-22T20`.
fn hour_text(hour: Hour) -> String {
    hour.to_string()[..13].to_owned()
}

async fn apps(client: &Client) -> Result<Vec<AppResponse>, Failure> {
    let (mut apps, mut cursor) = (Vec::new(), String::new());
    loop {
        let page: AppsResponse = client.ask(&format!("/v1/apps?limit=1000{cursor}"), TIMEOUT).await?;
        apps.extend(page.apps);
        match page.next {
            Some(next) if apps.len() < APPS_MAX => cursor = format!("&cursor={}", encode(&next)),
            _ => return Ok(apps),
        }
    }
}

/// The questions, and what their answers were, by kind.
struct QueryDriver {
    questions: Vec<(usize, String)>,
    answers: RefCell<[Responses; 3]>,
}

#[derive(Default)]
struct Responses {
    latencies: Latencies,
    bytes: u64,
    empty: u64,
}

impl Work for QueryDriver {
    fn request(&self, _: usize, index: usize, host: &str, head: &mut Vec<u8>) -> Bytes {
        let (_, path) = &self.questions[index % self.questions.len()];
        for part in ["GET ", path, " HTTP/1.1\r\nhost: ", host, "\r\n\r\n"] {
            head.extend_from_slice(part.as_bytes());
        }
        Bytes::new()
    }

    fn answer(&self, index: usize, answer: &Response, latency: Duration) -> Outcome {
        let (kind, path) = &self.questions[index % self.questions.len()];
        let answers = &mut self.answers.borrow_mut()[*kind];
        match answer.status {
            200 => {}
            // An hour between an app's first and last one need not have events.
            404 => answers.empty += 1,
            status => {
                let text = String::from_utf8_lossy(&answer.body);
                return Err(Failure::new(Exit::Failed, format!("GET {path} failed with status {status}: {text}")));
            }
        }
        answers.latencies.add(latency);
        answers.bytes += answer.body.len() as u64;
        Ok(())
    }
}

/// The result of a run.
#[derive(Debug, Serialize)]
struct Report {
    seconds: f64,
    questions_per_second: f64,
    latency: Summary,
    retries: u64,
    kinds: Vec<KindReport>,
}

#[derive(Debug, Serialize)]
struct KindReport {
    kind: &'static str,
    questions: usize,
    empty: u64,
    answer_bytes: f64,
    latency: Summary,
}

impl QueryDriver {
    fn report(self, elapsed: Duration, retries: u64) -> Report {
        let (mut all, mut kinds) = (Latencies::default(), Vec::new());
        for (kind, mut answers) in KINDS.into_iter().zip(self.answers.into_inner()) {
            let questions = answers.latencies.count();
            if questions > 0 {
                let answer_bytes = answers.bytes as f64 / questions as f64;
                let latency = answers.latencies.summary();
                kinds.push(KindReport { kind, questions, empty: answers.empty, answer_bytes, latency });
                all.append(answers.latencies);
            }
        }
        let seconds = elapsed.as_secs_f64().max(1e-6);
        Report { seconds, questions_per_second: all.count() as f64 / seconds, latency: all.summary(), retries, kinds }
    }
}

impl Report {
    fn text(&self, format: Format) -> String {
        measures(format, self, |row| {
            let queries = label(format, "queries", "questions");
            row(&format!("{queries}/s"), format!("{:.0}", self.questions_per_second));
            row("retries", self.retries.to_string());
            latency_rows(label(format, "query", "answer"), &self.latency, row);
            for kind in &self.kinds {
                row(&format!("{} {queries}", kind.kind), kind.questions.to_string());
                row(&format!("{} bytes", kind.kind), format!("{:.0}", kind.answer_bytes));
                row(&format!("{} p50 ms", kind.kind), format!("{:.2}", kind.latency.p50_ms));
                row(&format!("{} p99 ms", kind.kind), format!("{:.2}", kind.latency.p99_ms));
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mix_names_known_kinds_with_weights() {
        assert_eq!(mix("hour=1"), Ok(Mix([1.0, 0.0, 0.0])));
        assert_eq!(mix("summary=2,hours=0.5"), Ok(Mix([0.0, 0.5, 2.0])));
        for text in ["", "hour", "day=1", "hour=-1", "hour=0", "hour=x"] {
            assert!(mix(text).is_err(), "{text}");
        }
    }

    #[test]
    fn answers_are_counted_by_kind() {
        let driver = QueryDriver { questions: vec![(0, "/a".into()), (2, "/b".into())], answers: RefCell::default() };
        for (index, status) in [(0, 200), (1, 200), (2, 404)] {
            let answer = Response { status, body: Bytes::from_static(b"12345") };
            driver.answer(index, &answer, Duration::from_millis(3)).unwrap();
        }
        assert!(driver.answer(0, &Response { status: 400, body: Bytes::new() }, Duration::ZERO).is_err());
        let report = driver.report(Duration::from_secs(3), 0);
        assert_eq!(report.questions_per_second, 1.0);
        let kinds: Vec<_> = report.kinds.iter().map(|kind| (kind.kind, kind.questions, kind.empty)).collect();
        assert_eq!(kinds, [("hour", 2, 1), ("summary", 1, 0)]);
    }
}
