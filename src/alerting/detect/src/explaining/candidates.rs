//! Reads the routes, labels and deploys of a finding's app, and chooses the cause.

use crate::explaining::cause::{Breakdown, Effect, Speeds};
use crate::input::history::{DAY_MINUTES, WEEK_DAYS, hour_of};
use crate::input::reader::{Reader, select};
use crate::input::source::{Error, Selection};
use crate::measures::statistics::highest;
use crate::measures::symptom::Symptom;
use crate::records::incident::{Contrast, Criterion, Deploy, Finding, Group};
use crate::records::incident_times::IncidentTimes;
use crate::tuning::{
    BLAMED_MINUTES, CONTRAST_MIN, CURRENT_MINUTES, LATER_MINUTES, LIKELY, MENTIONED_MINUTES, VERSION_BONUS,
};
use hourmark_analysis::deploys::{self, Traffic};
use hourmark_model::domain::{AppId, Label, LabelName, MINUTES, Minute};
use hourmark_scan::{LabelFilter, RouteFilter};
use std::collections::BTreeSet;
use std::ops::Range;

impl Reader<'_> {
    /// Fills in the cause, the route and the deploy. They stay empty if the minutes before the problem are missing.
    pub async fn explain(&self, finding: &mut Finding) -> Result<(), Error> {
        match self.try_explain(finding).await {
            Err(Error::NoMinutes(_)) => Ok(()),
            result => result,
        }
    }

    async fn try_explain(&self, finding: &mut Finding) -> Result<(), Error> {
        let (effect, periods) = self.comparison(finding);
        let selection = select(&finding.app, None, &periods);
        let routes =
            self.breakdown(effect, Selection { routes: RouteFilter::Each, ..selection.clone() }, Speeds::Own).await?;
        let mut labels = Vec::new();
        for name in self.label_names(&finding.app, finding.start.0 - 1..self.now.end()).await? {
            if name.is_version() && !finding.began_earlier {
                finding.deploy = self.deploy_before(&finding.app, finding.start.0).await?;
            }
            let values = Selection { labels: LabelFilter::Each(name.clone()), ..selection.clone() };
            labels.push((name, self.breakdown(effect, values, Speeds::Shared).await?));
        }
        choose(finding, &routes, &labels);
        finding.contrast = self.contrast(finding).await?;
        // A problem of the whole app may show on one route first, and must not seem to escalate when the others follow.
        finding.excess = finding.excess.max(routes.affected_total() / self.now.since(finding.start.0));
        Ok(())
    }

    /// Compares the last minutes of a cause with the rest of its app; `None` unless it is a label's value that fails or rejects more.
    pub async fn contrast(&self, finding: &Finding) -> Result<Option<Contrast>, Error> {
        let (
            Some(cause @ Group::Label(_)),
            Criterion::Share { symptom: symptom @ (Symptom::Failed | Symptom::Rejected), .. },
        ) = (&finding.cause, finding.criterion)
        else {
            return Ok(None);
        };
        // The first minute of a problem is partly healthy.
        let start = (finding.start.0 + 1).clamp(self.now.ago(CURRENT_MINUTES), self.now.ago(1));
        let period = start..self.now.end();
        let count = async |scope| {
            let series = self.series(select(&finding.app, scope, std::slice::from_ref(&period))).await?;
            let rollup = series.first().and_then(|series| series.of(0));
            Ok::<_, Error>(rollup.map_or((0, 0), |rollup| symptom.counts(rollup, self.sketch())))
        };
        let (own_bad, own) = count(Some(cause)).await?;
        let (all_bad, all) = count(None).await?;
        let share = own_bad as f64 / own as f64;
        let others_share = all_bad.saturating_sub(own_bad) as f64 / all.saturating_sub(own) as f64;
        // Without requests, a share is not a number, and the comparison is false.
        Ok((share > CONTRAST_MIN * others_share).then_some(Contrast { share, others_share }))
    }

    /// Returns a period from before a problem. If the start is unknown, the period is the current hour of yesterday.
    pub fn healthy_period(&self, finding: &Finding) -> Range<u32> {
        if finding.began_earlier {
            return hour_of(self.now.ago(DAY_MINUTES));
        }
        IncidentTimes::of_app(self.known, &finding.app).healthy_before(finding.start.0)
    }

    /// Returns what has changed, and the periods before and during the problem.
    fn comparison(&self, finding: &Finding) -> (Effect, [Range<u32>; 2]) {
        let start = finding.start.0;
        let before = self.healthy_period(finding);
        let (effect, end) = match finding.criterion {
            Criterion::Share { symptom, .. } => (Effect::Bad(symptom), self.now.end()),
            Criterion::Budget { .. } => (Effect::Bad(Symptom::Failed), self.now.end()),
            Criterion::Traffic { .. } => {
                let end = self.now.settled().max(start + 1);
                (Effect::Missing(f64::from(end - start) / before.len() as f64), end)
            }
        };
        (effect, [before, start..end])
    }

    async fn breakdown(&self, effect: Effect, selection: Selection, speeds: Speeds) -> Result<Breakdown, Error> {
        let series = self.series(selection).await?;
        Ok(self.compute(move |sketch| Breakdown::new(effect, &series, speeds, sketch)).await)
    }

    /// Returns the last deploy between the start of a problem and its recovery in the minute `end`.
    pub async fn remedy(&self, finding: &Finding, end: u32) -> Result<Option<Deploy>, Error> {
        let deploy = match self.deploy_before(&finding.app, end).await {
            Err(Error::NoMinutes(_)) => None,
            deploy => deploy?,
        };
        Ok(deploy.filter(|deploy| deploy.first_seen > finding.start && Some(deploy) != finding.deploy.as_ref()))
    }

    /// Returns the newest deploy shortly before a minute. The first version of an app does not count as a deploy.
    async fn deploy_before(&self, app: &AppId, minute: u32) -> Result<Option<Deploy>, Error> {
        let mentioned = Minute(minute - MENTIONED_MINUTES)..=Minute(minute + LATER_MINUTES);
        let first = hour_of(mentioned.start().0).start;
        let hours_from = |start: u32| (start..first).step_by(MINUTES as usize).map(hour_of);
        let minutes = (first..self.now.end().min(minute + MINUTES)).map(|minute| minute..minute + 1);
        let recent = self.versions(app, hours_from(first - MINUTES).chain(minutes.clone()).collect()).await?;
        // Most apps have had one version, and need no history.
        if recent.iter().flat_map(|window| window.counts.keys()).collect::<BTreeSet<_>>().len() < 2 {
            return Ok(None);
        }
        let windows = self.versions(app, hours_from(first - WEEK_DAYS * DAY_MINUTES).chain(minutes).collect()).await?;
        let newest = deploys::find(&windows, *mentioned.start()).into_iter().rev().find_map(|found| {
            let first_seen = windows[found.first_seen].start;
            (mentioned.contains(&first_seen) && windows[0].start.0 + LATER_MINUTES < first_seen.0).then(|| Deploy {
                version: found.version.clone(),
                first_seen,
                is_rollback: found.is_rollback,
            })
        });
        Ok(newest)
    }

    /// Returns the periods that have events with a version.
    async fn versions(&self, app: &AppId, periods: Vec<Range<u32>>) -> Result<Vec<Traffic>, Error> {
        let selection = Selection { labels: LabelFilter::Each(LabelName::version()), ..select(app, None, &periods) };
        let mut windows: Vec<Traffic> = selection.periods.0.iter().map(Traffic::of).collect();
        Traffic::add(&mut windows, self.series(selection).await?);
        windows.retain(|window| window.samples > 0);
        Ok(windows)
    }
}

