//! The processes at one address, and which of them a sample belongs to.
//!
//! A process is known by a target and a start time. It can have several such names: two jobs scrape it, its target gets another label, or
//! an adjusted clock moves its start time. A new name joins a process only if their counters form one rising sequence. That can hold by
//! chance, so if they contradict each other soon afterwards, each name becomes a process of its own.

use super::run::{Run, Step};
use super::sample::{INTERVAL_MS, Name, Role, Sample, UNPROVEN_MAX, YOUNG_MS};
use crate::histograms::Flaw;
use hourmark_model::domain::{Hour, MS_PER_MINUTE};
use hourmark_model::format::POINTS_HOURS;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Linux has the time of its boot in whole seconds, so a start time moves by this much when the clock is adjusted.
const START_JITTER_MS: u64 = 1000;

/// Names that have agreed for so long stay together. One scrape in the wrong order would otherwise make the process count twice.
const PROBATION_MS: u64 = 30 * MS_PER_MINUTE;

/// Beyond these numbers, the oldest are forgotten. Kubernetes restarts a failing container up to 300 times a day.
const PROCESSES_MAX: usize = 512;
const NAMES_MAX: usize = 16;

/// The value of an address.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Processes(pub Vec<Process>);

/// One process. It is stored with postcard.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Process {
    names: Vec<KnownName>,
    /// When a node has last had a sample of it, which may be long after the sample's time.
    read_hour: u32,
    /// Ascending. The layout has them in a place of their own.
    #[serde(skip)]
    pub runs: Vec<Run>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct KnownName {
    /// Unique at its address.
    id: u32,
    name: Name,
    /// The time of its first sample.
    since_ms: u64,
}

impl Processes {
    /// Adds what a sample brings to `step`.
    pub fn add(&mut self, sample: &Sample, now: Hour, step: &mut Step) {
        self.0.retain(|process| process.read_hour + POINTS_HOURS >= now.0);
        self.separate(sample);
        let place = self.find_or_add(sample);
        let process = &mut self.0[place];
        process.read_hour = process.read_hour.max(now.0);
        step.writer = process.id_of(sample.name).expect("the process has the name");
        process.add(sample, step);
        if self.0.len() > PROCESSES_MAX {
            self.0.remove(0);
        }
    }

    /// Divides the process of a sample if the sample contradicts another name of it.
    ///
    /// Each stream has counted up to a point of one name, so that name keeps the stream, and for the others it is new.
    fn separate(&mut self, sample: &Sample) {
        while let Some(place) = self.0.iter().position(|process| process.is_disproved_by(sample)) {
            let joined = self.0.remove(place);
            for names in joined.parts() {
                let mut runs = joined.runs.clone();
                for run in &mut runs {
                    run.streams.retain(|_, stream| names.iter().any(|known| known.id == stream.writer));
                    if !is_young(names[0].name, sample.time_ms) {
                        run.complete_from_ms = run.complete_from_ms.max(sample.time_ms + YOUNG_MS);
                    }
                }
                runs.retain(|run| !run.streams.is_empty());
                self.0.push(Process { names, read_hour: joined.read_hour, runs });
            }
        }
    }

    fn find_or_add(&mut self, sample: &Sample) -> usize {
        if let Some(place) = self.0.iter().position(|process| process.id_of(sample.name).is_some()) {
            return self.join_with_past(place, sample);
        }
        let id = self.0.iter().flat_map(|process| &process.names).map(|known| known.id + 1).max().unwrap_or(0);
        let related = self.0.iter().rposition(|process| process.may_have(sample));
        let related = related.or_else(|| self.0.iter().rposition(|process| process.may_have_new_sidecar(sample)));
        let place = related.unwrap_or_else(|| {
            self.0.push(Process::default());
            self.0.len() - 1
        });
        let names = &mut self.0[place].names;
        if names.len() == NAMES_MAX {
            names.remove(0);
        }
        names.push(KnownName { id, name: sample.name, since_ms: sample.time_ms });
        place
    }

    /// An import of history can meet a process under an earlier name, and only then reach the name under which it is known already.
    fn join_with_past(&mut self, place: usize, sample: &Sample) -> usize {
        let has_ended = |process: &Process| process.runs.last().is_some_and(|run| run.to_ms <= sample.time_ms);
        let is_ahead =
            sample.role != Role::Seed && self.0[place].runs.first().is_some_and(|run| run.from_ms > sample.time_ms);
        let is_past = |process: &Process| {
            is_ahead
                && has_ended(process)
                && (process.may_have(sample) || process.may_have_new_sidecar(sample))
                && process.runs.iter().any(|run| run.goes_on_in(sample))
        };
        let Some(past) = self.0.iter().position(is_past) else { return place };
        let Process { names, runs, .. } = self.0.remove(past);
        let place = place - usize::from(past < place);
        self.0[place].names.extend(names);
        self.0[place].runs.splice(..0, runs);
        place
    }
}

