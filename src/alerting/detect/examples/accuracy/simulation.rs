//! Generates the requests of a service minute by minute, and shows them to the detector as they happen.

use crate::irregularity::Irregularity;
use crate::service::{Effect, Endpoint, Harm, Pod, Service, pod_at};
use crate::watch::Watch;
use hourmark_detect_testing::{Noise, Random};
use hourmark_model::domain::{AppId, EventTime, MS_PER_MINUTE, Minute, NS_PER_MS, Outcome, ResponseTime};
use std::ops::Range;

/// A running service. Its minutes must be generated in ascending order.
pub struct Simulation {
    /// The service.
    pub service: Service,
    /// The detector.
    pub watch: Watch,
    /// The times of the requests that an incident has changed or removed.
    pub affected: Vec<f64>,
    app: AppId,
    random: Random,
    /// Each has a fast part, and a slow part that makes days differ.
    noise: Factors<[Noise; 2]>,
    irregularity: Option<Irregularity>,
    /// A buffer for the events of each group.
    batches: Vec<Vec<(Outcome, ResponseTime)>>,
}

/// What all simulations of a run share.
pub struct World {
    /// The vetoes of the detector.
    pub vetoes: hourmark_detect::Vetoes,
    /// Selects the services and their traffic.
    pub seed: u64,
    /// The days of history before the evaluated day.
    pub history_days: u32,
    /// Whether services have an [`Irregularity`].
    pub is_bursty: bool,
}

#[derive(Clone, Copy)]
struct Factors<T> {
    rate: T,
    latency: T,
    errors: T,
    rejections: T,
}

struct Request {
    time: f64,
    groups: [usize; 4],
    status: u64,
    duration_ms: f64,
    is_dropped: bool,
}

impl Simulation {
    /// Starts without events.
    pub fn new(service: Service, world: &World, mut random: Random) -> Simulation {
        let mut draw = |low: f64, high: f64| {
            [Noise::new(random.between(low, high), random.magnitude(3.0, 20.0)), Noise::new(low, 600.0)]
        };
        let noise = Factors {
            rate: draw(0.05, 0.15),
            latency: draw(0.04, 0.12),
            errors: draw(0.2, 0.6),
            rejections: draw(0.1, 0.3),
        };
        let app = AppId::new("service").expect("the name is short ASCII");
        let batches = vec![Vec::new(); service.groups.len()];
        Simulation {
            service,
            watch: Watch::start(world.vetoes.clone()),
            affected: Vec::new(),
            app,
            random,
            noise,
            irregularity: world.is_bursty.then(Irregularity::new),
            batches,
        }
    }

    /// Generates history, without rounds.
    pub fn fill(&mut self, minutes: Range<u32>) {
        for minute in minutes {
            let requests = self.requests(f64::from(minute));
            self.record(Minute(minute), requests.iter());
        }
    }

    /// Generates live traffic, with a round at a random second of each minute.
    pub fn evaluate(&mut self, minutes: Range<u32>) {
        for minute in minutes {
            let requests = self.requests(f64::from(minute));
            let now = f64::from(minute) + self.random.between(0.0, 1.0);
            self.record(Minute(minute), requests.iter().filter(|request| request.time < now));
            self.watch.round(event_time(now));
            self.record(Minute(minute), requests.iter().filter(|request| request.time >= now));
        }
    }

