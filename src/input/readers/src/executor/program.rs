//! The loop over the lines that fit the plan. It is compiled for each splitter and instruction set.

use super::annotations::Locations;
use super::cache::{Cache, Keys};
use super::deferred::{Deferred, Miss};
use super::key::{Key, Writer, is_masked, may_mask, tells_ids_apart};
use super::logs::Logs;
use super::objects::Objects;
use super::output::Hit;
use super::plan::{Cell, Ids, Plan, Split};
use super::rows::Rows;
use super::values::Values;
use crate::formats::wrappers::Wrapper;
use crate::mapped::Shape;
use crate::ndjson::AMBIGUOUS_MIN;
use crate::record::{Record, Skip};
use crate::reference::Syntax;
use crate::vector::positions;
use fearless_simd::{Level, Simd, dispatch};
use hourmark_model::domain::{EventTime, OutcomeKind, ResponseTime, RouteKind, RouteTemplates, TimeLimits};
use std::collections::BTreeSet;
use std::ops::Range;

/// A run pauses after this many bytes, while its hits are still in the processor's cache.
pub const RUN_BYTES: usize = 16 << 10;

/// A compiled layout.
pub struct Program {
    level: Level,
    splitter: Splitter,
    steps: Steps,
}

/// The cache in which a run looks up its lines, and the places for its results.
pub struct Run<'a> {
    pub limits: TimeLimits,
    pub cache: &'a Cache,
    /// One hit for each line. The hits of deferred lines have no series and labels yet.
    pub hits: &'a mut Vec<Hit>,
    /// Receives the lines whose lookup can wait. Without it, each line is looked up immediately.
    pub deferred: Option<&'a mut Deferred>,
}

/// Why a run has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    Paused,
    /// The next line does not fit the plan.
    Declined,
    /// The keys of the next line are not in the cache.
    Missed,
}

enum Splitter {
    Objects(Box<Objects>),
    Rows(Box<Rows>),
    Logs(Box<Logs>),
}

/// What follows the splitting.
struct Steps {
    plan: Plan,
    values: Values,
    key: Key,
    label_key: Key,
    /// Whether `key` has only the name of a metric.
    is_other_metric: bool,
}

impl Program {
    /// Returns `None` for a layout that only the reference reader can read.
    pub fn compile(syntax: Syntax<'_>, templates: &RouteTemplates) -> Option<Program> {
        let (mut plan, splitter) = Splitter::compile(syntax)?;
        if BTreeSet::from(templates.clone()).iter().any(|template: &String| tells_ids_apart(template)) {
            plan.ids = Ids::None;
        }
        let rules = if let Syntax::Mapped(reader) = syntax { Some(reader.main.rules.clone()) } else { None };
        plan.metrics = rules.as_ref().map_or(&[], |rules| rules.kinds);
        let values = Values::new(rules);
        Some(Program {
            level: Level::new(),
            splitter,
            steps: Steps { plan, values, key: Key::new(), label_key: Key::new(), is_other_metric: false },
        })
    }

    /// Prepares for another text.
    pub fn begin(&mut self) {
        if let Splitter::Objects(objects) = &mut self.splitter {
            objects.begin();
        }
    }

    pub fn ignore_labels(&mut self) {
        self.steps.plan.labels = 0;
    }

    /// Appends the first lines of a valid UTF-8 text to a run, and returns their length.
    pub fn run(&mut self, text: &[u8], run: Run<'_>) -> (usize, Stop) {
        let Program { level, splitter, steps } = self;
        match splitter {
            Splitter::Objects(objects) => dispatch!(*level, simd => steps.run(simd, &mut **objects, text, run)),
            Splitter::Rows(rows) => dispatch!(*level, simd => steps.run(simd, &mut **rows, text, run)),
            Splitter::Logs(logs) => dispatch!(*level, simd => steps.run(simd, &mut **logs, text, run)),
        }
    }

