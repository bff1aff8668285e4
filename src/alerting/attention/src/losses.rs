//! Keeps the list from calling an app healthy whose lost or unread requests or unknown outcomes could be a problem.

use crate::response::{AttentionResponse, UncheckedApps};
use hourmark_model::domain::{AppId, EventTime, Minute};
use hourmark_model::format::PrometheusSource;
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::lacks::Within;
use hourmark_query::request::Consistency;
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_result_rows::{Missing, decide};
use hourmark_scan::{AppFilter, Spans, TimeFilter};
use std::collections::BTreeMap;

/// The minutes that the numbers of a problem cover.
const RECENT_MINUTES: u32 = 5;

/// One failure in so many requests opens no incident.
const HARMLESS_ONE_IN: u64 = 100;

/// The apps that the sentence names.
const NAMED_MAX: usize = 5;

impl AttentionResponse {
    /// Counts an app as unchecked if its source lags, or if its recent losses could hide a problem. `query` must have read the apps in the
    /// hours before `at`.
    pub async fn add_losses(
        &mut self,
        query: &Query,
        apps: &[AppFilter],
        at: EventTime,
        consistency: &Consistency,
    ) -> Result<(), Error> {
        let now = Minute::at(at).0;
        let recent = Spans(vec![Minute(now.saturating_sub(RECENT_MINUTES))..Minute(now + 1)]);
        let lacks = query.lacks(apps, &recent, &TimeFilter::default(), consistency).await?;
        let lags = |app: &&AppId| {
            let read_until = lacks.read_until(Within { app: Some(app), place: None });
            read_until.is_some_and(|until| at.0.saturating_sub(until.0) > PrometheusSource::LAG_MS_MAX)
        };
        self.add_unchecked(lacks.apps().filter(lags).map(AppId::to_string).collect(), "were not read by their source");
        if lacks.lost(Within::default()) == 0 {
            return Ok(());
        }
        let (found, _) = query.run_scan(Scan::new(apps.to_vec(), recent, Reduction::Apps), consistency).await?;
        let counts = BTreeMap::from_iter(found.series.iter().filter_map(|one| Some((&one.app, one.of(0)?.count()))));
        let may_hide_problem = |app: &&AppId| {
            let missing = Missing { lost: lacks.lost(Within { app: Some(app), place: None }), ..Missing::default() };
            let harmless = counts.get(app).map_or(0, |count| count / HARMLESS_ONE_IN);
            decide(|case| !case.is_worst() || case.added(missing) <= harmless).is_err()
        };
        self.add_unchecked(
            Vec::from_iter(lacks.apps().filter(may_hide_problem).map(AppId::to_string)),
            "could not be counted",
        );
        Ok(())
    }

    /// Counts apps as unchecked. `lack` says what is wrong with their requests.
    pub(crate) fn add_unchecked(&mut self, mut apps: Vec<String>, lack: &str) {
        if apps.is_empty() {
            return;
        }
        apps.sort_unstable();
        let mut names = apps[..apps.len().min(NAMED_MAX)].join(", ");
        if apps.len() > NAMED_MAX {
            names += &format!(" and {} more", apps.len() - NAMED_MAX);
        }
        let detail = format!(
            "so many requests of {names} {lack} in the last {RECENT_MINUTES} minutes that they may hide a problem"
        );
        let unchecked = self.unchecked.get_or_insert_with(UncheckedApps::default);
        unchecked.detail = if unchecked.detail.is_empty() { detail } else { format!("{}; {detail}", unchecked.detail) };
        unchecked.apps.extend(apps);
        unchecked.apps.sort_unstable();
        unchecked.apps.dedup();
        unchecked.apps.truncate(super::APPS_MAX);
    }
}
