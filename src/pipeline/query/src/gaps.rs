//! Decides what a list cannot show, so that an empty list never passes for "none". Clients only print these sentences.

use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::request::grid::Grid;
use crate::request::time_range::TimeRange;
use crate::scan::accumulator::Reduction;
use crate::scan::{EventFilter, Scan};
use hourmark_auth::Scope;
use hourmark_detect::{Known, Notice};
use hourmark_model::domain::{AppId, EventTime, MINUTES, Minute};
use hourmark_result_rows::{Gap, GapReason, Incomplete, IncompleteReason};
use hourmark_scan::{AppFilter, Spans};
use std::ops::Range;

/// What the scope of an API key keeps out of a list.
#[derive(Debug, Clone, Copy)]
pub enum OutOfScope {
    /// Other apps, with their requests and objectives.
    Requests,
    /// The calls that other apps make.
    Calls,
    /// The problems of other apps, and the origins in them.
    Problems,
}

impl OutOfScope {
    /// Returns the gap of a key with this scope. It is the same whether or not there are other apps.
    pub fn gap(self, scope: Option<&Scope>) -> Option<Gap> {
        let consequence = match self {
            OutOfScope::Requests => "other apps are neither listed nor counted",
            OutOfScope::Calls => "callers among the other apps are not listed",
            OutOfScope::Problems => {
                "the problems of other apps are not listed, and an origin in one of them is not named"
            }
        };
        let detail = || format!("The API key may read only some apps, so {consequence}.");
        scope.filter(|scope| !scope.is_all()).map(|_| Gap::new(GapReason::Scope, detail()))
    }
}

/// A window with events that overlaps a requested range, but was left out of its empty result by the rounding.
#[derive(Debug, Clone)]
pub struct LeftOut {
    window: Range<Minute>,
    /// The end of the rounded range, which begins where `window` ends.
    end: Minute,
}

impl LeftOut {
    /// Returns the text of an error. `events` says which ones the query has selected.
    pub fn explain(&self, events: &str) -> String {
        let LeftOut { window: Range { start: from, end: border }, end: to } = self;
        let window = if border.0 - from.0 == MINUTES { "hour" } else { "window" };
        format!(
            "the rounded range from {border} to {to} is empty, but the {window} from {from} to {border} overlaps the \
             requested range and has {events}: to include that {window}, use the range from {from} to {to}"
        )
    }

    /// Returns the same as the gap of a list.
    pub fn gap(&self) -> Gap {
        Gap::new(GapReason::Rounding, self.explain("events").replacen("the", "The", 1) + ".")
    }
}

impl Query {
    /// Returns the window that the rounding of a range has left out, if it has selected events. Only empty results ask for it.
    pub async fn left_out(
        &self,
        apps: &[AppFilter],
        filter: &EventFilter,
        range: &TimeRange,
        grid: Grid,
        consistency: &Consistency,
    ) -> Result<Option<LeftOut>, Error> {
        let Some(mut window) = range.left_out(grid) else { return Ok(None) };
        let query = self.unmarked();
        loop {
            let scan = Scan::new(apps.to_vec(), Spans(vec![window.clone()]), Reduction::Totals).filtered(filter);
            match Box::pin(query.run_scan(range.restrict(scan, grid), consistency)).await {
                // A range that was rounded up to a whole hour has not found out that the hour before it has no finer windows.
                Err(Error::Undivided(hour)) if window != Minute::all_of(hour) => window = Minute::all_of(hour),
                result => {
                    let has_events = result?.0.totals.iter().any(|(_, rollup)| rollup.count() > 0);
                    return Ok(has_events.then(|| LeftOut { window, end: range.period(grid).end }));
                }
            }
        }
    }