impl Process {
    fn id_of(&self, name: Name) -> Option<u32> {
        self.names.iter().find(|known| known.name == name).map(|known| known.id)
    }

    /// Divides its names at their weakest link. Those that differ only by a moved start time stay together, unless that is all of them.
    fn parts(&self) -> Vec<Vec<KnownName>> {
        let is_moved = |one: Name, other: Name| {
            let starts_ms = one.start_ms.zip(other.start_ms);
            one.target == other.target && starts_ms.is_some_and(|(one, other)| one.abs_diff(other) <= START_JITTER_MS)
        };
        let mut parts: Vec<Vec<KnownName>> = Vec::new();
        for known in &self.names {
            match parts.iter_mut().find(|part| is_moved(part[0].name, known.name)) {
                Some(part) => part.push(*known),
                None => parts.push(vec![*known]),
            }
        }
        if parts.len() > 1 { parts } else { self.names.iter().map(|known| vec![*known]).collect() }
    }

    /// Returns the number of runs that begin no later than a sample.
    fn runs_before(&self, sample: &Sample) -> usize {
        self.runs.partition_point(|run| sample.role == Role::Pushed || run.from_ms <= sample.time_ms)
    }

    /// Returns the run to compare a sample with.
    fn nearest_run(&self, sample: &Sample) -> Option<&Run> {
        self.runs.get(self.runs_before(sample).saturating_sub(1))
    }

    /// Returns whether a sample with an unknown name can be of this process.
    fn may_have(&self, sample: &Sample) -> bool {
        let Some(run) = self.nearest_run(sample) else { return false };
        let is_related = |KnownName { name, .. }: &KnownName| match (name.start_ms, sample.name.start_ms) {
            (Some(known_ms), Some(start_ms)) if known_ms == start_ms => true,
            _ if name.target != sample.name.target => false,
            (Some(known_ms), Some(start_ms)) => known_ms.abs_diff(start_ms) <= START_JITTER_MS,
            _ => true,
        };
        self.names.iter().any(is_related)
            && !run.known(sample).any(|(reading, stream)| stream.contradicts(reading, sample.time_ms))
    }

    /// Returns whether the start time of a sample can be that of a sidecar of this process, which has just restarted alone.
    fn may_have_new_sidecar(&self, sample: &Sample) -> bool {
        let goes_on = |run: &Run| sample.name.start_ms >= Some(run.to_ms) && run.goes_on_in(sample);
        self.names.iter().any(|known| known.name.target == sample.name.target)
            && is_young(sample.name, sample.time_ms)
            && self.nearest_run(sample).is_some_and(goes_on)
    }

    fn is_disproved_by(&self, sample: &Sample) -> bool {
        let is_recent = |known: &KnownName| known.since_ms.abs_diff(sample.time_ms) <= PROBATION_MS;
        let Some(own) = self.id_of(sample.name).filter(|_| self.names.iter().skip(1).any(is_recent)) else {
            return false;
        };
        let mut known = self.nearest_run(sample).into_iter().flat_map(|run| run.known(sample));
        known.any(|(reading, stream)| {
            stream.writer != own && stream.restarted_ms() == 0 && stream.contradicts(reading, sample.time_ms)
        })
    }

    fn add(&mut self, sample: &Sample, step: &mut Step) {
        let before = self.runs_before(sample);
        let next = self.runs.get(before);
        let has_later_seed = next.is_some_and(|next| next.from_ms < sample.from_ms);
        let reduced = next.and_then(|next| next.without_own_requests(sample));
        let sample = reduced.as_ref().unwrap_or(sample);
        let current = before.checked_sub(1).map(|place| &mut self.runs[place]);
        match (sample.role, current) {
            (Role::Seed, _) if has_later_seed => {}
            (Role::Seed, Some(run)) if sample.time_ms <= run.to_ms => {}
            // Of several seeds, the last one counts, because the history has the requests between them.
            (Role::Seed, Some(run)) if run.from_ms == run.to_ms && run.to_ms >= sample.floor_ms => {
                run.begin_at(sample, step)
            }
            // A stream that the seed lacks must not pass for a new one.
            (Role::Seed, Some(run)) if run.to_ms >= sample.floor_ms => {
                let mut next = run.clone();
                next.begin_at(sample, step);
                self.runs.insert(before, next);
            }
            (Role::Pushed, Some(run)) => run.advance(sample, step),
            (Role::Scraped | Role::CountedElsewhere, Some(run)) if run.to_ms >= sample.floor_ms => {
                let place = self.close_gap(before - 1, sample, step);
                let (run, earlier_gains) = (&mut self.runs[place], step.gains.len());
                run.advance(sample, step);
                // A seed in the reader's own time stands for forgotten points, which another replica's scrape may have made higher.
                if run.is_seeded && (sample.own_from_ms()..sample.from_ms).contains(&run.from_ms) {
                    let first =
                        step.gains[earlier_gains..].iter_mut().filter(|gain| gain.times_ms.start <= run.from_ms);
                    first.for_each(|gain| gain.lose(Flaw::Forgotten));
                }
            }
            _ => self.runs.insert(before, first_run(sample, before == 0, step)),
        }
        // The requests before such a seed have counted from points that are forgotten, so no import may count them.
        if sample.role == Role::Seed && sample.time_ms >= sample.own_from_ms() && self.runs[0].from_ms == sample.time_ms
        {
            self.runs[0].streams.values_mut().for_each(|stream| stream.first = None);
        }
    }