    /// Caches the record of a line, if all lines with the same keys have the same meaning. If `deferred` is `None`, the record belongs to
    /// the line that was just [missed](Stop::Missed).
    pub fn remember(
        &self,
        deferred: Option<&Miss<'_>>,
        record: &Record<'_>,
        templates: &RouteTemplates,
        cache: &mut Cache,
    ) {
        let keys = deferred.map_or_else(|| self.steps.keys(), |line| line.keys);
        let is_other_metric = deferred.map_or(self.steps.is_other_metric, |line| line.is_other_metric);
        let has_whole_key = !is_other_metric || matches!(record.event, Err(Skip::OtherMetric));
        let may_mask =
            || record.optional.route_kind == RouteKind::Raw && may_mask(record.optional.route(), self.steps.plan.ids);
        if record.is_repeatable && has_whole_key && (!is_masked(keys.series) || may_mask()) {
            cache.insert(keys, record, templates);
        }
    }
}

impl Splitter {
    fn compile(syntax: Syntax<'_>) -> Option<(Plan, Splitter)> {
        let objects = |(plan, objects)| (plan, Splitter::Objects(Box::new(objects)));
        match syntax {
            Syntax::Native { weight_field } => Objects::native(weight_field).map(objects),
            // Keys contain only the fields of the inner line, so a layout that uses fields of the wrapper cannot be cached.
            Syntax::Mapped(reader) if reader.wrapper.as_ref().is_some_and(Wrapper::has_used_fields) => None,
            Syntax::Mapped(reader) => match &reader.main.shape {
                Shape::Objects(shape) => Objects::compile(shape.targets()?).map(objects),
                Shape::Table(table) => Rows::compile(table).map(|(plan, rows)| (plan, Splitter::Rows(Box::new(rows)))),
                Shape::Log(log) => Logs::compile(log).map(|(plan, logs)| (plan, Splitter::Logs(Box::new(logs)))),
                Shape::Gatling(_) => None,
            },
        }
    }
}

impl Steps {
    #[inline(always)]
    fn run<S: Simd>(&mut self, simd: S, splitter: &mut impl Split, text: &[u8], mut run: Run<'_>) -> (usize, Stop) {
        // Most lines need none of the rarer features, which these two values rule out with one test each.
        let plan = &self.plan;
        let is_simple = plan.metrics.is_empty() && plan.clock.is_none() && self.values.are_independent();
        let details = plan.messages | plan.paths | plan.labels | plan.annotations;
        let mut at = 0;
        while at < RUN_BYTES {
            let Some(length) = splitter.split(simd, &text[at..]) else { return (at, Stop::Declined) };
            let hit = if is_simple && splitter.present() & details == 0 {
                self.plain_hit(splitter, text, at..at + length, &mut run)
            } else {
                self.hit(simd, splitter, text, at..at + length, &mut run)
            };
            match hit {
                Ok(hit) => run.hits.push(hit),
                Err(stop) => return (at, stop),
            }
            at += length;
        }
        (at, Stop::Paused)
    }

    /// Reads the line that has just been split.
    #[inline(always)]
    fn hit<S: Simd, P: Split>(
        &mut self,
        simd: S,
        splitter: &P,
        text: &[u8],
        line: Range<usize>,
        run: &mut Run<'_>,
    ) -> Result<Hit, Stop> {
        let at = line.start;
        self.write_keys(simd, splitter, &text[at..]).ok_or(Stop::Declined)?;
        let (time, response_time) = checked(self.parse(splitter, &text[at..]), run.limits)?;
        if splitter.present() & self.plan.annotations & !self.plan.trace_id == 0 {
            let annotation = Locations::find(&self.plan, splitter, text, at, false).ok_or(Stop::Declined)?;
            let (series, labels) = self.find_or_defer(self.keys(), line, run)?;
            return Ok(Hit { time, response_time, series, labels, annotation });
        }
        // Only a failure has a message, and only the cache knows whether this line is a failure.
        let (series, labels) = run.cache.find(self.keys()).ok_or(Stop::Missed)?;
        let has_failed = run.cache.entries.series[series as usize].outcome.kind() == Some(OutcomeKind::Error);
        let annotation = Locations::find(&self.plan, splitter, text, at, has_failed).ok_or(Stop::Declined)?;
        Ok(Hit { time, response_time, series, labels, annotation })
    }

    /// Like [`Steps::hit`] for a line without a path, an error, labels and annotations, whose time and value are single cells.
    #[inline(always)]
    fn plain_hit<P: Split>(
        &mut self,
        splitter: &P,
        text: &[u8],
        line: Range<usize>,
        run: &mut Run<'_>,
    ) -> Result<Hit, Stop> {
        let rest = &text[line.start..];
        let key = write_texts(&mut self.key, splitter, self.plan.texts & splitter.present(), rest);
        key.and_then(Writer::finish).ok_or(Stop::Declined)?;
        self.label_key.clear();
        let (time, response_time) = checked(self.parse_cells(splitter, rest), run.limits)?;
        let (series, labels) = self.find_or_defer(Keys { series: self.key.words(), labels: &[] }, line, run)?;
        Ok(Hit { time, response_time, series, labels, annotation: Locations::default() })
    }

