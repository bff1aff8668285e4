//! Describes a simulated service: its routes, its pods, and what happens to them.
//!
//! Times are minutes since the Unix epoch, with a fraction. A route or label value is an index into [`Service::groups`].

use hourmark_detect::Group;
use hourmark_detect_testing::{Noise, Random};
use hourmark_model::domain::{Label, LabelName, Route};
use std::f64::consts::TAU;
use std::fmt;
use std::ops::Range;

/// The minutes of a day.
pub const DAY: u32 = 1440;
/// The first minute of the evaluated day, 2026-01-15.
pub const TODAY: u32 = 20_468 * DAY;
/// The traffic levels, in requests per minute.
pub const RATES: [f64; 4] = [20.0, 60.0, 200.0, 600.0];

/// An app.
pub struct Service {
    /// All routes and label values that it ever has.
    pub groups: Vec<Group>,
    /// Its routes.
    pub endpoints: Vec<Endpoint>,
    /// For each place behind the load balancer, its successive pods.
    pub slots: Vec<Vec<Pod>>,
    /// How many regions it has. Each has at least two slots.
    pub regions: usize,
    /// Its requests per minute at the daily peak.
    pub peak_rate: f64,
    /// Its traffic over a day.
    pub rhythm: Rhythm,
    /// What happens to it.
    pub effects: Vec<Effect>,
}

/// A route.
pub struct Endpoint {
    /// Its name.
    pub route: usize,
    /// Its fraction of the service's rate.
    pub share: f64,
    /// When it runs, if it is a job. Jobs ignore the rhythm.
    pub runs: Option<Vec<Range<f64>>>,
    /// The median of its log-normal response times.
    pub median_ms: f64,
    /// The standard deviation of their logarithm.
    pub spread: f64,
    /// The fraction of requests that take 3 to 10 times longer.
    pub tail_share: f64,
    /// The usual fraction of 5xx.
    pub error_share: f64,
    /// The usual fraction of 4xx.
    pub rejection_share: f64,
    /// Varies its rate, in addition to the service's noise.
    pub rate_noise: Noise,
    /// Varies its response times likewise.
    pub latency_noise: Noise,
}

/// A process that serves requests until the next pod of its slot starts.
#[derive(Clone, Copy)]
pub struct Pod {
    /// When it gets its first request.
    pub start: f64,
    /// Its name.
    pub instance: usize,
    /// Its region.
    pub region: usize,
    /// Its version.
    pub version: usize,
    /// Multiplies its response times.
    pub slowness: f64,
}

/// The traffic over a day.
pub enum Rhythm {
    /// A sine wave from 1 at the minute `peak` down to `low`.
    Wave { peak: f64, low: f64 },
    /// Nine hours from the minute `opening`, with ramps of 30 minutes, and `low` at other times.
    Office { opening: f64, low: f64 },
}

/// A temporary change of some requests.
#[derive(Clone)]
pub struct Effect {
    /// When.
    pub during: Range<f64>,
    /// The route or label value; `None` for all requests.
    pub target: Option<usize>,
    /// What changes.
    pub harm: Harm,
    /// Its share or factor.
    pub size: f64,
    /// Whether it should be reported.
    pub is_incident: bool,
}

/// What an effect does with its size.
#[derive(Clone, Copy, PartialEq)]
pub enum Harm {
    /// That share fails.
    Fail,
    /// That share fails after 10 s.
    Timeout,
    /// That share quickly gets a 401.
    Reject,
    /// Traffic triples, and that share quickly gets a 429.
    Flood,
    /// That share takes 5 s longer.
    Tail,
    /// It multiplies the response times.
    Slow,
    /// The same, but the factor grows evenly from 1.
    Drift,
    /// That share never arrives.
    Drop,
    /// It multiplies the traffic.
    Surge,
}