    /// Counts the requests just before a run, once a reader has come up to it from an earlier one. Returns the run's new place.
    fn close_gap(&mut self, mut place: usize, sample: &Sample, step: &mut Step) -> usize {
        let run = &self.runs[place];
        if place == 0 && run.streams.values().any(|stream| stream.first.is_some()) {
            // The seed of a run may have been the very first sample of its process.
            let is_within = sample.name.start_ms >= Some(sample.from_ms) && is_young(sample.name, run.from_ms);
            let earlier =
                (is_within || run.from_ms == sample.time_ms).then(|| run_from_zero(sample, run.from_ms)).flatten();
            // No earlier sample will come, because the history of this reader includes the seed.
            if earlier.is_none() && run.is_seeded && run.from_ms >= sample.from_ms {
                self.runs[0].is_seeded = false;
                step.lose_unproven(sample);
            }
            place += usize::from(earlier.is_some());
            self.runs.splice(..0, earlier);
        }
        let [.., earlier, run] = &mut self.runs[..=place] else { return place };
        // Something else may have counted the time before that of the reader, without leaving points.
        let is_own_gap = run.from_ms >= sample.own_from_ms() && earlier.to_ms >= sample.floor_ms.min(run.from_ms);
        if !is_own_gap || !earlier.reach(run, sample, step) {
            return place;
        }
        let run = self.runs.remove(place);
        self.runs[place - 1].join(run);
        place - 1
    }
}

/// Returns whether ascending samples with different names are of one process. Each name needs a stream that another one has too.
pub fn are_of_one_process(samples: impl Iterator<Item = Sample>) -> bool {
    let mut processes = Processes::default();
    let mut targets_by_series: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for sample in samples {
        for reading in &sample.readings {
            targets_by_series.entry(reading.series).or_default().insert(sample.name.target);
        }
        processes.add(&sample, Hour(0), &mut Step::new(u64::MAX, usize::MAX));
    }
    let with_common_stream = BTreeSet::from_iter(targets_by_series.values().filter(|all| all.len() > 1).flatten());
    processes.0.len() == 1 && targets_by_series.values().flatten().all(|target| with_common_stream.contains(target))
}

/// Returns a run that ends at a sample. `is_first`: the process has no earlier one.
fn first_run(sample: &Sample, is_first: bool, step: &mut Step) -> Run {
    let time_ms = sample.time_ms;
    let from_zero = match sample.role {
        // Each stream has a start time of its own.
        Role::Pushed => {
            let young = sample
                .readings
                .iter()
                .filter_map(|reading| reading.start_ms)
                .filter(|start_ms| start_ms + YOUNG_MS >= time_ms);
            let complete_from_ms = if young.clone().filter(|ms| *ms < time_ms).count() == sample.readings.len() {
                0
            } else {
                time_ms + YOUNG_MS
            };
            Some(Run::empty(young.fold(time_ms.saturating_sub(INTERVAL_MS), u64::min), complete_from_ms))
        }
        Role::Scraped if is_first => run_from_zero(sample, time_ms),
        _ => None,
    };
    if let Some(mut run) = from_zero {
        run.advance(sample, step);
        return run;
    }
    // The seeds of such a process cover its whole life, so a stream that they all lack is new.
    let is_seen_whole = sample.role == Role::Seed && sample.name.start_ms >= Some(sample.floor_ms);
    let mut run = Run::empty(time_ms, if is_seen_whole { 0 } else { time_ms + YOUNG_MS });
    run.begin_at(sample, step);
    if sample.role == Role::Scraped {
        step.lose_unproven(sample);
    }
    run
}

/// Returns a run in which all requests of a scraped process count, if its first sample at this time can have counted nowhere else.
fn run_from_zero(sample: &Sample, time_ms: u64) -> Option<Run> {
    /// The usual interval of scrapes.
    const SCRAPE_MS: u64 = 15_000;
    match sample.name.start_ms.filter(|_| is_young(sample.name, time_ms)) {
        // The clock of a process can be ahead of the server's.
        Some(start_ms) => Some(Run::empty(start_ms.min(time_ms.saturating_sub(1)), 0)),
        None => (sample.total() <= UNPROVEN_MAX).then(|| Run::empty(time_ms.saturating_sub(SCRAPE_MS), 0)),
    }
}

fn is_young(name: Name, time_ms: u64) -> bool {
    name.start_ms.is_some_and(|start_ms| time_ms <= start_ms + YOUNG_MS)
}