    /// Returns the indexes of the series and of the labels, which mean nothing if the lookup is deferred.
    #[inline(always)]
    fn find_or_defer(&self, keys: Keys<'_>, span: Range<usize>, run: &mut Run<'_>) -> Result<(u32, u32), Stop> {
        let Some(deferred) = &mut run.deferred else { return run.cache.find(keys).ok_or(Stop::Missed) };
        deferred.push(Miss { hit: run.hits.len(), span, keys, is_other_metric: self.is_other_metric });
        Ok((u32::MAX, u32::MAX))
    }

    #[inline(always)]
    fn keys(&self) -> Keys<'_> {
        Keys { series: self.key.words(), labels: self.label_key.words() }
    }

    #[inline(always)]
    fn write_keys<S: Simd, P: Split>(&mut self, simd: S, splitter: &P, text: &[u8]) -> Option<()> {
        let mut present = splitter.present();
        if !self.plan.metrics.is_empty() {
            let kind = Some(present & 1 << self.plan.kind).filter(|kind| *kind != 0)?;
            let name = P::content(splitter.cell(text, self.plan.kind)).bytes();
            self.is_other_metric = self.plan.metrics.iter().all(|metric| metric.as_bytes() != name);
            present = if self.is_other_metric { kind } else { present };
        }
        let mut key = write_texts(&mut self.key, splitter, self.plan.texts & present, text)?;
        for slot in positions(self.plan.messages & present) {
            key.message::<P>(slot, splitter.cell(text, slot))?;
        }
        for slot in positions(self.plan.paths & present) {
            key.path::<S, P>(simd, slot, splitter.cell(text, slot), self.plan.ids)?;
        }
        key.finish()?;
        self.label_key.clear();
        if self.plan.labels & present != 0 {
            let mut key = self.label_key.write();
            for slot in positions(self.plan.labels & present) {
                key.text(slot, splitter.cell(text, slot))?;
            }
            key.finish()?;
        }
        Some(())
    }

    #[inline(always)]
    fn parse_cells<P: Split>(&mut self, splitter: &P, text: &[u8]) -> Option<(EventTime, ResponseTime)> {
        let time = self.values.time::<P>(splitter.cell(text, self.plan.time))?;
        Some((time, self.values.response_time::<P>(splitter.cell(text, self.plan.value))?))
    }

    #[inline(always)]
    fn parse<P: Split>(&mut self, splitter: &P, text: &[u8]) -> Option<(EventTime, ResponseTime)> {
        if self.plan.clock.is_none() && self.values.are_independent() {
            return self.parse_cells(splitter, text);
        }
        let Steps { plan, values, .. } = self;
        let content = move |slot: usize| P::content(splitter.cell(text, slot));
        let clock = plan.clock.map_or(Cell::default(), content);
        // Returning the pair directly would make the compiler pass the fast path's result above through memory instead of registers.
        let (time, response_time) = values.together(content(plan.time), clock, content(plan.value))?;
        Some((time, response_time))
    }
}

/// Begins a key with the remarks of a line and a set of its slots.
#[inline(always)]
fn write_texts<'k>(key: &'k mut Key, splitter: &impl Split, slots: u64, line: &[u8]) -> Option<Writer<'k>> {
    let mut key = key.write();
    key.remarks(splitter.remarks())?;
    for slot in positions(slots) {
        key.text(slot, splitter.cell(line, slot))?;
    }
    Some(key)
}

/// Leaves a time beyond the limits, and a response time that needs a warning, to the reference reader.
#[inline(always)]
fn checked(parsed: Option<(EventTime, ResponseTime)>, limits: TimeLimits) -> Result<(EventTime, ResponseTime), Stop> {
    match parsed {
        Some((time, value)) if limits.earliest <= time && time <= limits.latest && value < AMBIGUOUS_MIN => {
            Ok((time, value))
        }
        _ => Err(Stop::Declined),
    }
}
