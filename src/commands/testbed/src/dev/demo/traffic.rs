//! Generates the shop's requests. They depend only on the second and on when the demo started, so history and live traffic agree.

use super::shop::{Route, SERVICES, Service, WORKER};
use hourmark_model::domain::{Details, Event, EventTime, Outcome, OutcomeKind, ResponseTime, Weight};
use rand::rngs::Xoshiro256PlusPlus as Random;
use rand::{RngExt as _, SeedableRng as _};
use rand_distr::StandardNormal;
use std::f64::consts::TAU;
use std::num::NonZeroU16;
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

/// Times in this module are seconds since the Unix epoch.
pub const MINUTE: u64 = 60;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;

/// How old the staged incident is when the demo starts.
pub const INCIDENT_AGE: u64 = 10 * MINUTE;
/// How long the staged incident lasts.
pub const INCIDENT_LENGTH: u64 = 45 * MINUTE;
/// How often the staged incident returns. It must stay rare, or it would become the usual behavior.
pub const INCIDENT_PERIOD: u64 = 5 * HOUR;

/// Faster requests have no trace, unless they fail.
const TRACED_MIN: ResponseTime = ResponseTime(100_000_000);

/// Sampled history has the requests of one second in this many. The number divides a minute, so that minutes have equal shares.
const SAMPLING: Weight = Weight(NonZeroU16::new(10).expect("it is not zero"));

/// How many instances each service has. Each of them adds to the load time.
const INSTANCES: u64 = 2;
/// A deploy reaches each instance this long after the one before.
const ROLLOUT_STEP: u64 = MINUTE;

/// The instance that serves a request, and the version that it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    service: &'static str,
    /// From 0.
    index: u64,
    /// How many regular deploys it has had. All of them are good.
    minor: u64,
    /// Only search has patches. An odd one starts the staged incident, and the next one fixes it.
    patch: u64,
}

impl Instance {
    /// Returns the value of the label `instance`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.service, self.index + 1)
    }

    /// Returns the value of the label `version`.
    pub fn version(&self) -> String {
        format!("1.{}.{}", self.minor, self.patch)
    }
}

/// The traffic of one run of the demo.
pub struct Traffic {
    /// When the staged incident first begins.
    onset: u64,
    /// Earlier requests are sampled.
    sampled_before: u64,
}

/// What is wrong with a route.
#[derive(Clone, Copy)]
enum Fault {
    /// Requests take this many times as long.
    Slow(f64),
    /// This share of the requests fails quickly.
    Failing(f64),
    /// This share fails because a call does.
    Dependent(f64),
}

impl Traffic {
    /// Returns the traffic of a demo that starts at `now`.
    pub fn starting_at(now: u64) -> Traffic {
        Traffic { onset: now - now % MINUTE - INCIDENT_AGE, sampled_before: 0 }
    }

    /// Returns the same traffic, but with only a weighted sample of the requests before `second`.
    pub fn sampled_before(self, second: u64) -> Traffic {
        Traffic { sampled_before: second, ..self }
    }

    /// Returns the requests of one second.
    pub fn events(&self, second: u64) -> impl Iterator<Item = (Event<'static>, Instance)> {
        let load = load(second);
        let services = if self.has_requests(second) { SERVICES } else { &[] };
        services.iter().zip(0..).flat_map(move |(service, number)| {
            let mut random = random_at(second, number);
            let drift = drift(second, number);
            let count = (service.night_rate / 60.0 * load * (1.0 + 0.08 * drift) + random.random::<f64>()) as u32;
            // A busy service is a little slower.
            let slowdown = 0.85 + 0.1 * load + 0.05 * drift;
            (0..count).map(move |turn| {
                let instance = self.instance(service, number, (second + u64::from(turn)) % INSTANCES, second);
                (self.request(service, instance, second, slowdown, &mut random), instance)
            })
        })
    }

