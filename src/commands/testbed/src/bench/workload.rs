//! The flags that describe the load, and the events that follow from them.

use cluster::environment::{SystemClock, WallClock};
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR, MS_PER_MINUTE, ResponseTime};
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_distr::{Distribution, StandardNormal, Zipf};

/// Events come up to so many ms after their time, as clocks differ and services send in batches.
const JITTER_MS: u64 = 2_000;

/// Limit for the hours by which a late event is late.
const LATE_HOURS_MAX: u64 = 3;

/// With `--routes`, one in this many requests fails.
const FAILURE_ONE_IN: u32 = 100;

/// With this generator, a seed gives the same load on every machine.
pub type Random = Xoshiro256PlusPlus;

/// Describes the events to generate.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Load")]
pub struct Workload {
    /// Number of events, such as 500k or 10M
    #[arg(long, value_name = "NUMBER", default_value = "5M", value_parser = count)]
    pub events: u64,
    /// Number of apps
    #[arg(long, value_name = "NUMBER", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub apps: u32,
    /// Zipf exponent: the traffic of the app with rank r is proportional to r^-EXPONENT; 0 gives all apps equal traffic
    #[arg(long, value_name = "EXPONENT", default_value_t = 1.1, value_parser = not_negative)]
    pub zipf: f64,
    /// Number of hours that the timestamps cover
    #[arg(long, value_name = "NUMBER", default_value_t = 24, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub hours: u32,
    /// First hour of the timestamps, in UTC [default: --hours before the current hour]
    #[arg(long, value_name = "YYYY-MM-DDThh", value_parser = hour)]
    pub first_hour: Option<Hour>,
    /// Put all timestamps in the minute before the run, like live traffic
    #[arg(long, conflicts_with_all = ["hours", "first_hour"])]
    pub live: bool,
    /// Number of routes per app. If it is not 0, each event also has a method, a route, a status and an error flag, and about
    /// 1% of the events are failures
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub routes: u16,
    /// Median response time in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 20.0, value_parser = positive)]
    pub median_ms: f64,
    /// Standard deviation of the logarithm of the response times, which are log-normal in steps of 0.01 ms
    #[arg(long, value_name = "SIGMA", default_value_t = 1.0, value_parser = not_negative)]
    pub sigma: f64,
    /// Fraction of events that arrive up to three hours late
    #[arg(long, value_name = "FRACTION", default_value_t = 0.001, value_parser = share)]
    pub late: f64,
    /// Send the events in random order instead of hour by hour
    #[arg(long)]
    pub shuffle: bool,
    /// Random seed. With the same seed, --prefix and --first-hour, the events are identical
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub seed: u64,
    /// Prefix of the app names [default: random, so that each run has its own apps]
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
}

/// Parses a number of events like `10M` or `500k`.
pub fn count(text: &str) -> Result<u64, String> {
    let (digits, unit) = match text.strip_suffix(['k', 'K']) {
        Some(digits) => (digits, 1_000),
        None => text.strip_suffix(['m', 'M']).map_or((text, 1), |digits| (digits, 1_000_000)),
    };
    let number = digits.parse::<u64>().ok().and_then(|number| number.checked_mul(unit));
    number.filter(|number| *number <= 1_000_000_000).ok_or_else(|| "expected a number up to 1000M, such as 500k".into())
}

/// Parses a number of events a second.
pub fn rate(text: &str) -> Result<u64, String> {
    let number = count(text).ok().filter(|number| *number > 0);
    number.ok_or_else(|| "expected a number from 1 to 1000M, such as 500k".into())
}

fn hour(text: &str) -> Result<Hour, String> {
    Hour::parse(text).ok_or_else(|| "expected an hour such as 2026-11-22T20".into())
}

fn number(text: &str, is_allowed: impl Fn(f64) -> bool, what: &str) -> Result<f64, String> {
    text.parse().ok().filter(|number: &f64| number.is_finite() && is_allowed(*number)).ok_or_else(|| what.to_owned())
}

