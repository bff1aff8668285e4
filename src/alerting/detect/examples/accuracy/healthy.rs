//! The kinds of healthy service. Every incident of theirs is false.

use crate::service::{DAY, Harm, RATES, Rhythm, Service, TODAY};
use crate::simulation::{Simulation, World, minutes_of};
use crate::watch::describe;
use hourmark_detect::Incident;
use hourmark_detect_testing::Random;
use hourmark_model::domain::LabelName;
use std::ops::Range;

/// All kinds.
pub const HEALTHY: &[Healthy] = &[
    Healthy { name: "daily-rhythm", shape: |_, _, _| {} },
    Healthy { name: "quiet", shape: quiet },
    Healthy { name: "office-hours", shape: office_hours },
    Healthy { name: "nightly-app", shape: nightly_app },
    Healthy { name: "nightly-route", shape: nightly_route },
    Healthy { name: "cron-app", shape: cron_app },
    Healthy { name: "cron-route", shape: cron_route },
    Healthy { name: "nightly-batch", shape: nightly_batch },
    Healthy { name: "spikes", shape: spikes },
    Healthy { name: "blips", shape: blips },
    Healthy { name: "good-deploys", shape: good_deploys },
];

/// A kind of healthy service.
pub struct Healthy {
    /// Its name in the output and for `--kind`.
    pub name: &'static str,
    /// Changes an ordinary service for the days that begin at these times.
    shape: fn(&mut Service, &[f64], &mut Random),
}

impl Healthy {
    /// Evaluates one service for a day, and returns a line for each incident. Successive numbers have different traffic levels.
    pub fn run(&self, number: usize, world: &World) -> Vec<String> {
        let World { seed, history_days, .. } = *world;
        let mut random = Random::named(&format!("{seed} {} {number}", self.name));
        let mut service = Service::draw(RATES[number % RATES.len()], &mut random);
        let days: Vec<f64> = (0..=history_days).rev().map(|days| f64::from(TODAY - days * DAY)).collect();
        (self.shape)(&mut service, &days, &mut random);
        let mut simulation = Simulation::new(service, world, random);
        simulation.fill(TODAY - history_days * DAY..TODAY);
        simulation.evaluate(TODAY..TODAY + DAY);

        let service = &simulation.service;
        let line = |incident: &Incident| {
            let effect = last_effect(service, minutes_of(incident.opened)).unwrap_or_default();
            format!(
                "false: {} #{number}, peak {:.1}/min, {service}{effect} => {}",
                self.name,
                service.peak_rate,
                describe(incident)
            )
        };
        simulation.watch.incidents.iter().map(line).collect()
    }
}

/// Describes the last effect or run of a job that began before `time`.
fn last_effect(service: &Service, time: f64) -> Option<String> {
    let effects = service.effects.iter().map(|effect| (&effect.during, format!("effect of size {:.2}", effect.size)));
    let runs = service.endpoints.iter().filter_map(|endpoint| endpoint.runs.as_ref()).flatten();
    let (during, what) =
        effects.chain(runs.map(|run| (run, "run".to_owned()))).rfind(|(during, _)| during.start <= time)?;
    Some(format!(", {what} for {:.1} min from {:.1} min earlier", during.end - during.start, time - during.start))
}

fn quiet(service: &mut Service, _: &[f64], random: &mut Random) {
    service.peak_rate = random.magnitude(0.1, 8.0);
}

fn office_hours(service: &mut Service, _: &[f64], random: &mut Random) {
    service.rhythm = Rhythm::Office { opening: random.between(360.0, 840.0), low: *random.pick(&[0.0, 0.01, 0.05]) };
}

fn nightly_app(service: &mut Service, days: &[f64], random: &mut Random) {
    service.endpoints.clear();
    service.add_endpoint(1.0, Some(nights(days, random)), random);
}

fn nightly_route(service: &mut Service, days: &[f64], random: &mut Random) {
    service.add_endpoint(random.magnitude(0.2, 2.0), Some(nights(days, random)), random);
}

fn cron_app(service: &mut Service, days: &[f64], random: &mut Random) {
    service.endpoints.clear();
    service.add_endpoint(1.0, Some(cron_runs(days, random)), random);
}

fn cron_route(service: &mut Service, days: &[f64], random: &mut Random) {
    service.add_endpoint(random.magnitude(0.2, 2.0), Some(cron_runs(days, random)), random);
}

fn nightly_batch(service: &mut Service, days: &[f64], random: &mut Random) {
    let factor = random.between(2.0, 5.0);
    for night in nights(days, random) {
        service.disturb(night, None, Harm::Slow, factor * random.between(0.85, 1.15));
    }
}

/// Half of the spikes are on one route, which changes the mix of response times and statuses.
fn spikes(service: &mut Service, days: &[f64], random: &mut Random) {
    for start in twice_a_day(days, random) {
        let target = random.chance(0.5).then(|| random.pick(&service.endpoints).route);
        service.disturb(start..start + random.magnitude(3.0, 60.0), target, Harm::Surge, random.between(2.0, 5.0));
    }
}

/// Some requests of the service or of one pod fail for 3 to 20 seconds.
fn blips(service: &mut Service, days: &[f64], random: &mut Random) {
    for start in twice_a_day(days, random) {
        let target = random.chance(0.5).then(|| random.pick(&service.slots)[0].instance);
        service.disturb(
            start..start + random.between(3.0, 20.0) / 60.0,
            target,
            Harm::Fail,
            random.magnitude(0.1, 1.0),
        );
    }
}

fn good_deploys(service: &mut Service, days: &[f64], random: &mut Random) {
    let slots = service.slots.len();
    for start in twice_a_day(days, random) {
        let version = service.add_label(LabelName::VERSION);
        service.deploy(version, slots, start..start + random.magnitude(1.0, 15.0), random);
    }
}

/// Returns a run for each night. The start varies by up to 10 minutes either way, and the length by 20 %.
fn nights(days: &[f64], random: &mut Random) -> Vec<Range<f64>> {
    let scheduled = random.between(30.0, 300.0);
    let jitter = random.magnitude(0.5, 10.0);
    let minutes = random.between(15.0, 120.0);
    let runs = days.iter().map(|day| {
        let start = day + scheduled + random.between(-jitter, jitter);
        start..start + minutes * random.between(0.8, 1.2)
    });
    runs.collect()
}

fn cron_runs(days: &[f64], random: &mut Random) -> Vec<Range<f64>> {
    let period: u32 = *random.pick(&[5, 15, 30, 60, 240]);
    let minutes = f64::from(period) * random.between(0.05, 0.3);
    let runs = (0..days.len() as u32 * DAY / period).map(|run| {
        let start = days[0] + f64::from(run * period) + random.between(0.0, 0.5);
        start..start + minutes * random.between(0.8, 1.2)
    });
    runs.collect()
}

/// Returns ascending times, at least an hour apart.
fn twice_a_day(days: &[f64], random: &mut Random) -> Vec<f64> {
    days.iter().flat_map(|day| [day + random.between(0.0, 660.0), day + random.between(720.0, 1380.0)]).collect()
}
