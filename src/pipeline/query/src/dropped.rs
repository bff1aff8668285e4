//! Finds the hours in which the events of a selected label may have lost it, so that no verdict rests on the other hours alone.
//!
//! A value keeps its place for a whole hour, and so does a name. An hour is therefore whole if it has the value. Otherwise, the value may
//! be in the hour's `(other)`, or its name may have found no place.

use crate::error::Error;
use crate::execute::Query;
use crate::read::extent::Marks;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{PERIODS_MAX, Scan};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, Hour, LABEL_NAMES_MAX, Label, LabelName, LabelValue, Minute};
use hourmark_model::segment::WindowSet;
use hourmark_scan::{ApartHours, AppFilter, LabelFilter, Spans};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

impl Query {
    /// Notes for [`Query::lacks`] the hours in which events with one of these labels may count in `(other)`. Returns whether there are any.
    ///
    /// It scans the apps once or twice for each label, so a query calls it only after it has met an overflow.
    pub fn find_overflowed<'a>(
        &'a self,
        apps: &'a [AppFilter],
        labels: &'a [Label],
        hours: Range<Hour>,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<bool, Error>> {
        Box::pin(async move {
            let mut dropped = ApartHours::default();
            for label in labels.iter().filter(|label| label.value.as_str() != LabelValue::OTHER) {
                let other = LabelFilter::One(Label { name: label.name.clone(), value: LabelValue::other() });
                let overflows = self.hours_with(apps, other, &hours, consistency).await?;
                if overflows.is_empty() {
                    continue;
                }
                let own = self.hours_with(apps, LabelFilter::One(label.clone()), &hours, consistency).await?;
                for (key @ (app, _, day), hours) in &overflows {
                    dropped.add(app, *day, &label.name, hours & !own.get(key).unwrap_or(&0));
                }
            }
            let has_any = !dropped.is_empty();
            self.note(Marks { dropped, ..Marks::default() });
            Ok(has_any)
        })
    }

    /// Notes the hours in which an app had no room for the name of one of these labels. Nothing marks them, so only comparisons pay for
    /// this scan.
    pub(crate) async fn find_refused(
        &self,
        app: &AppId,
        labels: &[Label],
        hours: Range<Hour>,
        consistency: &Consistency,
    ) -> Result<(), Error> {
        let is_limited = |name: &str| !LabelName::STANDARD.contains(&name);
        let wanted = Vec::from_iter(labels.iter().map(|label| &label.name).filter(|name| is_limited(name.as_str())));
        if wanted.is_empty() || hours.is_empty() {
            return Ok(());
        }
        // The names of an hour also take places in the next one.
        let read = Hour(hours.start.0.saturating_sub(1))..hours.end;
        let found = self.hours_with(&[AppFilter::named(app)], LabelFilter::Names, &read, consistency).await?;
        let (mut busy, mut names) = (Vec::new(), BTreeSet::new());
        for ((_, name, day), hours) in &found {
            let hours = (0..24).filter(|hour| hours >> hour & 1 == 1).map(|hour| day.0 + hour);
            match name.as_ref().map(LabelValue::as_str) {
                None => busy.extend(hours),
                Some(name) => names.extend(hours.filter(|_| is_limited(name)).map(|hour| (hour, name))),
            }
        }
        let mut dropped = ApartHours::default();
        for hour in busy {
            let recent = names.range((hour.saturating_sub(1), "")..(hour + 1, ""));
            let recent = BTreeSet::from_iter(recent.map(|(_, name)| *name));
            for name in wanted.iter().filter(|name| !names.contains(&(hour, name.as_str()))) {
                if recent.iter().filter(|other| **other != name.as_str()).count() >= LABEL_NAMES_MAX {
                    let day = Hour(hour).day();
                    dropped.add(app, day, name, 1 << (hour - day.0));
                }
            }
        }
        self.note(Marks { dropped, ..Marks::default() });
        Ok(())
    }

    /// Returns the hours in which each app, and each of its groups, has events on each day.
    async fn hours_with(
        &self,
        apps: &[AppFilter],
        labels: LabelFilter,
        hours: &Range<Hour>,
        consistency: &Consistency,
    ) -> Result<BTreeMap<(AppId, Option<LabelValue>, Hour), WindowSet>, Error> {
        let scan = |parts: &[Range<u32>], reduction| {
            let periods = parts.iter().map(|part| Minute::of(Hour(part.start))..Minute::of(Hour(part.end)));
            Scan { labels: labels.clone(), ..Scan::new(apps.to_vec(), Spans(periods.collect()), reduction) }
        };
        let starts = (hours.start.0..hours.end.0).step_by(PERIODS_MAX);
        let mut parts = Vec::from_iter(starts.map(|start| start..hours.end.0.min(start + PERIODS_MAX as u32)));
        // A range can begin in 1970.
        if parts.len() > 1 {
            let (found, _) = self.run_scan(scan(&parts, Reduction::Totals), consistency).await?;
            parts = found.totals.iter().map(|(place, _)| parts[*place].clone()).collect();
        }
        let mut found = BTreeMap::new();
        for part in parts {
            let each_hour = Vec::from_iter(part.clone().map(|hour| hour..hour + 1));
            let mut pages = self.pages(scan(&each_hour, Reduction::Apps), consistency).await?;
            while let Some((page, _)) = pages.try_next().await? {
                for series in page.series {
                    for hour in series.rollups.iter().map(|(place, _)| Hour(part.start + *place as u32)) {
                        let key = (series.app.clone(), series.route.clone(), hour.day());
                        *found.entry(key).or_default() |= 1 << (hour.0 - hour.day().0);
                    }
                }
            }
        }
        Ok(found)
    }
}