/// Names the group with the most evidence, or a new version that explains as much.
fn choose(finding: &mut Finding, routes: &Breakdown, labels: &[(LabelName, Breakdown)]) {
    let group_count = routes.group_count() + labels.iter().map(|(_, values)| values.group_count()).sum::<usize>();
    // Bonferroni's correction: the more groups are compared, the more likely it is that some group stands out by chance.
    let evidence_min = LIKELY + (group_count.max(1) as f64).ln();
    let standing_out =
        |breakdown: &Breakdown| breakdown.standing_out().filter(|(_, evidence)| *evidence >= evidence_min);
    let route = match (&finding.scope, finding.criterion) {
        // A gap or a burn that was found on a route is about that route by definition.
        (Some(Group::Route(route)), Criterion::Traffic { .. } | Criterion::Budget { .. }) => {
            Some((route.clone(), f64::INFINITY))
        }
        _ => standing_out(routes),
    };
    let of_label = |(name, values): &(LabelName, Breakdown)| {
        let (value, evidence) = standing_out(values)?;
        let preference = if name.is_version() { LIKELY + VERSION_BONUS * evidence } else { 0.0 };
        Some((Group::Label(Label { name: name.clone(), value }), evidence + preference))
    };
    let label = highest(labels.iter().filter_map(of_label), |(_, evidence)| *evidence);
    let rival = route.clone().map(|(route, evidence)| (Group::Route(route), evidence));
    finding.cause = match (blamed_deploy(finding, labels), label) {
        _ if matches!(
            (&finding.scope, finding.criterion),
            (Some(Group::Label(_)), Criterion::Traffic { .. } | Criterion::Budget { .. })
        ) =>
        {
            finding.scope.clone()
        }
        (Some(version), None) => Some(version),
        (Some(version), Some((label, _))) if label == version => Some(version),
        (_, label) => highest(label.into_iter().chain(rival), |(_, evidence)| *evidence).map(|(group, _)| group),
    };
    finding.on_all_routes = route.is_none() && routes.is_everywhere() && routes.affects_most();
    finding.of_route = route.is_some()
        && (finding.scope.is_some()
            || !matches!(finding.criterion, Criterion::Traffic { .. } | Criterion::Budget { .. }));
    finding.route = route.map(|(route, _)| route).or_else(|| routes.only_group().cloned());
}

fn blamed_deploy(finding: &Finding, labels: &[(LabelName, Breakdown)]) -> Option<Group> {
    let deploy = finding.deploy.as_ref().filter(|deploy| deploy.first_seen.0 + BLAMED_MINUTES >= finding.start.0)?;
    let (name, versions) = labels.iter().find(|(name, _)| name.is_version())?;
    versions
        .is_confined_to(&deploy.version)
        .then(|| Group::Label(Label { name: name.clone(), value: deploy.version.clone() }))
}
