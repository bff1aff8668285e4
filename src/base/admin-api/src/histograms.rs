//! Switching apps between spans and histograms, through `/v1/otlp/settings`.

use hourmark_auth::Scope;
use hourmark_model::domain::{HistogramPeriod, Minute, PeriodSource};
use hourmark_model::format::SourceId;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use utoipa::ToSchema;

/// OpenTelemetry's limit for the name of an instrument.
const METRIC_BYTES_MAX: usize = 255;

/// Switches some apps to their request histograms, or back to their spans.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HistogramSwitch {
    /// Whether the histograms count from then on. Switching back needs the same name or prefix.
    pub enabled: bool,
    /// When, in any form of a query's `from`, rounded down to a minute. The default is the first minute that is at least a
    /// minute ahead. An earlier time is possible only with `enabled`, and only if the apps have no events from then on.
    #[serde(default)]
    pub from: Option<String>,
    /// The metric to read in preference to the usual ones.
    #[serde(default)]
    pub metric: Option<String>,
    /// Whether to switch even if recent points of an app would be rejected.
    #[serde(default)]
    pub force: bool,
    /// The Prometheus source whose histograms count, for an app that is not a prefix. By default, those that arrive over OTLP count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

/// A time in which some apps are counted from histograms.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct HistogramPeriodView {
    /// An app, or a prefix such as `shop-*`.
    pub apps: String,
    /// Its first minute, in UTC.
    #[schema(format = DateTime)]
    pub from: String,
    /// The first minute after it, or null until the apps are switched back.
    #[schema(format = DateTime)]
    pub to: Option<String>,
    /// The metric that is read in preference to the usual ones.
    pub metric: Option<String>,
    /// The largest ratio between the edges of a bucket so far. The bounds of quantiles are wider by at most this factor.
    #[schema(example = 2.5)]
    pub width: f64,
    /// Present if a source reads the histograms from Prometheus.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub source: Option<String>,
    /// Present and true if it has begun without a command, because the app had no spans. It then ends when spans arrive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
}

/// The latest requests of a switched app that were discarded. They are missing from its results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RejectedPoints {
    /// The minute of these requests, in RFC 3339.
    pub time: String,
    /// The label `instance` of the sender. Null if it is unknown.
    pub instance: Option<String>,
    /// Why, and what to change, in English. The wording may change.
    pub advice: String,
    /// Present and true if the requests were not discarded, but the app's source has not read them yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delayed: bool,
}

impl RejectedPoints {
    /// Returns the warning for people.
    pub fn warning(&self, app: &str) -> String {
        if self.delayed {
            return format!("the counts of {app:?} may be too low: {}", self.advice);
        }
        let from = self.instance.as_ref().map(|name| format!(" from the instance {name:?}")).unwrap_or_default();
        format!(
            "the counts of {app:?} are too low: requests{from} were discarded at {}, because {}",
            self.time, self.advice
        )
    }
}

impl HistogramSender {
    /// Returns the warning for people, if its app has no events or no outcomes.
    pub fn warning(&self, app: &str) -> Option<String> {
        if let Some(advice) = self.outcome_advice.as_ref().filter(|_| self.switched) {
            return Some(format!("the errors of {app:?} are unknown. {advice}"));
        }
        let first = self.advice.as_ref().map(|advice| format!(". {advice}")).unwrap_or_default();
        (!self.switched).then(|| {
            format!("{app:?} sends request histograms that are not counted{first}. To count them, run `hourmark otlp histograms --app APP`")
        })
    }
}

/// What is known about the request histograms that an app has recently sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistogramSender {
    /// Whether the app is switched to histograms.
    pub switched: bool,
    /// Why its points cannot count, and what to change, in English. Null if they can. The wording may change.
    pub advice: Option<String>,
    /// Present if its points can count, but show neither success nor failure. It says what to change, in English.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub outcome_advice: Option<String>,
}

