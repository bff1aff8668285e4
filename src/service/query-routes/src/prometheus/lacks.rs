//! Warns in the results of PromQL of the selected apps that lack requests. An empty result gets the warnings too.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_model::domain::{AppId, EventTime};
use hourmark_query::error::Error;
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::promql::{Apps, DataEnd, PromqlError};
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_result_rows::{Coverage, UnknownOutcomes};
use hourmark_scan::Spans;

/// The apps of a selector that get warnings of their own. A shared setting can be wrong for a whole fleet.
const NAMED_APPS_MAX: usize = 5;

impl ApiRequest {
    /// Returns the warnings for those apps of `extent` that match `apps`. This request must have read them.
    pub(super) async fn lack_warnings(&self, apps: &Apps, extent: &Scan) -> Result<Vec<String>, Error> {
        let lacks = self.query.lacks(&extent.apps, &extent.periods, &extent.times, &self.consistency).await?;
        if lacks.apps().next().is_none() {
            return Ok(Vec::new());
        }
        let apps = apps.clone();
        let now = self.query.conditions().now();
        let check_alive = self.check_alive();
        let is_selected = move |app: &AppId| check_alive().is_ok() && apps.has(app.as_str());
        Ok(self.query.compute(move || warnings(&lacks, is_selected, now)).await)
    }

    /// Fails if the apps lack hours of a combination of labels. The series without those labels would get the requests of these hours.
    pub(super) async fn check_has_all_hours(&self, apps: &Apps, scan: &Scan) -> Result<(), Error> {
        let lacks = self.query.lacks(&scan.apps, &scan.periods, &scan.times, &self.consistency).await?;
        let apps = apps.clone();
        let find = move || {
            lacks.apps().filter(|app| apps.has(app.as_str())).find_map(|app| {
                let apart = lacks.coverage(Within { app: Some(app), place: None }, [])?.labels_apart.into_iter().next()?;
                Some(format!(
                    "the label {:?} of app {:?} cannot be combined with others from {} to {}, so the requests without a label \
                     cannot be told from the others: require each label, as in region!=\"\", or change the time range",
                    apart.label,
                    app.as_str(),
                    apart.hours.first()?.from,
                    apart.hours.last()?.to
                ))
            })
        };
        self.query.compute(find).await.map_or(Ok(()), |why| Err(PromqlError::Execution(why).into()))
    }

    /// Returns the warnings for the requests without an outcome in the periods of a selector's `scan`. They cover its apps as a whole.
    pub(super) async fn outcome_warnings(&self, apps: &Apps, scan: &Scan) -> Result<Vec<String>, Error> {
        let Some((first, last)) = scan.periods.0.first().zip(scan.periods.0.last()) else { return Ok(Vec::new()) };
        let whole = Scan::new(scan.apps.clone(), Spans(vec![first.start..last.end]), Reduction::Apps);
        let mut pages = self.query.pages(whole, &self.consistency).await?;
        let mut unknown = UnknownOutcomes::default();
        while let Some((page, _)) = pages.try_next().await? {
            let apps = apps.clone();
            let check_alive = self.check_alive();
            let add_page = move || {
                let selected = page.series.iter().filter(|one| check_alive().is_ok() && apps.has(one.app.as_str()));
                selected.filter_map(|one| one.of(0)).map(UnknownOutcomes::of_rollup).fold(unknown, UnknownOutcomes::and)
            };
            unknown = self.query.compute(add_page).await;
        }
        Ok(Coverage::from(unknown).sentences())
    }
}

fn warnings(lacks: &Lacks, is_selected: impl Fn(&AppId) -> bool, now: EventTime) -> Vec<String> {
    let lacking = lacks.apps().filter_map(|app| Some((app, coverage(lacks, app, now)?)));
    let mut selected = lacking.filter(|(app, _)| is_selected(app));
    let mut warnings = Vec::new();
    for (app, coverage) in selected.by_ref().take(NAMED_APPS_MAX) {
        warnings.extend(coverage.sentences().iter().map(|sentence| format!("app {:?}: {sentence}", app.as_str())));
    }
    warnings.extend(selected.next().map(|_| "further apps lack requests: select fewer apps to see which".to_owned()));
    warnings
}

/// Returns what an app lacks. Ranges allow for the usual delay of a source, so only a lag counts.
fn coverage(lacks: &Lacks, app: &AppId, now: EventTime) -> Option<Coverage> {
    let within = Within { app: Some(app), place: None };
    let mut coverage = lacks.coverage(within, [])?;
    if lacks.read_until(within).is_some_and(|until| !DataEnd::new(until, now).is_lagging) {
        coverage.read_until = None;
    }
    coverage.unless_complete()
}
