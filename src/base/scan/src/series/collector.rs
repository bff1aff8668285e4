//! Builds a page of a scan: puts the rollups of hours, quarters and minutes into the periods that they belong to.
//!
//! A period uses the coarsest windows that fit: whole hours, and the quarters or minutes of the hours at its ends. The same
//! holds for each span of the selected times.

use super::{Cursor, SeriesPage, SeriesRollups, SeriesSelection, add_to, common, contains};
use hourmark_model::domain::{AppId, Hour, LabelName, Minute, QuarterHour, Rollup, Route, SketchConfig};
use hourmark_model::segment::WindowSet;
use std::borrow::Cow;
use std::ops::Range;

/// A page that is being built. Series must be added in ascending order.
pub struct Collector<'a> {
    selection: &'a SeriesSelection,
    sketch: &'a SketchConfig,
    page: SeriesPage,
    reads: usize,
}

impl<'a> Collector<'a> {
    /// Begins an empty page.
    pub fn new(selection: &'a SeriesSelection, sketch: &'a SketchConfig) -> Collector<'a> {
        Collector { selection, sketch, page: SeriesPage::default(), reads: 0 }
    }

    /// Adds the rollup of an hour. If periods need its minutes, returns which: the caller has to pass them to [`Collector::add_minute`].
    /// Hours before `minutes_from` have none any more.
    pub fn add_hour(
        &mut self,
        app: &AppId,
        route: Option<&Route>,
        hour: Hour,
        rollup: &Rollup,
        minutes_from: Hour,
    ) -> Option<Range<Minute>> {
        self.take_hour(app, route, hour, Cow::Borrowed(rollup), minutes_from)
    }

    /// Like [`Collector::add_hour`], but seldom copies a rollup that it owns.
    pub fn take_hour(
        &mut self,
        app: &AppId,
        route: Option<&Route>,
        hour: Hour,
        rollup: Cow<'_, Rollup>,
        minutes_from: Hour,
    ) -> Option<Range<Minute>> {
        let all = Minute::all_of(hour);
        let times = &self.selection.times;
        let is_covered = times.covers(&all);
        let has_all = |period: &Range<Minute>| is_covered && contains(period, &all);
        let periods = self.selection.periods.overlapping(&all);
        let whole = periods.clone().filter(|(_, period)| has_all(period)).map(|(place, _)| place);
        let cutting = periods.filter(|(_, period)| !has_all(period));
        let parts =
            cutting.flat_map(|(place, period)| times.parts_of(common(period, &all)).map(move |part| (place, part)));
        if parts.clone().next().is_none() {
            self.add_to_all(app, route, whole, rollup);
            return None;
        }
        self.add_to_all(app, route, whole, Cow::Borrowed(&rollup));
        let needed = parts.clone().next()?.1.start..parts.clone().last()?.1.end;
        let is_border = |minute: Minute| Minute::from(minute.quarter()) == minute;
        if let Some(quarters) = rollup.quarters()
            && parts.clone().all(|(_, part)| is_border(part.start) && is_border(part.end))
        {
            for (place, part) in parts {
                for quarter in (part.start.quarter().0..part.end.quarter().0).map(QuarterHour) {
                    self.add(app, route, place, Cow::Borrowed(&quarters[usize::from(quarter.place())]));
                }
            }
            return None;
        }
        if rollup.has_minutes() && hour >= minutes_from {
            return Some(needed);
        }
        self.page.undivided = self.page.undivided.max(Some(hour));
        None
    }

    /// Adds a minute to the periods that have it, but not its whole hour.
    pub fn add_minute(&mut self, app: &AppId, route: Option<&Route>, minute: Minute, rollup: &Rollup) {
        self.take_minute(app, route, minute, Cow::Borrowed(rollup));
    }

    /// Like [`Collector::add_minute`], but seldom copies a rollup that it owns.
    pub fn take_minute(&mut self, app: &AppId, route: Option<&Route>, minute: Minute, rollup: Cow<'_, Rollup>) {
        let hour = Minute::all_of(minute.hour());
        let own = minute..Minute(minute.0 + 1);
        if !self.selection.times.covers(&own) {
            return;
        }
        let is_covered = self.selection.times.covers(&hour);
        let periods = self.selection.periods.overlapping(&own);
        let places = periods.filter(|(_, period)| !(is_covered && contains(period, &hour))).map(|(place, _)| place);
        self.add_to_all(app, route, places, rollup);
    }

    /// Adds events that lie somewhere in `window`, and that nothing else adds.
    pub fn add_window(&mut self, app: &AppId, route: Option<&Route>, window: &Range<Minute>, rollup: &Rollup) {
        let SeriesSelection { periods, times, .. } = self.selection;
        for (place, period) in periods.overlapping(window) {
            match times.parts_of(common(period, window)).next() {
                None => {}
                Some(part) if part == *window => self.add(app, route, place, Cow::Borrowed(rollup)),
                Some(_) => self.page.undivided = self.page.undivided.max(Some(window.start.hour())),
            }
        }
    }

    /// Returns the series that was added last.
    pub fn last(&self) -> Option<&SeriesRollups> {
        self.page.series.last()
    }

    /// Notes that an app has events in [`Route::OTHER`].
    pub fn note_overflow(&mut self) {
        self.page.has_overflow = true;
    }

    /// Notes that an app has a label of the selected combination apart in some hours of the day that begins with `day`.
    pub fn note_apart(&mut self, app: &AppId, day: Hour, name: &LabelName, hours: WindowSet) {
        self.page.apart.add(app, day, name, hours);
    }

    /// Returns the hours of an app's day that must not be added, because a label is stored apart in them.
    pub fn apart_hours(&self, app: &AppId, day: Hour) -> WindowSet {
        self.page.apart.of_day(app, day) | self.selection.apart.of_day(app, day)
    }

    /// Counts work that adds nothing, such as looking up a series.
    pub fn count_reads(&mut self, reads: usize) {
        self.reads += reads;
    }

    /// Returns the work so far: one for each rollup that was added to a period, plus what was counted.
    pub fn reads(&self) -> usize {
        self.reads
    }

    /// Returns whether the page should end after the current series.
    pub fn is_full(&self) -> bool {
        self.reads >= self.selection.reads_max
    }

    /// Returns the page, which ends at `through`.
    pub fn finish(self, through: Option<Cursor>) -> SeriesPage {
        SeriesPage { through, ..self.page }
    }

    /// Most rollups belong to one period, which then takes them without a copy.
    fn add_to_all(
        &mut self,
        app: &AppId,
        route: Option<&Route>,
        mut places: impl Iterator<Item = usize>,
        rollup: Cow<'_, Rollup>,
    ) {
        let Some(mut place) = places.next() else { return };
        for next in places {
            self.add(app, route, std::mem::replace(&mut place, next), Cow::Borrowed(&rollup));
        }
        self.add(app, route, place, rollup);
    }

    fn add(&mut self, app: &AppId, route: Option<&Route>, place: usize, rollup: Cow<'_, Rollup>) {
        self.reads += 1;
        let only = self.selection.outcome.map(|kind| Cow::Owned(rollup.only(kind).unwrap_or_default()));
        let rollup = only.unwrap_or(rollup);
        if rollup.count() == 0 {
            return;
        }
        let series = &mut self.page.series;
        if series.last().is_none_or(|last| last.name() != (app, route)) {
            series.push(SeriesRollups { app: app.clone(), route: route.cloned(), rollups: Vec::with_capacity(1) });
        }
        let rollups = &mut series.last_mut().expect("it was just added").rollups;
        match rollup {
            Cow::Owned(mut rollup)
                if rollup.quarters().is_none() && rollups.last().is_none_or(|last| last.0 < place) =>
            {
                rollup.set_has_minutes(false);
                rollups.push((place, rollup));
            }
            _ => add_to(rollups, place, &rollup, self.sketch),
        }
    }
}
