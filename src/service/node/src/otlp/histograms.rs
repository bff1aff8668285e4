//! Checks that apps can be switched to histograms, and keeps the bounds of their buckets in the settings.

use super::losses::OUTCOME_ADVICE;
use super::{Otlp, STEP_TIMEOUT};
use crate::senders::HistogramNote;
use crate::setting_changes;
use futures::future::join;
use hourmark_admin_api::{HistogramSender, HistogramSwitch};
use hourmark_cluster_settings::Settings;
use hourmark_model::domain::{EventTime, HistogramPeriod, Minute};
use hourmark_model::format::{SourceDefinitions, SourceId};
use hourmark_query::Conditions as _;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_scan::{AppFilter, Spans};
use hourmark_server::http::Problem;
use hourmark_server::ingest::otlp::Host as _;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A switch is at least this far ahead, so that all nodes know it before the first request that it applies to.
const NOTICE_MS: u64 = 60_000;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A switch whose minute is decided.
pub struct Switch<'a> {
    apps: &'a str,
    requested: &'a HistogramSwitch,
    source: Option<(SourceId, &'a str)>,
    at: Minute,
}

impl Switch<'_> {
    /// See [`HistogramSwitch::apply`].
    pub fn apply(&self, periods: &mut Vec<HistogramPeriod>) -> Result<Range<Minute>, Problem> {
        self.requested.apply(self.apps, self.at, self.source, periods).map_err(rejection)
    }

    fn filter(&self) -> AppFilter {
        let prefix = self.apps.strip_suffix('*');
        AppFilter::new(prefix.unwrap_or(self.apps).to_owned(), prefix.is_some())
    }
}

impl Otlp {
    /// Returns the switches with their minutes, and warnings. Fails if requests would count twice, or if an app would lose its requests.
    pub(super) async fn check_switches<'a>(
        &self,
        requested: &'a BTreeMap<String, HistogramSwitch>,
    ) -> Result<(Vec<Switch<'a>>, Vec<String>), Problem> {
        let (mut switches, mut warnings) = (Vec::new(), Vec::new());
        if requested.is_empty() {
            return Ok((switches, warnings));
        }
        let (senders, contents) = join(self.recent_histograms(), self.recent_contents()).await;
        let now = self.settings.now();
        let soonest = Minute(Minute::at(EventTime(now.0 + NOTICE_MS - 1)).0 + 1);
        let mut periods = self.rules().cluster.histograms.clone();
        for (apps, requested) in requested {
            let from = requested.from.as_deref().map(|text| TimeRange::parse_time("from", text, None, now));
            let at =
                from.transpose().map_err(|error| Problem::bad_parameter("from", error))?.map_or(soonest, Minute::at);
            if at < soonest && !requested.enabled {
                return Err(rejection(format!(
                    "apps can be switched back from {soonest} on, so that no request counts twice"
                )));
            }
            let source = requested.source.as_deref().map(|name| self.period_source(name)).transpose()?;
            let switch = Switch { apps, requested, source, at };
            let added = switch.apply(&mut periods)?;
            if self.has_events_in(switch.filter(), added.start..added.end.min(soonest)).await? {
                return Err(rejection(format!(
                    "{apps:?} has events after {}, whose requests would count twice: leave out the time",
                    added.start
                )));
            }
            if requested.enabled && switch.source.is_none() {
                let silence = check_senders(&switch, &senders)?;
                // The notes are about the usual metrics, so they say nothing about another one.
                match silence.is_some() || requested.metric.is_some() {
                    true => warnings.extend(silence),
                    false => {
                        warnings.extend(self.losses(&switch.filter(), &contents, |app| senders.contains_key(app)).await)
                    }
                }
            }
            switches.push(switch);
        }
        Ok((switches, warnings))
    }

    fn period_source<'a>(&self, name: &'a str) -> Result<(SourceId, &'a str), Problem> {
        if !self.rules().stores_points {
            return Err(rejection("an app can be switched to a source once all nodes are upgraded".to_owned()));
        }
        let sources = SourceDefinitions::decode(&self.cluster.sources().1).unwrap_or_default();
        let source = sources.prometheus.get(name).map(|source| (source.id, name));
        source.ok_or_else(|| {
            rejection(format!("no source that reads Prometheus is named {name:?}: run `hourmark source list`"))
        })
    }

    /// Returns the apps that have sent request histograms to any node.
    pub(super) async fn recent_histograms(&self) -> BTreeMap<String, HistogramSender> {
        let senders = self.histogram_senders.of_cluster(&self.cluster, Instant::now() + STEP_TIMEOUT);
        let (senders, contents) = join(senders, self.recent_contents()).await;
        let mut senders = self.described(senders);
        for (app, sender) in senders.iter_mut().filter(|(_, sender)| sender.advice.is_none()) {
            let lacks_outcomes = contents.get(app).is_some_and(|shown| shown.has_unknown_outcome);
            sender.outcome_advice =
                lacks_outcomes.then(|| format!("Its histogram points have no status: {OUTCOME_ADVICE}"));
        }
        senders
    }

    /// Adds to the notes what the settings say.
    pub(super) fn described(&self, senders: BTreeMap<String, HistogramNote>) -> BTreeMap<String, HistogramSender> {
        let settings = self.rules().cluster;
        let described = senders.into_iter().map(|(app, (_, flaw))| {
            let switched = settings.histograms_of(&app).any(|period| period.to.is_none() && period.is_of(None));
            let advice = flaw.map(|flaw| format!("Its request histogram cannot be counted, because {flaw}"));
            (app, HistogramSender { switched, advice, outcome_advice: None })
        });
        described.collect()
    }

    /// See [`Host::widen_buckets`](hourmark_server::ingest::otlp::Host::widen_buckets).
    pub(super) async fn widen(&self, wider: &[HistogramPeriod]) -> Result<(), Problem> {
        let _turn = self.widening.lock().await;
        let stored = self.rules().cluster;
        if widened(&stored.histograms, wider) == stored.histograms {
            return Ok(());
        }
        let edit = |mut settings: Settings| {
            let otlp = Arc::make_mut(&mut settings.otlp);
            otlp.histograms = widened(&otlp.histograms, wider);
            Ok(settings)
        };
        let changed = setting_changes::change(&self.cluster, &self.settings, edit).await;
        // An exporter retries only a few statuses, and a conflict is not one of them.
        changed.map(drop).map_err(|problem| Problem::unavailable(problem.detail, RETRY_AFTER))
    }

    pub(super) async fn has_events_in(&self, apps: AppFilter, minutes: Range<Minute>) -> Result<bool, Problem> {
        if minutes.is_empty() {
            return Ok(false);
        }
        let scan = Scan::new(vec![apps], Spans(vec![minutes]), Reduction::Totals);
        match self.query.run_scan(scan, &Consistency::Linearizable).await {
            Ok((found, _)) => Ok(!found.totals.is_empty()),
            // The hour has events, and it is unknown in which minutes.
            Err(Error::Undivided(_)) => Ok(true),
            Err(error) => Err(Problem::unavailable(error.to_string(), RETRY_AFTER)),
        }
    }
}

