//! The kinds of incident, and how each is staged.

use crate::service::{Effect, Harm, Service, pod_at};
use hourmark_detect::Problem;
use hourmark_detect_testing::Random;
use hourmark_model::domain::LabelName;
use std::ops::Range;

/// All kinds. The sizes are ones that an on-call engineer wants to know of, whether or not the traffic suffices to find them.
pub const FAULTS: &[Fault] = &[
    Fault { name: "outage", place: Place::App, harm: Harm::Fail, sizes: &[0.6, 1.0] },
    Fault { name: "errors", place: Place::App, harm: Harm::Fail, sizes: &[0.1, 0.2] },
    Fault { name: "few-errors", place: Place::App, harm: Harm::Fail, sizes: &[0.02, 0.04] },
    Fault { name: "timeouts", place: Place::App, harm: Harm::Timeout, sizes: &[0.05, 0.3] },
    Fault { name: "slow", place: Place::App, harm: Harm::Slow, sizes: &[2.0, 4.0] },
    Fault { name: "slow-tail", place: Place::App, harm: Harm::Tail, sizes: &[0.02, 0.05] },
    Fault { name: "unauthorized", place: Place::App, harm: Harm::Reject, sizes: &[0.3, 0.9] },
    Fault { name: "rate-limited", place: Place::App, harm: Harm::Flood, sizes: &[0.4, 0.75] },
    Fault { name: "traffic-drop", place: Place::App, harm: Harm::Drop, sizes: &[0.5, 0.7, 1.0] },
    Fault { name: "new-service", place: Place::NewApp, harm: Harm::Fail, sizes: &[0.3, 0.8] },
    Fault { name: "route-errors", place: Place::Route, harm: Harm::Fail, sizes: &[0.1, 0.6] },
    Fault { name: "route-slow", place: Place::Route, harm: Harm::Slow, sizes: &[3.0, 8.0] },
    Fault { name: "route-unauthorized", place: Place::Route, harm: Harm::Reject, sizes: &[0.5, 1.0] },
    Fault { name: "route-stops", place: Place::Route, harm: Harm::Drop, sizes: &[0.9, 1.0] },
    Fault { name: "instance-errors", place: Place::Instance, harm: Harm::Fail, sizes: &[0.3, 1.0] },
    Fault { name: "instance-slow", place: Place::Instance, harm: Harm::Slow, sizes: &[3.0, 8.0] },
    Fault { name: "region-errors", place: Place::Region, harm: Harm::Fail, sizes: &[0.15, 0.6] },
    Fault { name: "region-slow", place: Place::Region, harm: Harm::Slow, sizes: &[2.5, 5.0] },
    Fault { name: "canary-errors", place: Place::Canary, harm: Harm::Fail, sizes: &[0.2, 0.6] },
    Fault { name: "canary-slow", place: Place::Canary, harm: Harm::Slow, sizes: &[3.0, 6.0] },
    Fault { name: "deploy-errors", place: Place::Deploy, harm: Harm::Fail, sizes: &[0.05, 0.2] },
    Fault { name: "deploy-slow", place: Place::Deploy, harm: Harm::Slow, sizes: &[2.0, 3.0] },
    Fault { name: "instance-in-deploy", place: Place::InstanceInDeploy, harm: Harm::Fail, sizes: &[0.3, 1.0] },
    Fault { name: "drift", place: Place::App, harm: Harm::Drift, sizes: &[2.0, 3.0] },
];

/// A kind of incident.
pub struct Fault {
    /// Its name in the output and for `--kind`.
    pub name: &'static str,
    /// Which requests it affects.
    pub place: Place,
    /// What happens to them.
    pub harm: Harm,
    /// The shares or factors that are tried.
    pub sizes: &'static [f64],
}

/// The cause of an incident.
#[derive(Clone, Copy, PartialEq)]
pub enum Place {
    /// All requests are alike.
    App,
    /// The same, and the app has no earlier events.
    NewApp,
    /// Any one of several routes, however small.
    Route,
    /// One pod.
    Instance,
    /// One of several regions.
    Region,
    /// A new version on one new pod, until it is rolled back.
    Canary,
    /// A new version that replaces all pods within five minutes, until it is rolled back.
    Deploy,
    /// One of several new pods of a good version, while that is rolled out.
    InstanceInDeploy,
}

impl Fault {
    /// Returns a service that has this incident and `rate` requests per minute at its start, and the group that is the cause.
    pub fn stage(&self, size: f64, rate: f64, during: Range<f64>, random: &mut Random) -> (Service, Option<usize>) {
        let mut service = Service::draw(rate, random);
        while (self.place == Place::Route && service.endpoints.len() < 2)
            || (self.place == Place::Region && service.regions < 2)
        {
            service = Service::draw(rate, random);
        }
        let Range { start, end } = during;
        service.peak_rate /= service.rhythm.at(start);
        let pod = random.pick(&service.slots)[0];
        let slots = if self.place == Place::Canary { 1 } else { service.slots.len() };
        let target = match self.place {
            Place::App => None,
            Place::NewApp => {
                service.disturb(0.0..start, None, Harm::Drop, 1.0);
                None
            }
            Place::Route => Some(random.pick(&service.endpoints).route),
            Place::Instance => Some(pod.instance),
            Place::Region => Some(pod.region),
            Place::Canary | Place::Deploy => {
                let version = service.add_label(LabelName::VERSION);
                service.deploy(version, slots, start..start + random.magnitude(0.1, 5.0), random);
                service.deploy(pod.version, slots, end..end, random);
                Some(version)
            }
            Place::InstanceInDeploy => {
                let version = service.add_label(LabelName::VERSION);
                let half = random.between(1.0, 6.0);
                service.deploy(version, slots, start - half..start + half, random);
                Some(pod_at(&service.slots[1], start).instance)
            }
        };
        service.effects.push(Effect { during, target, harm: self.harm, size, is_incident: true });
        (service, target)
    }

    /// Returns whether an incident with this problem counts as finding it.
    pub fn shows_as(&self, problem: Problem) -> bool {
        match problem {
            Problem::Failing => matches!(self.harm, Harm::Fail | Harm::Timeout),
            Problem::Rejecting => matches!(self.harm, Harm::Reject | Harm::Flood),
            Problem::Slower => matches!(self.harm, Harm::Slow | Harm::Tail | Harm::Drift | Harm::Timeout),
            Problem::Silent | Problem::Quieter => self.harm == Harm::Drop,
            Problem::Burning => false,
        }
    }
}
