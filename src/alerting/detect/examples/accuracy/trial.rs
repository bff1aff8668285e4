//! Runs one staged incident, and scores what the detector has made of it.

use crate::faults::{Fault, Place};
use crate::service::{DAY, Harm, Service, TODAY, pod_at};
use crate::simulation::{Simulation, World, event_time, minutes_of};
use crate::watch::describe;
use hourmark_detect::Incident;
use hourmark_detect_testing::Random;

/// Each day has events from this long before the incident's time of day.
const BEFORE_MINUTES: u32 = 240;
/// Earlier days have events for at least this long after it.
const AFTER_MINUTES: u32 = 120;
/// Rounds begin this long before the incident, and end this long after it.
const MARGIN_MINUTES: u32 = 20;

/// One incident of one service.
#[derive(Clone, Copy)]
pub struct Trial {
    /// Its kind.
    pub fault: &'static Fault,
    /// One of that kind's sizes.
    pub size: f64,
    /// The service's requests per minute at its start.
    pub rate: f64,
    /// Distinguishes repetitions.
    pub number: usize,
}

/// The result of a trial.
pub struct Score {
    /// The trial.
    pub trial: Trial,
    /// The requests that were changed or removed in the first five minutes.
    pub affected: usize,
    /// The first incident with a fitting problem that opened while the fault lasted.
    pub found: Option<Found>,
    /// The number of other incidents.
    pub extra: usize,
    /// A line for each mistake.
    pub mistakes: Vec<String>,
}

/// How well an incident was reported.
#[derive(Clone, Copy)]
pub struct Found {
    /// From the start of the fault to the opening.
    pub delay_minutes: f64,
    /// The cause at the opening.
    pub cause: Cause,
    /// When it closed.
    pub closing: Closing,
}

/// How a reported cause compares with the real one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Cause {
    /// They are the same, or there is none and none was named.
    Right,
    /// None was named, or the only pod of a bad version was.
    Vague,
    /// Anything else was named.
    Wrong,
}

/// When an incident closed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Closing {
    /// While the fault lasted.
    Early,
    /// Within [`MARGIN_MINUTES`] after it.
    AfterRecovery,
    /// Not by then.
    Overdue,
}

impl Trial {
    /// Simulates and scores it.
    pub fn run(self, world: &World) -> Score {
        let World { seed, history_days, .. } = *world;
        let name = format!("{} {} at {}/min #{}", self.fault.name, self.size, self.rate, self.number);
        let mut random = Random::named(&format!("{seed} {name}"));
        let start = f64::from(TODAY) + random.between(0.0, f64::from(DAY));
        let minutes = if self.fault.harm == Harm::Drift { 360.0 } else { random.magnitude(20.0, 90.0) };
        let end = start + minutes;
        let (service, target) = self.fault.stage(self.size, self.rate, start..end, &mut random);
        let mut simulation = Simulation::new(service, world, random);
        self.simulate(&mut simulation, start as u32, end as u32, history_days);

        let Simulation { service, watch, affected, .. } = simulation;
        let affected = affected.iter().filter(|time| **time < start + 5.0).count();
        let mut others = watch.incidents;
        let fits = |incident: &Incident| {
            self.fault.shows_as(incident.finding.problem) && (start..end).contains(&minutes_of(incident.opened))
        };
        let incident = others.iter().position(fits).map(|place| others.remove(place));
        let found = incident.as_ref().map(|incident| Found {
            delay_minutes: minutes_of(incident.opened) - start,
            cause: judge_cause(incident, &service, target),
            closing: match incident.closure {
                Some(closure) if minutes_of(closure.closed) < end => Closing::Early,
                Some(_) => Closing::AfterRecovery,
                None => Closing::Overdue,
            },
        });

        let cause = target.map(|target| &service.groups[target]);
        let staged = format!(
            "{name}, {affected} affected, from {} for {minutes:.0} min, cause {cause:?}, {service}",
            event_time(start)
        );
        let mut mistakes: Vec<String> =
            others.iter().map(|other| format!("extra: {staged} => {}", describe(other))).collect();
        match found.map(Found::flaws).zip(incident) {
            None => mistakes.push(format!("missed: {staged}")),
            Some((flaws, _)) if flaws.is_empty() => {}
            Some((flaws, incident)) => {
                mistakes.push(format!("{}: {staged} => {}", flaws.join(", "), describe(&incident)))
            }
        }
        Score { trial: self, affected, found, extra: others.len(), mistakes }
    }

    fn simulate(self, simulation: &mut Simulation, start: u32, end: u32, history_days: u32) {
        if self.fault.place != Place::NewApp {
            let last = AFTER_MINUTES + if self.fault.harm == Harm::Drift { end } else { start };
            for days in (1..=history_days).rev() {
                simulation.fill(start - BEFORE_MINUTES - days * DAY..last - days * DAY);
            }
            simulation.fill(start - BEFORE_MINUTES..start - MARGIN_MINUTES);
        }
        simulation.evaluate(start - MARGIN_MINUTES..end + MARGIN_MINUTES);
    }
}

impl Found {
    fn flaws(self) -> Vec<String> {
        let flaws = [
            (self.delay_minutes > 5.0).then(|| format!("late ({:.1} min)", self.delay_minutes)),
            (self.cause != Cause::Right).then(|| format!("cause {:?}", self.cause)),
            (self.closing != Closing::AfterRecovery).then(|| format!("closing {:?}", self.closing)),
        ];
        flaws.into_iter().flatten().collect()
    }
}

fn judge_cause(incident: &Incident, service: &Service, target: Option<usize>) -> Cause {
    let named = incident.finding.cause.as_ref();
    let pods = service.slots.iter().map(|slot| pod_at(slot, minutes_of(incident.opened)));
    let of_bad_version = pods.filter(|pod| Some(pod.version) == target).map(|pod| &service.groups[pod.instance]);
    if named == target.map(|target| &service.groups[target]) {
        Cause::Right
    } else if named.is_none() || of_bad_version.eq(named) {
        Cause::Vague
    } else {
        Cause::Wrong
    }
}