/// Fails if the points of an app would be rejected, unless the switch is forced. Returns a warning if none of the apps has sent any.
fn check_senders(switch: &Switch<'_>, senders: &BTreeMap<String, HistogramSender>) -> Result<Option<String>, Problem> {
    let filter = switch.filter();
    let mut own = senders.iter().filter(|(app, _)| filter.has(app)).peekable();
    let warning = own.peek().is_none().then(|| {
        format!(
            "{:?} has sent none of the usual request histograms in the last 10 minutes, and its HTTP spans will not count",
            switch.apps
        )
    });
    // The advice is about the usual metrics, so it says nothing about another one.
    let flawed = own.find_map(|(app, sender)| Some((app, sender.advice.as_ref()?)));
    match flawed.filter(|_| switch.requested.metric.is_none() && !switch.requested.force) {
        Some((app, advice)) => {
            Err(rejection(format!("{app:?} would lose its requests. {advice}. To switch anyway, use --force")))
        }
        None => Ok(warning),
    }
}

/// Returns the periods with bounds that also hold for those of `wider`. A period may have been extended since `wider` was copied from it.
fn widened(periods: &[HistogramPeriod], wider: &[HistogramPeriod]) -> Vec<HistogramPeriod> {
    let widen = |period: &HistogramPeriod| {
        let bounds = HistogramPeriod::bounds_in(wider.iter().filter(|one| one.apps == period.apps), &period.minutes());
        HistogramPeriod { bounds: period.bounds.union(bounds.as_ref().unwrap_or(&period.bounds)), ..period.clone() }
    };
    periods.iter().map(widen).collect()
}

fn rejection(why: String) -> Problem {
    Problem::bad_parameter("histograms", why)
}