    /// Returns the gap of a range from `start` on, if it begins before the data of these apps. It reads the list of apps, so only empty
    /// results ask for it.
    pub async fn data_gap(
        &self,
        apps: &[AppFilter],
        start: Minute,
        consistency: &Consistency,
    ) -> Result<Option<Gap>, Error> {
        let query = self.unmarked();
        let incomplete = Box::pin(query.incomplete(apps, start, consistency)).await?;
        Ok(incomplete.map(|Incomplete { reason, data_from }| match reason {
            IncompleteReason::FirstData => {
                Gap::new(GapReason::Recording, format!("The data begins at {data_from}, so nothing is known before."))
            }
            IncompleteReason::Retention => {
                Gap::new(GapReason::Retention, format!("The retention has removed the data before {data_from}."))
            }
        }))
    }

    /// Returns the gap of an app's exemplars from `start` on. They are kept as long as minutes.
    pub fn exemplar_gap(&self, app: &AppId, start: Minute) -> Option<Gap> {
        let Some(minutes_from) = self.conditions().minutes_from() else {
            return Some(Gap::new(GapReason::Retention, "The cluster keeps no minutes, and therefore no examples."));
        };
        let kept = Minute::of(minutes_from.max(self.conditions().expiry().horizon(app.as_str().as_bytes())));
        (start < kept).then(|| Gap::new(GapReason::Retention, format!("Examples from before {kept} are not kept.")))
    }

    /// Returns the gaps in the incidents of these apps, apart from that of a scope.
    pub fn incident_gaps(&self, apps: &[AppFilter], period: &Range<Minute>) -> Vec<Gap> {
        let known = (self.known)();
        let recording = match known.recorded_from.map(Minute::at) {
            None => Some("No check for incidents has been recorded yet.".to_owned()),
            Some(from) => (period.start < from)
                .then(|| format!("The record of incidents begins at {from}, so earlier problems may be missing.")),
        };
        let mut times = unchecked_times(&known, apps, self.conditions().now());
        times.retain(|time| time.start < period.end && period.start < time.end);
        let span = times.iter().cloned().reduce(|all, one| all.start.min(one.start)..all.end.max(one.end));
        let outage = span.map(|Range { start, end }| {
            let how = if times.len() > 1 { "at times between" } else { "between" };
            format!("Some or all checks could not run {how} {start} and {end}, so problems may be missing.")
        });
        let pause = self.detection_pause().map(|reason| format!("{reason}. Apps are checked for problems afterwards."));
        let all = [(GapReason::Recording, recording), (GapReason::Outage, outage), (GapReason::Outage, pause)];
        all.into_iter().filter_map(|(reason, detail)| Some(Gap::new(reason, detail?))).collect()
    }
}

/// Returns the gap of a check at a time, if an outage excuses missing traffic then.
pub(crate) fn grace_gap(known: &Known, at: EventTime) -> Option<Gap> {
    let (outages, until) = known.watch.outages.zip(known.watch.excused_until())?;
    let detail = || {
        format!(
            "After an outage of the cluster, missing traffic may go unreported until {}.",
            Minute(Minute::at(until).0 + 1)
        )
    };
    (outages.first..until).contains(&at).then(|| Gap::new(GapReason::Outage, detail()))
}