    fn has_requests(&self, second: u64) -> bool {
        // The sampled second moves within its block, because instances take turns by the second.
        let block = u64::from(SAMPLING.get());
        second >= self.sampled_before || second % block == second / block % block
    }

    /// `number`: the position of `service` in [`SERVICES`].
    fn instance(&self, service: &Service, number: u64, index: u64, second: u64) -> Instance {
        let second = second - index * ROLLOUT_STEP;
        // The services deploy about once a day, each at its own times.
        let minor = (second + 30 * DAY).saturating_sub(self.onset) / ((21 + 2 * number) * HOUR);
        let age = second.checked_sub(self.onset).filter(|_| service.name == "search");
        let patch =
            age.map_or(0, |age| 2 * (age / INCIDENT_PERIOD) + 1 + u64::from(age % INCIDENT_PERIOD >= INCIDENT_LENGTH));
        Instance { service: service.name, index, minor, patch }
    }

    fn request(
        &self,
        service: &Service,
        instance: Instance,
        second: u64,
        slowdown: f64,
        random: &mut Random,
    ) -> Event<'static> {
        let route = pick(service.routes, random.random());
        let (status, median_ms) = response(route, self.fault(instance, route, second), random);
        let tail = if random.random_bool(0.012) { random.random_range(2.0..6.0) } else { 1.0 };
        let ms = median_ms * slowdown * tail * (0.35 * random.sample::<f64, _>(StandardNormal)).exp();
        Event::new(
            service.name,
            EventTime(second * 1000 + random.random_range(0..1000)),
            // Steps of 10 µs keep batches small.
            ResponseTime((ms * 100.0) as u64 * 10_000),
            Details {
                method: route.method,
                route: route.path,
                outcome: Outcome::new((service.name != WORKER).then_some(status.into()), Some(status >= 500)),
                weight: if second < self.sampled_before { SAMPLING } else { Weight::ONE },
            },
        )
    }

    fn fault(&self, instance: Instance, route: &Route, second: u64) -> Option<Fault> {
        let is_staged = second.checked_sub(self.onset).is_some_and(|age| age % INCIDENT_PERIOD < INCIDENT_LENGTH);
        let is_past = |ago: u64, length: u64| (self.onset - ago..self.onset - ago + length).contains(&second);
        match (instance.service, route.path) {
            ("checkout", "/orders") | ("storefront", "/buy") if is_staged => Some(Fault::Dependent(0.45)),
            ("search", "/search") if instance.patch % 2 == 1 => Some(Fault::Slow(6.0)),
            ("payments", "/charges") if is_staged && instance.index == 1 => Some(Fault::Failing(0.95)),
            ("shipping", "/rates") if is_past(15 * HOUR, 50 * MINUTE) => Some(Fault::Slow(4.0)),
            ("inventory", _) if is_past(3 * DAY + 7 * HOUR, 25 * MINUTE) => Some(Fault::Failing(0.4)),
            _ => None,
        }
    }
}

/// Returns the trace ID and the error message of a request. Like a tail sampler, the shop traces only failed and slow requests.
pub fn annotation(event: &Event<'_>) -> Option<(String, String)> {
    let id = || xxh3_128_with_seed(&event.time.0.to_le_bytes(), event.response_time.0);
    let outcome = event.details.outcome;
    let message = match (event.app_id, outcome.status().unwrap_or_default()) {
        (WORKER, _) if outcome.kind() == Some(OutcomeKind::Error) => {
            "SMTPServerDisconnected: connection closed".to_owned()
        }
        ("payments", 503) => "RuntimeError: signing key has expired".to_owned(),
        ("checkout", 502) => "HTTPError: payments responded with 503".to_owned(),
        (_, 502) => "Error: checkout responded with 502".to_owned(),
        (_, 503) => "PoolError: no database connection is available".to_owned(),
        (_, 500) => format!("ConnectionResetError: connection to 10.0.3.{}:5432 was reset", 10 + id() % 3),
        _ if event.response_time < TRACED_MIN => return None,
        _ => String::new(),
    };
    Some((format!("{:032x}", id()), message))
}