impl HistogramSwitch {
    /// Changes the periods of `apps` from the minute `at` on. Returns the minutes that it has added, or the reason why it cannot.
    ///
    /// `source` is the one that the switch names.
    pub fn apply(
        &self,
        apps: &str,
        at: Minute,
        source: Option<(SourceId, &str)>,
        periods: &mut Vec<HistogramPeriod>,
    ) -> Result<Range<Minute>, String> {
        Scope::parse(&[apps.to_owned()])?;
        if self.metric.as_ref().is_some_and(|name| !(1..=METRIC_BYTES_MAX).contains(&name.len())) {
            return Err(format!("the name of a metric must have 1 to {METRIC_BYTES_MAX} bytes"));
        }
        if source.is_some() && (apps.ends_with('*') || !self.enabled || self.metric.is_some()) {
            return Err("to switch to a source, name each app without a *, and name no metric".to_owned());
        }
        // Several sources can count an app, but not beside the histograms of OTLP, which may have the same requests.
        let is_rival = |period: &HistogramPeriod| !self.enabled || period.source.is_some() != source.is_some();
        let had_period = periods.iter().any(|period| period.apps == apps);
        for period in periods.iter_mut().filter(|period| period.apps == apps && is_rival(period)) {
            period.is_automatic = false;
            period.to = Some(period.minutes().end.min(at));
        }
        periods.retain(|period| !period.minutes().is_empty());
        if !self.enabled {
            let unknown = || format!("{apps:?} is not switched to histograms: use the same name or prefix as then");
            return had_period.then_some(at..at).ok_or_else(unknown);
        }
        let own = periods
            .iter()
            .enumerate()
            .filter(|(_, period)| period.apps == apps && period.is_of(source.map(|(id, _)| id)));
        let last = own.max_by_key(|(_, period)| period.minutes().end).map(|(place, _)| place);
        match last.filter(|last| periods[*last].to.is_none_or(|to| to >= at)) {
            Some(last) => {
                let period = &mut periods[last];
                // After an end, spans may have counted again.
                let added = match period.to {
                    Some(to) => {
                        if at < period.from {
                            at..Minute(u32::MAX)
                        } else {
                            to..Minute(u32::MAX)
                        }
                    }
                    None => at..period.from,
                };
                period.from = period.from.min(at);
                period.to = None;
                period.is_automatic = false;
                period.source.iter_mut().for_each(|source| source.released_at = None);
                period.metric = self.metric.clone().or(period.metric.take());
                Ok(added)
            }
            None if periods.len() >= HistogramPeriod::COUNT_MAX => Err(format!(
                "a cluster can have at most {} periods: use prefixes, such as shop-*",
                HistogramPeriod::COUNT_MAX
            )),
            None => {
                let others = periods.iter().filter(|period| period.apps == apps);
                let source = source.map(|(id, name)| PeriodSource::new(id, name, at, others));
                periods.push(HistogramPeriod { metric: self.metric.clone(), source, ..HistogramPeriod::new(apps, at) });
                Ok(at..Minute(u32::MAX))
            }
        }
    }
}

impl From<&HistogramPeriod> for HistogramPeriodView {
    fn from(period: &HistogramPeriod) -> HistogramPeriodView {
        HistogramPeriodView {
            apps: period.apps.clone(),
            from: period.from.to_string(),
            to: period.to.map(|to| to.to_string()),
            metric: period.metric.clone(),
            width: period.bounds.width(),
            source: period.source.as_ref().map(|source| source.name.clone()),
            automatic: period.is_automatic,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minutes_that_have_counted_histograms_stay_in_a_period() {
        let mut periods = Vec::new();
        let mut switch = |enabled, at| {
            let switch = HistogramSwitch { enabled, from: None, metric: None, force: false, source: None };
            let added = switch.apply("shop-*", Minute(at), None, &mut periods)?;
            let all: Vec<_> = periods.iter().map(|period| (period.from.0, period.to.map(|to| to.0))).collect();
            Ok::<_, String>((!added.is_empty(), all))
        };
        assert!(switch(false, 10).unwrap_err().contains("is not switched"));
        assert_eq!(switch(true, 10), Ok((true, vec![(10, None)])));
        assert_eq!(switch(false, 10), Ok((false, vec![])));
        assert_eq!(switch(true, 10), Ok((true, vec![(10, None)])));
        assert_eq!(switch(true, 12), Ok((false, vec![(10, None)])));
        assert_eq!(switch(true, 8), Ok((true, vec![(8, None)])));
        assert_eq!(switch(false, 20), Ok((false, vec![(8, Some(20))])));
        assert_eq!(switch(true, 20), Ok((true, vec![(8, None)])));
        assert_eq!(switch(false, 20), Ok((false, vec![(8, Some(20))])));
        assert_eq!(switch(false, 25), Ok((false, vec![(8, Some(20))])));
        assert_eq!(switch(true, 30), Ok((true, vec![(8, Some(20)), (30, None)])));
    }

    #[test]
    fn sources_count_an_app_together_but_not_beside_otlp() {
        let mut periods = Vec::new();
        let mut switch = |enabled, owner: Option<u64>, at| {
            let source = owner.map(|id| (SourceId(id), ""));
            let switch = HistogramSwitch { enabled, from: None, metric: None, force: false, source: None };
            switch.apply("shop", Minute(at), source, &mut periods).unwrap();
            let owner = |period: &HistogramPeriod| period.source.as_ref().map(|source| source.id.0);
            Vec::from_iter(periods.iter().map(|period| (owner(period), period.from.0, period.to.map(|to| to.0))))
        };
        switch(true, None, 10);
        assert_eq!(switch(true, Some(1), 20), [(None, 10, Some(20)), (Some(1), 20, None)]);
        assert_eq!(switch(true, Some(2), 22), [(None, 10, Some(20)), (Some(1), 20, None), (Some(2), 22, None)]);
        assert_eq!(switch(false, None, 30)[1..], [(Some(1), 20, Some(30)), (Some(2), 22, Some(30))]);
        assert_eq!(switch(true, None, 25)[1..], [(Some(1), 20, Some(25)), (Some(2), 22, Some(25)), (None, 25, None)]);
    }
}