/// Returns the times in which some of these apps may not have been checked. A key with a scope cannot read the notices about them.
fn unchecked_times(known: &Known, apps: &[AppFilter], now: EventTime) -> Vec<Range<Minute>> {
    let affects = |notice: &Notice| match notice {
        Notice::Apps { names, count } => {
            *count > names.len() || names.iter().any(|name| apps.iter().any(|filter| filter.has(name.as_str())))
        }
        Notice::NoTelemetry { .. } | Notice::DiskShort(_) | Notice::RunningOut(..) => false,
        Notice::Partitions(_)
        | Notice::Interrupted { .. }
        | Notice::Failing
        | Notice::MinutesOff
        | Notice::Unstable
        | Notice::WritesRejected(_) => true,
    };
    let running = Minute(Minute::at(now).0 + 1);
    let recorded = known.incidents.iter().filter_map(|incident| {
        let end = match incident.finding.notice().filter(|notice| affects(notice))? {
            Notice::Interrupted { until } => Minute(until.0 + 1),
            _ => incident.closure.map_or(running, |closure| closure.end),
        };
        Some(incident.finding.start..end)
    });
    // The notice of a lapse may be closed already, or not yet open.
    let lapses = known.watch.current().filter(|lapse| affects(&lapse.notice)).map(|lapse| lapse.since);
    let current = lapses.chain(known.watch.overdue_since(now)).map(|since| Minute::at(since)..running);
    let mut times = Vec::from_iter(recorded.chain(current));
    times.sort_by_key(|time| (time.start, time.end));
    times.dedup();
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Fake, app};
    use hourmark_detect::{Closure, Criterion, Ending, Finding, FindingKind, Incident, NOTICE_APP, Problem, Watch};
    use hourmark_model::domain::Hour;
    use std::sync::Arc;

    const NOW: Minute = Minute(6000);

    fn query(known: Known) -> Query {
        let mut fake = Fake::new(1);
        fake.now = NOW.start();
        fake.minutes_from = Some(Hour(90));
        let known = Arc::new(known);
        fake.query().with_incidents(Arc::new(move || known.clone()), Arc::new(|_| Box::pin(async { None })))
    }

    /// Has checked since the minute 1000, and has had this notice from 2000 to 2010.
    fn known(notice: Notice) -> Known {
        let criterion = Criterion::Traffic { rate: 0.0, scale: None, left: 0.0 };
        let finding = Finding::new(app(NOTICE_APP), Problem::Silent, Minute(2000), criterion);
        let incident = Incident::open(Finding { kind: FindingKind::Notice(notice), ..finding }, Minute(2002).start());
        let closure = Some(Closure { end: Minute(2010), closed: Minute(2012).start(), ending: Ending::Recovered });
        Known {
            incidents: vec![Incident { closure, ..incident }],
            recorded_from: Some(Minute(1000).start()),
            watch: Watch { checked: Some(NOW.start()), ..Watch::default() },
            ..Known::default()
        }
    }

    fn reasons(known: Known, name: &str, minutes: Range<u32>) -> Vec<GapReason> {
        let period = Minute(minutes.start)..Minute(minutes.end);
        let gaps = query(known).incident_gaps(&[AppFilter::named(&app(name))], &period);
        assert!(gaps.iter().all(|gap| !gap.detail.contains("secret")), "{gaps:?}");
        gaps.iter().map(|gap| gap.reason).collect()
    }

    #[test]
    fn incidents_have_a_gap_only_where_the_apps_were_not_checked() {
        use GapReason::{Outage, Recording};
        let failing = || known(Notice::Failing);
        assert_eq!(reasons(Known::default(), "cart", 5000..6000), [Recording]);
        assert_eq!(reasons(failing(), "cart", 999..6000), [Recording, Outage]);
        assert_eq!(reasons(failing(), "cart", 2009..2020), [Outage]);
        for checked in [1000..2000, 2010..6001] {
            assert_eq!(reasons(failing(), "cart", checked), []);
        }
        assert_eq!(reasons(known(Notice::DiskShort(Vec::new())), "cart", 1000..6000), []);

        let of_one_app = || known(Notice::Apps { names: vec![app("secret")], count: 1 });
        assert_eq!(reasons(of_one_app(), "secret", 1000..6000), [Outage]);
        assert_eq!(reasons(of_one_app(), "cart", 1000..6000), []);

        let overdue = Known { watch: Watch { checked: Some(Minute(5990).start()), ..Watch::default() }, ..failing() };
        assert_eq!(reasons(overdue, "cart", 6000..6001), [Outage]);
    }

    #[test]
    fn exemplars_have_a_gap_before_the_minutes() {
        let gap = |start: u32| query(Known::default()).exemplar_gap(&app("cart"), Minute(start));
        assert_eq!((gap(5399).map(|gap| gap.reason), gap(5400)), (Some(GapReason::Retention), None));
    }
}