fn not_negative(text: &str) -> Result<f64, String> {
    number(text, |number| (0.0..=100.0).contains(&number), "expected a number from 0 to 100")
}

fn positive(text: &str) -> Result<f64, String> {
    number(text, |number| number > 0.0 && number <= 1e9, "expected a number above 0 and at most 1e9")
}

/// Parses a share between 0 and 1.
pub fn share(text: &str) -> Result<f64, String> {
    number(text, |number| (0.0..=1.0).contains(&number), "expected a number from 0 to 1")
}

/// A generated event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event {
    /// The index of its app.
    pub app: u32,
    /// When it happened.
    pub time: EventTime,
    /// How long it took.
    pub value: ResponseTime,
    /// Its optional fields.
    pub request: Option<Request>,
}

/// The optional fields of a generated event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// The index of its route.
    pub route: u16,
    /// Whether it failed.
    pub has_failed: bool,
}

impl Request {
    /// The method, which depends only on the route.
    pub fn method(self) -> &'static str {
        if self.route % 4 == 3 { "POST" } else { "GET" }
    }

    /// The route template. The rules for IDs leave it unchanged.
    pub fn path(self) -> String {
        format!("/api/resource-{}/{{id}}", self.route)
    }

    /// The HTTP status.
    pub fn status(self) -> u64 {
        if self.has_failed { 500 } else { 200 }
    }
}

impl Workload {
    /// The names of the apps. `run` makes them unique to this run, unless the user gave a prefix.
    pub fn app_names(&self, run: u64) -> Vec<String> {
        let prefix = self.prefix.clone().unwrap_or_else(|| format!("b{:05x}", run & 0xf_ffff));
        let digits = self.apps.saturating_sub(1).to_string().len().max(4);
        (0..self.apps).map(|app| format!("{prefix}-{app:0digits$}")).collect()
    }

    /// The hours of all events that are not late.
    pub fn hours(&self) -> std::ops::Range<Hour> {
        let now = EventTime(WallClock::new(SystemClock).now_ms()).hour();
        let first = self.first_hour.unwrap_or(Hour(now.0.saturating_sub(self.hours)));
        first..Hour(first.0 + self.hours)
    }

    /// Returns the distribution of the traffic among `count` apps, at least one. It draws indexes from 0.
    pub fn ranks(&self, count: usize) -> impl Distribution<usize> + use<> {
        let zipf = Zipf::new(count as f64, self.zipf).expect("there are apps, and the exponent is not negative");
        zipf.map(move |rank| (rank as usize).clamp(1, count) - 1)
    }

