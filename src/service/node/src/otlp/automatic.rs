//! Lets an app count from its histograms while it has no spans, with no command.
//!
//! An app gets a period when its histograms show requests in a time in which it has no events. The period ends when HTTP spans arrive.
//! As in any period, only one of the two counts in each minute. A point that spans an edge of the period is lost instead of divided.

use super::Otlp;
use cluster::environment::lock;
use futures::future::try_join_all;
use hourmark_auth::RequestQuota;
use hourmark_model::domain::{EventTime, HistogramPeriod, MS_PER_HOUR, MS_PER_MINUTE, Minute, OtlpSettings};
use hourmark_prometheus::{Host as _, Periods};
use hourmark_query::Conditions as _;
use hourmark_server::http::Problem;
use hourmark_server::ingest::otlp::{Flaw, Losses, Witness, YOUNG_MS};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// SDKs export their spans every five seconds, and wait ten seconds for a response.
const SPANS_DELAY: Duration = Duration::from_secs(6);

/// How long a node believes that an app has events. After a deploy without spans, the new processes must still be young then.
const RECHECK_AFTER: Duration = Duration::from_mins(2);

/// An app must have had no events for this long. It grows fourfold with each of its periods, so that rare sampled spans do not make the app
/// go back and forth.
const QUIET_MS: u64 = 2 * MS_PER_MINUTE;

/// A period ends at the first whole minute that is this far ahead, so that all nodes know it in time.
const NOTICE_MS: u64 = 10_000;

/// The other periods are left for commands and for sources.
const PERIODS_MAX: usize = HistogramPeriod::COUNT_MAX / 5 * 4;

/// Bounds the memory.
const WATCHED_APPS_MAX: usize = 20_000;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// What a node knows about the apps whose periods may have to begin or end.
#[derive(Default)]
pub struct Automatic {
    watched: Mutex<BTreeMap<String, Watched>>,
    /// The periods that wait to be stored. After an upgrade, all apps need one at the same time, so they share a change of the settings.
    beginning: Mutex<Vec<HistogramPeriod>>,
    /// The apps whose periods must end.
    with_spans: Mutex<BTreeSet<String>>,
    has_spans: Notify,
}

/// An app that sends histograms which do not count.
struct Watched {
    /// An idle cumulative stream shows the same requests again and again, so only its rise proves that there are new ones.
    witness: Witness,
    /// The app has certainly had requests after this time.
    requests_since_ms: u64,
    seen: Instant,
    has_events_until: Instant,
}

impl Automatic {
    /// Notes the requests that have come as spans, and were discarded.
    pub fn note_spans(&self, settings: &OtlpSettings, discarded: &Losses) {
        let apps = BTreeSet::from_iter(
            discarded.iter().filter(|(lost, _)| lost.flaw == Flaw::OnlySpans).map(|(lost, _)| &lost.instance.app),
        );
        for app in apps.into_iter().filter(|app| settings.histograms_of(app).any(is_running)) {
            lock(&self.with_spans).insert(app.clone());
            self.has_spans.notify_one();
        }
    }

    /// Returns the time after which an app has certainly had requests; `None` if it has recently had events.
    fn watch(&self, app: &str, witness: &Witness) -> Option<u64> {
        let mut all = lock(&self.watched);
        let now = Instant::now();
        if all.len() >= WATCHED_APPS_MAX && !all.contains_key(app) {
            all.pop_first();
        }
        let new = || Watched { witness: witness.clone(), requests_since_ms: 0, seen: now, has_events_until: now };
        let known = all.entry(app.to_owned()).or_insert_with(new);
        let is_same = witness.stream == known.witness.stream;
        let has_risen = is_same && witness.count > known.witness.count;
        let since_ms = if has_risen { known.witness.times_ms.end } else { witness.times_ms.start };
        known.requests_since_ms = known.requests_since_ms.max(since_ms).min(witness.times_ms.end);
        if has_risen || (!is_same && known.seen.elapsed() > RECHECK_AFTER) {
            (known.witness, known.seen) = (witness.clone(), now);
        }
        (now >= known.has_events_until).then_some(known.requests_since_ms)
    }
}

