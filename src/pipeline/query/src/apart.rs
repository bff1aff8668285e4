//! Places the hours that a selection of labels has left out in the apps and periods of a result. Pure.

use crate::read::extent::Marks;
use hourmark_model::domain::{AppId, Hour, LabelName, Minute};
use hourmark_result_rows::{LabelApart, Times};
use hourmark_scan::{AppFilter, Spans, TimeFilter};
use std::collections::BTreeMap;
use std::ops::Range;

/// The apps in [`LabelApart::app_ids`]. A note names them all.
const LISTED_APPS_MAX: usize = 5;

/// Ascending periods of whole hours, of which no two touch.
type Periods = Vec<Range<Hour>>;

/// The hours that some apps lack in some periods. By default, none.
#[derive(Debug, Clone, Default)]
pub(crate) struct LabelsApart {
    /// By the label, and by [`LabelApart::dropped`].
    apps: BTreeMap<AppId, BTreeMap<(LabelName, bool), Periods>>,
    /// The hours that each period of the result overlaps.
    periods: Vec<Range<Hour>>,
    /// Whether the query can select more than one app.
    has_several_apps: bool,
}

impl LabelsApart {
    /// Keeps those of the marked hours that belong to these apps and periods.
    pub fn new(marks: &Marks, apps: &[AppFilter], periods: &Spans) -> LabelsApart {
        if marks.apart.is_empty() && marks.dropped.is_empty() {
            return LabelsApart::default();
        }
        let periods = Vec::from_iter(periods.0.iter().map(|period| period.start.hour()..period.end.next_hour()));
        let covered = TimeFilter::new(joined(periods.clone()).iter().map(minutes_of));
        let has_several_apps = !matches!(apps, [only] if !only.is_prefix);
        let mut apart = LabelsApart { apps: BTreeMap::new(), periods, has_several_apps };
        let found = marks.apart.hours().map(|one| (one, false)).chain(marks.dropped.hours().map(|one| (one, true)));
        for ((app, name, hour), dropped) in found {
            if covered.next_hour(hour) == Some(hour) && apps.iter().any(|filter| filter.has(app.as_str())) {
                extend(
                    apart.apps.entry(app.clone()).or_default().entry((name.clone(), dropped)).or_default(),
                    hour..Hour(hour.0 + 1),
                );
            }
        }
        apart
    }

    /// Returns the apps that lack any hour.
    pub fn apps(&self) -> impl Iterator<Item = &AppId> {
        self.apps.keys()
    }

    /// Returns the labels that are apart in one app or all, and in the period at `place` or all, ascending by name.
    pub fn within(&self, app: Option<&AppId>, place: Option<usize>) -> Vec<LabelApart> {
        let names_apps = app.is_none() && self.has_several_apps;
        let wanted = place.map_or(Some(Hour(0)..Hour(u32::MAX)), |place| self.periods.get(place).cloned());
        let Some(wanted) = wanted else { return Vec::new() };
        let apps = app.map_or_else(|| self.apps.range::<AppId, _>(..), |app| self.apps.range::<AppId, _>(app..=app));
        let mut labels: BTreeMap<&(LabelName, bool), (Periods, Vec<&AppId>)> = BTreeMap::new();
        for (app, (name, periods)) in apps.flat_map(|(app, labels)| labels.iter().map(move |label| (app, label))) {
            let later = &periods[periods.partition_point(|period| period.end <= wanted.start)..];
            let overlapping = &later[..later.partition_point(|period| period.start < wanted.end)];
            if !overlapping.is_empty() {
                let (hours, apps) = labels.entry(name).or_default();
                hours.extend(
                    overlapping.iter().map(|period| period.start.max(wanted.start)..period.end.min(wanted.end)),
                );
                apps.push(app);
            }
        }
        let describe = |((name, dropped), (hours, apps)): (&(LabelName, bool), (Periods, Vec<&AppId>))| LabelApart {
            label: name.to_string(),
            dropped: *dropped,
            hours: joined(hours).iter().map(|hours| Times::from(&minutes_of(hours))).collect(),
            app_count: names_apps.then_some(apps.len() as u64),
            app_ids: apps.iter().filter(|_| names_apps).take(LISTED_APPS_MAX).map(ToString::to_string).collect(),
        };
        labels.into_iter().map(describe).collect()
    }
}

fn joined(mut ranges: Vec<Range<Hour>>) -> Periods {
    ranges.sort_unstable_by_key(|range| range.start);
    let mut periods = Periods::new();
    ranges.into_iter().for_each(|range| extend(&mut periods, range));
    periods
}

/// Adds hours that do not begin before the last period.
fn extend(periods: &mut Periods, hours: Range<Hour>) {
    match periods.last_mut() {
        Some(last) if hours.start <= last.end => last.end = last.end.max(hours.end),
        _ => periods.push(hours),
    }
}

fn minutes_of(hours: &Range<Hour>) -> Range<Minute> {
    Minute::of(hours.start)..Minute::of(hours.end)
}
