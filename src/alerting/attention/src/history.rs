//! The JSON response of `/v1/incidents`, and the times about which it cannot know anything.

use crate::handle::Attention;
use hourmark_detect::{IncidentView, Known, Notice};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_result_rows::{Caveats, Gap, GapReason};
use hourmark_scan::AppFilter;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use utoipa::ToSchema;

/// The incidents of a time range.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IncidentList {
    /// The incidents, the newest first.
    pub incidents: Vec<IncidentView>,
    /// Whether there are more than the limit.
    pub truncated: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
}

impl Attention {
    /// Returns the gaps in the incidents of these apps, apart from that of a scope.
    pub fn incident_gaps(&self, apps: &[AppFilter], period: &Range<Minute>) -> Vec<Gap> {
        let known = (self.known)();
        let recording = match known.recorded_from.map(Minute::at) {
            None => Some("No check for incidents has been recorded yet.".to_owned()),
            Some(from) => (period.start < from)
                .then(|| format!("The record of incidents begins at {from}, so earlier problems may be missing.")),
        };
        let mut times = unchecked_times(&known, apps, self.query.conditions().now());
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
    use hourmark_detect::{Closure, Criterion, Ending, Finding, FindingKind, Incident, NOTICE_APP, Problem, Watch};
    use hourmark_query_testing::{Fake, app};
    use std::sync::Arc;

    const NOW: Minute = Minute(6000);

    fn attention(known: Known) -> Attention {
        let mut fake = Fake::new(1);
        fake.now = NOW.start();
        let known = Arc::new(known);
        Attention::new(fake.query())
            .with_incidents(Arc::new(move || known.clone()), Arc::new(|_| Box::pin(async { None })))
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
        let gaps = attention(known).incident_gaps(&[AppFilter::named(&app(name))], &period);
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
}
