//! Reads the routes, labels and deploys of a finding's app, and chooses the cause.

use crate::cause::{Breakdown, Effect, Speeds};
use crate::history::{DAY_MINUTES, hour_of};
use crate::incident::{Criterion, Deploy, Finding, Group};
use crate::reader::{Reader, select};
use crate::source::{Error, Selection};
use crate::statistics::{LIKELY, highest};
use crate::symptom::Symptom;
use crate::traffic::before;
use hourmark_model::domain::{Label, LabelName, LabelValue, Minute};
use hourmark_scan::{LabelFilter, RouteFilter, SeriesRollups};
use std::ops::Range;

/// A deploy is mentioned if the problem began at most so many minutes after it.
const MENTIONED_MINUTES: u32 = 30;

/// A version that has replaced all others can only be blamed by its time: the problem must begin within so many minutes.
const BLAMED_MINUTES: u32 = 5;

/// The start of a problem is an estimate, so a deploy may seem this much later.
const LATER_MINUTES: u32 = 2;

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
                finding.deploy = self.deploy(finding).await?;
            }
            let values = Selection { labels: LabelFilter::Each(name.clone()), ..selection.clone() };
            labels.push((name, self.breakdown(effect, values, Speeds::Shared).await?));
        }
        choose(finding, &routes, &labels);
        // A problem of the whole app may show on one route first, and must not seem to escalate when the others follow.
        finding.excess = finding.excess.max(routes.affected_total() / self.now.since(finding.start.0));
        Ok(())
    }

    /// Returns what has changed, and the periods before and during the problem.
    fn comparison(&self, finding: &Finding) -> (Effect, [Range<u32>; 2]) {
        let start = finding.start.0;
        // The problem may have begun within the minute before its start.
        let before = if finding.began_earlier { hour_of(self.now.ago(DAY_MINUTES)) } else { before(start - 1) };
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

    /// Returns the newest version that appeared shortly before a problem, beside or after another version.
    async fn deploy(&self, finding: &Finding) -> Result<Option<Deploy>, Error> {
        let minutes = finding.start.0 - MENTIONED_MINUTES..self.now.end().min(finding.start.0 + LATER_MINUTES + 1);
        let earlier = hour_of(minutes.start - 60).start..minutes.start;
        let periods: Vec<_> = [earlier].into_iter().chain(minutes.map(|minute| minute..minute + 1)).collect();
        let versions =
            Selection { labels: LabelFilter::Each(LabelName::version()), ..select(&finding.app, None, &periods) };
        let first_seen = |series: SeriesRollups| Some((periods[series.rollups.first()?.0].start, series.route?));
        let mut seen: Vec<(u32, LabelValue)> =
            self.series(versions).await?.into_iter().filter_map(first_seen).collect();
        seen.sort();
        let newest =
            seen.pop().filter(|(newest, _)| seen.first().is_some_and(|(oldest, _)| oldest + LATER_MINUTES < *newest));
        Ok(newest.map(|(minute, version)| Deploy { version, first_seen: Minute(minute) }))
    }
}

/// Names the group with the most evidence, or a new version that explains as much.
fn choose(finding: &mut Finding, routes: &Breakdown, labels: &[(LabelName, Breakdown)]) {
    let group_count = routes.group_count() + labels.iter().map(|(_, values)| values.group_count()).sum::<usize>();
    // Bonferroni's correction: the more groups are compared, the sooner one stands out by chance.
    let evidence_min = LIKELY + (group_count.max(1) as f64).ln();
    let standing_out =
        |breakdown: &Breakdown| breakdown.standing_out().filter(|(_, evidence)| *evidence >= evidence_min);
    let route = match (&finding.scope, finding.criterion) {
        // These are about their route by definition.
        (Some(Group::Route(route)), Criterion::Traffic { .. } | Criterion::Budget { .. }) => {
            Some((route.clone(), f64::INFINITY))
        }
        _ => standing_out(routes),
    };
    let of_label = |(name, values): &(LabelName, Breakdown)| {
        let (value, evidence) = standing_out(values)?;
        // A canary is also one instance. If both explain about as much, the version says more.
        let preference = if name.is_version() { LIKELY + evidence / 10.0 } else { 0.0 };
        Some((Group::Label(Label { name: name.clone(), value }), evidence + preference))
    };
    let label = highest(labels.iter().filter_map(of_label), |(_, evidence)| *evidence);
    let rival = route.clone().map(|(route, evidence)| (Group::Route(route), evidence));
    finding.cause = match (blamed_deploy(finding, labels), label) {
        (Some(version), None) => Some(version),
        (Some(version), Some((label, _))) if label == version => Some(version),
        (_, label) => highest(label.into_iter().chain(rival), |(_, evidence)| *evidence).map(|(group, _)| group),
    };
    finding.on_all_routes = route.is_none() && routes.is_everywhere();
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