impl Service {
    /// Draws a healthy service.
    pub fn draw(peak_rate: f64, random: &mut Random) -> Service {
        let slots = random.integer(3..=10);
        let regions = random.integer(1..=slots / 2);
        let rhythm = Rhythm::Wave { peak: random.between(0.0, f64::from(DAY)), low: random.between(0.15, 0.7) };
        let mut service = Service {
            groups: Vec::new(),
            endpoints: Vec::new(),
            slots: Vec::new(),
            regions,
            peak_rate,
            rhythm,
            effects: Vec::new(),
        };

        let weights: Vec<f64> = (0..random.integer(1..=8)).map(|_| random.magnitude(1.0, 10.0)).collect();
        for weight in &weights {
            service.add_endpoint(weight / weights.iter().sum::<f64>(), None, random);
        }

        let version = service.add_label(LabelName::VERSION);
        let regions: Vec<_> =
            (0..regions).map(|_| (service.add_label(LabelName::REGION), random.magnitude(0.8, 1.25))).collect();
        for (region, slowness) in regions.into_iter().cycle().take(slots) {
            let instance = service.add_label(LabelName::INSTANCE);
            let slowness = slowness * random.magnitude(0.9, 1.1);
            service.slots.push(vec![Pod { start: 0.0, instance, region, version, slowness }]);
        }
        service
    }

    /// Draws another route.
    pub fn add_endpoint(&mut self, share: f64, runs: Option<Vec<Range<f64>>>, random: &mut Random) {
        let route = self.groups.len();
        let name = if runs.is_some() { format!("POST /job-{route}") } else { format!("GET /page-{route}") };
        self.groups.push(Group::Route(Route::new(&name).expect("the name is short ASCII")));
        self.endpoints.push(Endpoint {
            route,
            share,
            runs,
            median_ms: random.magnitude(15.0, 400.0),
            spread: random.between(0.3, 0.8),
            tail_share: random.magnitude(0.002, 0.02),
            error_share: random.magnitude(0.0001, 0.01),
            rejection_share: random.magnitude(0.002, 0.08),
            rate_noise: Noise::new(0.08, 10.0),
            latency_noise: Noise::new(0.05, 10.0),
        });
    }

    /// Returns a new value of a label.
    pub fn add_label(&mut self, name: &str) -> usize {
        let index = self.groups.len();
        self.groups.push(Group::Label(Label::new(name, &format!("{name}-{index}")).expect("the label is short ASCII")));
        index
    }

    /// Adds an effect that should not be reported.
    pub fn disturb(&mut self, during: Range<f64>, target: Option<usize>, harm: Harm, size: f64) {
        self.effects.push(Effect { during, target, harm, size, is_incident: false });
    }

    /// Replaces the pods of the first `slots` slots one by one, after all earlier deploys. Each new pod is slow at first.
    pub fn deploy(&mut self, version: usize, slots: usize, during: Range<f64>, random: &mut Random) {
        let warm_up_minutes = random.between(0.25, 1.0);
        let warm_up_factor = random.between(1.5, 3.0);
        for slot in 0..slots {
            let start = during.start + (during.end - during.start) * slot as f64 / slots as f64;
            let instance = self.add_label(LabelName::INSTANCE);
            let first = self.slots[slot][0];
            let slowness = first.slowness * random.magnitude(0.9, 1.1);
            self.slots[slot].push(Pod { start, instance, region: first.region, version, slowness });
            self.disturb(start..start + warm_up_minutes, Some(instance), Harm::Slow, warm_up_factor);
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} instances, {} regions, routes", self.slots.len(), self.regions)?;
        for Endpoint { share, median_ms, error_share, .. } in &self.endpoints {
            write!(f, " ({:.0}%, {median_ms:.0} ms, {:.2}% errors)", share * 100.0, error_share * 100.0)?;
        }
        Ok(())
    }
}

impl Rhythm {
    /// Returns the fraction of the peak rate at a time.
    pub fn at(&self, time: f64) -> f64 {
        let day = f64::from(DAY);
        let (low, height) = match *self {
            Rhythm::Wave { peak, low } => (low, 0.5 + 0.5 * (TAU * ((time - peak) / day).fract()).cos()),
            Rhythm::Office { opening, low } => {
                let open_minutes = (time - opening) % day;
                (low, (open_minutes.min(540.0 - open_minutes) / 30.0).clamp(0.0, 1.0))
            }
        };
        low + (1.0 - low) * height
    }
}

/// Returns the pod that serves a slot at a time.
pub fn pod_at(slot: &[Pod], time: f64) -> &Pod {
    slot.iter().rfind(|pod| pod.start <= time).expect("the first pod starts at 0")
}