/// Returns the status of a request, and the median response time of requests like it.
fn response(route: &Route, fault: Option<Fault>, random: &mut Random) -> (u16, f64) {
    let median_ms = match fault {
        Some(Fault::Failing(share)) if random.random_bool(share) => {
            return (if random.random_bool(0.8) { 503 } else { 500 }, 4.0);
        }
        Some(Fault::Dependent(share)) if random.random_bool(share) => return (502, route.median_ms / 4.0),
        Some(Fault::Slow(factor)) => route.median_ms * factor,
        _ => route.median_ms,
    };
    let (client_status, client_share) = route.client_error;
    if random.random_bool(0.001) {
        (500, median_ms)
    } else if random.random_bool(client_share) {
        (client_status, median_ms / 3.0)
    } else if random.random_bool(route.cached) {
        (if random.random_bool(0.25) { 304 } else { route.status }, median_ms / 15.0)
    } else {
        (route.status, median_ms)
    }
}

/// Picks a route by its share. `chance`: 0 to 1.
fn pick(routes: &[Route], mut chance: f64) -> &Route {
    let found = routes.iter().find(|route| {
        chance -= route.share;
        chance < 0.0
    });
    found.unwrap_or(&routes[0])
}

/// Returns the traffic relative to the night: 1 at 03:00 UTC, and about 2 at 15:00 UTC, with most on weekends.
fn load(second: u64) -> f64 {
    let wave = |period: u64, peak: u64| (((second - peak) % period) as f64 / period as f64 * TAU).cos();
    // The epoch began on a Thursday.
    let weekly = 1.0 + 0.25 * wave(7 * DAY, 3 * DAY);
    1.0 + weekly * (1.0 + wave(DAY, 15 * HOUR)) / 2.0
}

/// Returns a number from -1 to 1 that wanders slowly, so that no two services or days look alike.
fn drift(second: u64, service: u64) -> f64 {
    const STEP: u64 = 40 * MINUTE;
    let at = |step| random_at(step, service).random_range(-1.0..1.0_f64);
    let progress = (second % STEP) as f64 / STEP as f64;
    at(second / STEP) * (1.0 - progress) + at(second / STEP + 1) * progress
}