    /// Generates `warm_up` events of the first hour, and then `count` events of all hours, in order unless shuffled. The
    /// latter do not depend on the former.
    pub fn events(&self, warm_up: u64, count: u64) -> impl Iterator<Item = Event> + use<> {
        let (mut random, mut random_before) = (Random::seed_from_u64(self.seed), Random::seed_from_u64(!self.seed));
        // Shuffled, so that an app's share does not depend on its name.
        let mut apps: Vec<u32> = (0..self.apps).collect();
        apps.shuffle(&mut random);
        let ranks = self.ranks(apps.len());
        let (start, span) = if self.live {
            (WallClock::new(SystemClock).now_ms().saturating_sub(MS_PER_MINUTE), MS_PER_MINUTE)
        } else {
            (self.hours().start.start().0, u64::from(self.hours) * MS_PER_HOUR)
        };
        let workload = self.clone();
        (0..warm_up + count).map(move |index| {
            let (random, in_order) = match index.checked_sub(warm_up) {
                Some(index) => (&mut random, index as f64 / count as f64),
                None => (&mut random_before, index as f64 / warm_up as f64 / f64::from(workload.hours)),
            };
            let progress = if workload.shuffle { random.random() } else { in_order };
            let jitter = random.random_range(0..JITTER_MS);
            let is_late = random.random_bool(workload.late);
            let delay = if is_late { random.random_range(0..LATE_HOURS_MAX * MS_PER_HOUR) } else { jitter };
            let time = EventTime((start + (progress * span as f64) as u64).saturating_sub(delay).max(start));
            let hundredths =
                workload.median_ms * 100.0 * (workload.sigma * random.sample::<f64, _>(StandardNormal)).exp();
            let value = ResponseTime((hundredths.min(1e13) as u64 * 10_000).min(ResponseTime::MAX.0));
            let app = apps[ranks.sample(random)];
            let request = (workload.routes > 0).then(|| Request {
                route: random.random_range(0..workload.routes),
                has_failed: random.random_ratio(1, FAILURE_ONE_IN),
            });
            Event { app, time, value, request }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args as _, FromArgMatches as _};

    fn workload(arguments: &[&str]) -> Workload {
        let command = Workload::augment_args(clap::Command::new("bench").no_binary_name(true));
        Workload::from_arg_matches(&command.get_matches_from(arguments)).unwrap()
    }

    #[test]
    fn the_same_seed_gives_the_same_events_in_the_hours_asked_for() {
        let workload = workload(&["--first-hour", "2026-01-05T10", "--hours", "2", "--apps", "5"]);
        let events: Vec<_> = workload.events(0, 10_000).collect();
        assert_eq!(events, workload.events(0, 10_000).collect::<Vec<_>>());
        let hours = workload.hours();
        assert!(events.iter().all(|event| hours.contains(&event.time.hour()) && event.app < 5));
        assert!(events.windows(2).filter(|pair| pair[1].time.0 + JITTER_MS < pair[0].time.0).count() > 2, "late ones");
        assert_eq!(workload.app_names(0x12345)[4], "b12345-0004");
    }

    #[test]
    fn what_is_measured_covers_all_hours_whatever_came_before() {
        let workload = workload(&["--first-hour", "2026-01-05T10", "--hours", "24", "--late", "0"]);
        let hour = |event: &Event| event.time.hour().0 - workload.hours().start.0;
        let events: Vec<_> = workload.events(24_000, 24_000).collect();
        assert!(events[..24_000].iter().all(|event| hour(event) == 0));
        assert_eq!(events[24_000..], workload.events(0, 24_000).collect::<Vec<_>>());
        for (own, events) in (0..).zip(events[24_000..].chunks(1000)) {
            let is_own = |event: &&Event| hour(event) == own;
            assert!(events.iter().filter(is_own).count() > 950, "those of hour {own}, but for a jitter of seconds");
        }
    }

    #[test]
    fn live_events_span_a_minute_and_have_routes_only_on_request() {
        assert!(workload(&[]).events(0, 100).all(|event| event.request.is_none()));
        let events: Vec<_> = workload(&["--live", "--routes", "3"]).events(1000, 9000).collect();
        let times = events.iter().map(|event| event.time.0);
        assert!(times.clone().max().unwrap() - times.min().unwrap() <= MS_PER_MINUTE);
        let requests = events.iter().map(|event| event.request.unwrap());
        assert_eq!(requests.clone().map(|request| request.route).max(), Some(2));
        assert!((50..200).contains(&requests.filter(|request| request.has_failed).count()));
    }

    #[test]
    fn the_traffic_of_an_app_falls_with_its_rank() {
        for (exponent, expected) in [("0", [3_667; 3]), ("1", [2_000, 3_000, 6_000]), ("100", [0, 0, 11_000])] {
            let mut counts = [0_u32; 3];
            workload(&["--apps", "3", "--zipf", exponent])
                .events(0, 11_000)
                .for_each(|event| counts[event.app as usize] += 1);
            counts.sort_unstable();
            assert!(counts.iter().zip(expected).all(|(count, expected)| count.abs_diff(expected) < 250), "{counts:?}");
        }
    }

    #[test]
    fn counts_have_units() {
        assert_eq!(count("10M"), Ok(10_000_000));
        assert_eq!(count("500k"), Ok(500_000));
        assert_eq!(count("7"), Ok(7));
        for text in ["", "M", "-1", "1.5M", "2000M"] {
            assert!(count(text).is_err(), "{text}");
        }
    }
}