impl Otlp {
    /// See [`Host::count_without_spans`](hourmark_server::ingest::otlp::Host::count_without_spans).
    pub(super) async fn begin_periods(
        &self,
        apps: BTreeMap<String, Witness>,
        key: &RequestQuota,
    ) -> Result<bool, Problem> {
        let mut lookups = Vec::new();
        for (app, witness) in &apps {
            lookups.extend(
                self.automatic.watch(app, witness).map(|since_ms| self.new_period(app, witness, since_ms, key)),
            );
        }
        let periods = try_join_all(lookups).await.map_err(|why| Problem::unavailable(why, RETRY_AFTER))?;
        if periods.iter().all(Option::is_none) {
            // Another export may have begun a period meanwhile.
            let settings = self.rules().cluster;
            return Ok(apps.keys().any(|app| settings.histograms_of(app).any(is_running)));
        }
        let periods = Vec::from_iter(periods.into_iter().flatten());
        lock(&self.automatic.beginning).extend(periods.iter().cloned());
        let _turn = self.widening.lock().await;
        let stored = self.rules().cluster;
        if periods.iter().any(|period| may_begin(&stored.histograms, &period.apps)) {
            let all = [std::mem::take(&mut *lock(&self.automatic.beginning)), periods].concat();
            let edit = |stored: &mut Periods| {
                for period in &all {
                    let is_free = may_begin(stored, &period.apps);
                    stored.extend(is_free.then(|| period.clone()));
                }
            };
            self.change_periods(&edit).await.map_err(|why| Problem::unavailable(why, RETRY_AFTER))?;
        }
        lock(&self.automatic.beginning).retain(|period| may_begin(&self.rules().cluster.histograms, &period.apps));
        Ok(true)
    }

    /// Ends the periods of the apps that send spans, for as long as the node runs.
    pub async fn end_periods(self: Arc<Self>) {
        loop {
            self.automatic.has_spans.notified().await;
            let apps = std::mem::take(&mut *lock(&self.automatic.with_spans));
            let edit = |periods: &mut Periods| {
                let end = Minute(Minute::at(EventTime(self.settings.now().0 + NOTICE_MS)).0 + 1);
                let ending = periods.iter_mut().filter(|period| is_running(period) && apps.contains(&period.apps));
                ending.for_each(|period| period.to = Some(end.max(Minute(period.from.0 + 1))));
            };
            // After a failure, the next spans try again.
            if let Err(error) = self.change_periods(&edit).await {
                tracing::debug!(error, "cannot end the periods of apps with spans at the moment");
            }
        }
    }

    /// Returns the period for an app that has had requests after `since_ms`; `None` if it has events, or must not get one.
    async fn new_period(
        &self,
        app: &str,
        witness: &Witness,
        since_ms: u64,
        key: &RequestQuota,
    ) -> Result<Option<HistogramPeriod>, String> {
        let settings = self.rules().cluster;
        if !may_begin(&settings.histograms, app) || settings.sampling_rate(app).is_some() {
            return Ok(None);
        }
        let end_ms = witness.times_ms.end.min(self.settings.now().0);
        let earlier = Vec::from_iter(settings.histograms_of(app));
        let quiet_ms = QUIET_MS << (2 * earlier.len().min(8));
        // A span has the time at which its request began. Old hours may have no minutes.
        let quiet_from =
            Minute::at(EventTime(since_ms.saturating_sub(MS_PER_MINUTE).min(end_ms.saturating_sub(quiet_ms))));
        let is_recent = since_ms + MS_PER_HOUR >= end_ms;
        let quiet_from = if is_recent { quiet_from } else { Minute::all_of(quiet_from.hour()).start };
        for wait in [Duration::ZERO, SPANS_DELAY] {
            sleep(wait).await;
            if self.has_events(app, quiet_from..Minute(u32::MAX)).await? {
                let until = Instant::now() + RECHECK_AFTER;
                lock(&self.automatic.watched).get_mut(app).into_iter().for_each(|known| known.has_events_until = until);
                return Ok(None);
            }
        }
        if self.apps.admit(self.apps.unknown([app].into_iter()), key).await.is_err() {
            return Ok(None);
        }
        // It begins as early as a process of the app can count in full, and after all other events and periods.
        let young_ms = end_ms.saturating_sub(YOUNG_MS + MS_PER_MINUTE);
        let mut from = Minute::at(EventTime(if is_recent { young_ms.min(since_ms) } else { young_ms }));
        from = earlier.iter().filter_map(|period| period.to).fold(from, Minute::max);
        while from < quiet_from && self.has_events(app, from..quiet_from).await? {
            from = Minute(from.0 + 1);
        }
        Ok(Some(HistogramPeriod { is_automatic: true, ..HistogramPeriod::new(app, from) }))
    }
}

fn is_running(period: &HistogramPeriod) -> bool {
    period.is_automatic && period.to.is_none()
}

/// An app that a user has switched stays as the user has left it. A name that ends with `*` would be a prefix.
fn may_begin(periods: &[HistogramPeriod], app: &str) -> bool {
    let has_ended_by_itself =
        |period: &HistogramPeriod| period.to.is_some() && (period.is_automatic || period.source.is_some());
    periods.len() < PERIODS_MAX
        && !app.ends_with('*')
        && periods.iter().filter(|period| period.has_app(app)).all(has_ended_by_itself)
}