/// Returns the random numbers of a service at a time.
fn random_at(time: u64, service: u64) -> Random {
    Random::seed_from_u64(xxh3_64_with_seed(&time.to_le_bytes(), service))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::ops::Range;

    /// 2026-11-22T03:00:00Z, when traffic is lowest.
    const NIGHT: u64 = 1_795_316_400;

    fn events(seconds: Range<u64>) -> Vec<Event<'static>> {
        let traffic = Traffic::starting_at(NIGHT);
        seconds.flat_map(|second| traffic.events(second)).map(|(event, _)| event).collect()
    }

    /// Returns the routes that fail, or are far slower than they should be, in the ten minutes from `start`.
    fn troubled(start: u64) -> Vec<String> {
        let all = events(start..start + 10 * MINUTE);
        let mut found = Vec::new();
        for service in SERVICES {
            for route in service.routes {
                let own =
                    || all.iter().filter(|event| event.app_id == service.name && event.details.route == route.path);
                let slow = own().filter(|event| event.response_time.as_ms() > 2.5 * route.median_ms).count();
                let failed = own().filter(|event| event.details.outcome.status() >= Some(500)).count();
                for (problem, count) in [("slow", slow), ("failing", failed)] {
                    if count * 5 > own().count() {
                        found.push(format!("{} {} {problem}", service.name, route.path));
                    }
                }
            }
        }
        found
    }

    #[test]
    fn events_depend_only_on_their_second() {
        let whole = events(NIGHT - MINUTE..NIGHT + MINUTE);
        assert_eq!(whole, [events(NIGHT - MINUTE..NIGHT), events(NIGHT..NIGHT + MINUTE)].concat());
        assert!(whole.is_sorted_by_key(|event| event.time.0 / 1000));
        assert!(events(NIGHT..NIGHT + 1).iter().all(|event| event.time.0 / 1000 == NIGHT));
    }

    #[test]
    fn a_sample_stands_for_the_requests_of_every_instance() {
        let requests = |traffic: Traffic| {
            let mut requests = std::collections::BTreeMap::<_, f64>::new();
            for (event, instance) in (NIGHT - 3 * HOUR..NIGHT - HOUR).flat_map(|second| traffic.events(second)) {
                *requests.entry(instance.name()).or_default() += f64::from(event.details.weight.get());
            }
            requests
        };
        let sampled = requests(Traffic::starting_at(NIGHT).sampled_before(NIGHT));
        for (instance, all) in requests(Traffic::starting_at(NIGHT)) {
            assert!((sampled[&instance] / all - 1.0).abs() < 0.15, "{instance}: {} of {all}", sampled[&instance]);
        }
    }

    #[test]
    fn every_service_is_busy_at_night_and_busier_by_day() {
        let night = events(NIGHT - 15 * MINUTE..NIGHT + 15 * MINUTE);
        let day = events(NIGHT + 12 * HOUR..NIGHT + 12 * HOUR + 30 * MINUTE);
        for service in SERVICES {
            let rate = |events: &[Event<'_>]| events.iter().filter(|event| event.app_id == service.name).count() / 30;
            assert!(rate(&night) >= 30 && 2 * rate(&day) > 3 * rate(&night), "{}", service.name);
            let shares: f64 = service.routes.iter().map(|route| route.share).sum();
            assert!((shares - 1.0).abs() < 1e-9, "{}", service.name);
        }
    }

    #[test]
    fn the_incident_has_begun_at_the_start_and_ends_and_returns() {
        let onset = NIGHT - INCIDENT_AGE;
        for start in [onset, onset + INCIDENT_LENGTH - 10 * MINUTE, onset + INCIDENT_PERIOD] {
            assert_eq!(
                troubled(start),
                [
                    "storefront /buy failing",
                    "search /search slow",
                    "checkout /orders failing",
                    "payments /charges failing"
                ]
            );
        }
        for start in [onset - 10 * MINUTE, onset + INCIDENT_LENGTH, onset - INCIDENT_PERIOD, onset - 7 * DAY] {
            assert_eq!(troubled(start), [""; 0]);
        }
    }

    #[test]
    fn the_incident_begins_and_ends_with_a_deploy_of_search() {
        let traffic = Traffic::starting_at(NIGHT);
        let running = |start: u64| {
            let all = (start..start + MINUTE).flat_map(|second| traffic.events(second)).map(|(_, instance)| instance);
            let own: BTreeSet<_> = all.filter(|instance| instance.service == "search").collect();
            own.iter().map(|instance| format!("{} {}", instance.name(), instance.version())).collect::<Vec<_>>()
        };
        assert_eq!(running(NIGHT - 2 * DAY), ["search-1 1.29.0", "search-2 1.29.0"]);
        assert_eq!(running(NIGHT - INCIDENT_AGE), ["search-1 1.31.1", "search-2 1.31.0"]);
        assert_eq!(running(NIGHT), ["search-1 1.31.1", "search-2 1.31.1"]);
        assert_eq!(running(NIGHT + HOUR), ["search-1 1.31.2", "search-2 1.31.2"]);
    }

    #[test]
    fn the_history_has_two_other_incidents() {
        assert_eq!(troubled(NIGHT - 15 * HOUR), ["shipping /rates slow"]);
        let failing = ["inventory /stock/{id} failing", "inventory /reservations failing"];
        assert_eq!(troubled(NIGHT - 3 * DAY - 7 * HOUR), failing);
    }
}