    /// Returns the requests of a minute, sorted by status.
    fn requests(&mut self, minute: f64) -> Vec<Request> {
        let Simulation { service, random, noise, irregularity, affected, .. } = self;
        let load = service.rhythm.at(minute);
        let mut step = |parts: &mut [Noise; 2]| parts[0].at(minute, random) * parts[1].at(minute, random);
        let mut shared = Factors {
            rate: step(&mut noise.rate) * service.peak_rate,
            latency: step(&mut noise.latency) * (0.8 + 0.3 * load),
            errors: step(&mut noise.errors),
            rejections: step(&mut noise.rejections),
        };
        if let Some(irregularity) = irregularity {
            shared.rate *= irregularity.traffic(minute, shared.rate * load, random);
            shared.latency *= irregularity.latency(minute, random);
        }
        let overlaps = |span: &Range<f64>| span.start < minute + 1.0 && minute < span.end;
        let effects: Vec<&Effect> = service.effects.iter().filter(|effect| overlaps(&effect.during)).collect();
        // All of the minute gets the higher rate, and `Request::apply` drops the surplus outside of the effect.
        let surge: f64 = effects.iter().copied().map(surge_of).product();

        let mut requests = Vec::new();
        for endpoint in &mut service.endpoints {
            let (span, load) = match endpoint.runs.as_ref().map(|runs| runs.iter().find(|run| overlaps(run))) {
                None => (minute..minute + 1.0, load),
                Some(Some(run)) => (run.start.max(minute)..run.end.min(minute + 1.0), 1.0),
                Some(None) => continue,
            };
            let own = Factors {
                rate: shared.rate * load * surge * endpoint.share * endpoint.rate_noise.at(minute, random),
                latency: shared.latency * endpoint.latency_noise.at(minute, random),
                ..shared
            };
            let mut time = span.start + random.exponential() / own.rate;
            while time < span.end {
                let slot: &Vec<Pod> = random.pick(&service.slots);
                let mut request = Request::draw(time, endpoint, pod_at(slot, time), own, random);
                for effect in &effects {
                    if request.apply(effect, random) && effect.is_incident {
                        affected.push(time);
                    }
                }
                if !request.is_dropped {
                    requests.push(request);
                }
                time += random.exponential() / own.rate;
            }
        }
        requests.sort_unstable_by_key(|request| request.status);
        requests
    }

    fn record<'a>(&mut self, minute: Minute, requests: impl Iterator<Item = &'a Request>) {
        let mut all = Vec::new();
        for request in requests {
            let time = ResponseTime((request.duration_ms * NS_PER_MS as f64) as u64);
            let event = (Outcome::new(Some(request.status), None), time);
            all.push(event);
            for group in request.groups {
                self.batches[group].push(event);
            }
        }
        self.watch.memory.record_in(&self.app, None, minute, &all);
        for (group, batch) in self.service.groups.iter().zip(&mut self.batches) {
            self.watch.memory.record_in(&self.app, Some(group), minute, batch);
            batch.clear();
        }
    }
}

impl Request {
    fn draw(time: f64, endpoint: &Endpoint, pod: &Pod, factors: Factors<f64>, random: &mut Random) -> Request {
        let groups = [endpoint.route, pod.instance, pod.region, pod.version];
        let tail = if random.chance(endpoint.tail_share) { random.magnitude(3.0, 10.0) } else { 1.0 };
        let duration_ms =
            endpoint.median_ms * pod.slowness * factors.latency * tail * (endpoint.spread * random.normal()).exp();
        let mut request = Request { time, groups, status: 200, duration_ms, is_dropped: false };
        if random.chance(endpoint.error_share * factors.errors) {
            request.status = 500;
        } else if random.chance(endpoint.rejection_share * factors.rejections) {
            request.reject(*random.pick(&[400, 401, 404]));
        }
        request
    }

    /// Applies an effect, and returns whether that hit this request.
    fn apply(&mut self, effect: &Effect, random: &mut Random) -> bool {
        let Range { start, end } = effect.during;
        if !effect.during.contains(&self.time) || effect.target.is_some_and(|target| !self.groups.contains(&target)) {
            self.is_dropped |= !random.chance(1.0 / surge_of(effect));
            return false;
        }
        match effect.harm {
            Harm::Surge => {}
            Harm::Slow => self.duration_ms *= effect.size,
            Harm::Drift => self.duration_ms *= 1.0 + (effect.size - 1.0) * (self.time - start) / (end - start),
            _ if !random.chance(effect.size) => return false,
            Harm::Fail => self.status = 502,
            Harm::Timeout => {
                self.status = 504;
                self.duration_ms = 10_000.0;
            }
            Harm::Reject => self.reject(401),
            Harm::Flood => self.reject(429),
            Harm::Tail => self.duration_ms += 5000.0,
            Harm::Drop => self.is_dropped = true,
        }
        true
    }

    fn reject(&mut self, status: u64) {
        self.status = status;
        self.duration_ms *= 0.1;
    }
}

/// Converts a time of the simulation.
pub fn event_time(minutes: f64) -> EventTime {
    EventTime((minutes * MS_PER_MINUTE as f64) as u64)
}

/// Converts to a time of the simulation.
pub fn minutes_of(time: EventTime) -> f64 {
    time.0 as f64 / MS_PER_MINUTE as f64
}

fn surge_of(effect: &Effect) -> f64 {
    match effect.harm {
        Harm::Surge => effect.size,
        Harm::Flood => 3.0,
        _ => 1.0,
    }
}
