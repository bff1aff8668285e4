//! The two loops that read one source: one follows new scrapes, and one imports the history.
//!
//! Each has a position of its own, so that live data never waits for history. After each range, a loop pauses for as long as the range
//! took, and so keeps the server busy for at most half of the time.

use crate::api::Api;
use crate::error::Error;
use crate::labels::Labels;
use crate::pages::{Fetched, Pages, Size};
use crate::periods::{self, Claimant, Host};
use crate::position::{HISTORY, LIVE, bookmark_of, offset_at, time_of};
use crate::preview::{explain_repeated, usable_jobs};
use crate::progress::Progress;
use crate::response::Series;
use crate::samples::{self, Naming, Page};
use crate::scrapes::assemble;
use crate::twins::{self, OVERLAP_MS};
use cluster_base::environment::{Backoff, lock};
use futures::future::try_join;
use futures::{FutureExt as _, TryFutureExt as _};
use hourmark_ingest::Confirmation;
use hourmark_model::domain::{EventTime, MS_PER_HOUR, Minute};
use hourmark_model::format::{PrometheusSource, RecordOrigin};
use hourmark_otlp::histograms::{Counting, Flaw, LOOK_BACK_MS, Skipped};
use hourmark_otlp::{Losses, Rules, Unreported};
use hourmark_pull::{Crashed, Cursor, Health, Offsets, Parts, RangeWriter, Retries, StoredOffsets};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// A poll costs the server by series, and hardly by sample, so polling for each scrape would be wasteful.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// How soon a job that cannot be read is noticed.
const ADVICE_INTERVAL: Duration = Duration::from_mins(10);

/// A source does not count as running if its next page takes longer.
const STANDSTILL_MAX: Duration = Duration::from_mins(1);

const RETRY_WAIT_MIN: Duration = Duration::from_secs(1);

/// A time without any histogram is passed in steps of this length.
const EMPTY_STEP_MS: u64 = 24 * MS_PER_HOUR;

const INVALID_APP: &str =
    "the name of their app is too long, or has a control character; choose another label with --app";

/// The reader of one source.
pub struct Reader {
    name: String,
    definition: PrometheusSource,
    api: Api,
    host: Arc<dyn Host>,
    writer: Arc<RangeWriter>,
    cursor: Cursor,
    live: Track,
    history: Track,
    /// The tracks have its health.
    progress: Mutex<Progress>,
    /// What was wrong with the server's times in the last poll.
    time_advice: Mutex<Option<String>>,
}

/// One of the two loops.
struct Track {
    number: i32,
    /// The time before which it reads.
    end: EventTime,
    retries: Retries,
    size: Mutex<Size>,
    /// Since when it has worked on its next page; `None` during a pause.
    busy_since: Mutex<Option<Instant>>,
    /// When it has last loaded its offsets, or has counted a page.
    counted: Mutex<Minute>,
}

impl Reader {
    /// Creates a reader, which does nothing until it is [run](Reader::run). `api` must have the selection of the definition.
    pub fn new(
        name: &str,
        definition: PrometheusSource,
        api: Api,
        host: Arc<dyn Host>,
        writer: Arc<RangeWriter>,
        stored: Arc<dyn StoredOffsets>,
    ) -> Reader {
        let track = |number, end| {
            let retries = Retries::new(name, &writer.environment, Backoff::new(RETRY_WAIT_MIN, POLL_INTERVAL));
            Track {
                number,
                end,
                retries,
                size: Mutex::default(),
                busy_since: Mutex::default(),
                counted: Mutex::new(Minute(0)),
            }
        };
        Reader {
            name: name.to_owned(),
            live: track(LIVE, EventTime::end()),
            history: track(HISTORY, definition.live_from.start()),
            cursor: Cursor::new(definition.id, writer.clone(), stored),
            definition,
            api,
            host,
            writer,
            progress: Mutex::default(),
            time_advice: Mutex::default(),
        }
    }

    /// Returns the definition that it reads.
    pub fn definition(&self) -> &PrometheusSource {
        &self.definition
    }

    /// Returns what stamps its ranges.
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Returns how far it is.
    pub fn progress(&self) -> Progress {
        let Health { is_running, error } = self.live.retries.health();
        let standstill = lock(&self.live.busy_since).map(|since| since.elapsed()).filter(|time| *time > STANDSTILL_MAX);
        let error = error.or(standstill.map(|time| {
            format!(
                "it has not advanced for {} seconds, because Prometheus, the cluster or other sources are busy",
                time.as_secs()
            )
        }));
        let error =
            error.or(self.history.retries.health().error.map(|why| format!("cannot import the history: {why}")));
        let mut progress =
            Progress { is_running: is_running && error.is_none(), error, ..lock(&self.progress).clone() };
        progress.advice.extend(lock(&self.time_advice).clone());
        let settings = self.host.rules().cluster;
        progress.left_out.retain(|app| !periods::has_claimed(&settings.histograms, self.definition.id, app));
        progress
    }

    /// Reads, and retries after every failure. Returns only if it must stop, with the reason.
    pub async fn run(&self) -> String {
        if self.definition.server.lacks_secrets() {
            return "a backup has no credentials; repeat its `hourmark source add`, and resume it".to_owned();
        }
        match try_join(self.follow(&self.live), self.follow(&self.history)).await {
            Ok(_) => "it has reached the last time that Hourmark can store".to_owned(),
            Err(crashed) => crashed.to_string(),
        }
    }

    async fn follow(&self, track: &Track) -> Result<(), Crashed> {
        let offset = || Vec::from_iter(lock(&self.progress).offsets.get(&track.number).copied());
        track.retries.run(|| self.read(track).map_err(|error| error.to_string()).boxed(), offset).await
    }

    /// Reads from the stored position to the end of the track. After an error, it starts over.
    async fn read(&self, track: &Track) -> Result<(), Error> {
        let mut offsets =
            self.cursor.load(&self.definition.start, &self.definition.counted).await.map_err(Error::Cluster)?;
        offsets.raise_start(bookmark_of(track.number), offsets.wanted(track.number).start);
        let (source, slots) = (self.definition.clone(), self.writer.log.slots());
        let loaded = Arc::new(samples::Track { source, number: track.number, offsets: offsets.clone(), slots });
        *lock(&track.counted) = self.points_minute();
        let mut complete = EventTime(0);
        let mut overlap_ms = LOOK_BACK_MS;
        let mut advised: Option<Instant> = None;
        loop {
            let wanted = self.note_position(track, &offsets);
            if time_of(wanted.start) >= track.end {
                track.retries.note_success();
                return Ok(());
            }
            if !self.writer.intake.stores_points() {
                return Err(Error::Upgrading);
            }
            let began = Instant::now();
            *lock(&track.busy_since) = Some(began);
            if time_of(wanted.start) >= complete {
                complete = self.complete_until(track).await?;
            }
            let wanted = wanted.start..wanted.end.min(offset_at(complete));
            if !wanted.is_empty() {
                let end = loop {
                    match self.read_range(track, &loaded, wanted.clone(), overlap_ms).await? {
                        Some(end) => break end,
                        None => sleep(RETRY_WAIT_MIN).await,
                    }
                };
                let mut parts = Parts::new();
                self.cursor.advance(
                    &mut offsets,
                    (bookmark_of(track.number), end),
                    RecordOrigin::default(),
                    &Vec::new(),
                    &mut parts,
                );
                self.writer.commit(parts).await.map_err(Error::Cluster)?;
                overlap_ms = OVERLAP_MS;
            }
            let reached = time_of(self.note_position(track, &offsets).start);
            let took = began.elapsed();
            if track.number == LIVE && advised.is_none_or(|time| time.elapsed() >= ADVICE_INTERVAL) {
                self.advise().await;
                advised = Some(Instant::now());
            }
            track.retries.note_success();
            *lock(&track.busy_since) = None;
            let has_caught_up = reached >= complete && reached < track.end;
            sleep(if has_caught_up { POLL_INTERVAL.saturating_sub(took).max(took) } else { took }).await;
        }
    }

    /// Returns the time before which a track can read now.
    async fn complete_until(&self, track: &Track) -> Result<EventTime, Error> {
        let asked = self.now();
        let horizon = self.api.horizon(asked.0).await?;
        *lock(&self.time_advice) = horizon.as_ref().and_then(|horizon| horizon.advice(asked..self.now()));
        let complete = horizon.map(|horizon| horizon.complete);
        // A server that scrapes nothing any more can still have history.
        let complete = complete.or((track.number == HISTORY).then_some(track.end)).ok_or(Error::NoTargets)?;
        // If the server's clock is far ahead, its scrapes wait instead of being rejected.
        Ok(complete.min(track.end).min(self.writer.intake.time_limits().latest))
    }

    /// Counts the start of the `wanted` offsets, and returns where that ends; `None` if that was too much, so that the next try asks for less.
    async fn read_range(
        &self,
        track: &Track,
        loaded: &Arc<samples::Track>,
        wanted: Range<u64>,
        overlap_ms: u64,
    ) -> Result<Option<u64>, Error> {
        let mut size = lock(&track.size).clone();
        let start_ms = time_of(wanted.start).0;
        let end_within = |length_ms: u64| wanted.end.min(offset_at(EventTime(start_ms + length_ms)));
        // The history goes on a little, because another replica's scrapes may have given the live track its first points.
        let times_before = |end: u64| {
            let end_ms = time_of(end - 1).0 + 1;
            start_ms.saturating_sub(overlap_ms)..end_ms + if end_ms >= track.end.0 { OVERLAP_MS } else { 0 }
        };
        let (end, far_end) = (end_within(size.range_ms), end_within(EMPTY_STEP_MS));
        if far_end > end && self.api.histogram_jobs(&times_before(far_end)).await?.is_empty() {
            return Ok(Some(far_end));
        }
        let minutes = Minute::at(EventTime(start_ms))..Minute(Minute::at(time_of(end - 1)).0 + 1);
        let read = async {
            let mut pages = Pages::list(&self.api, times_before(end), &mut size).await?;
            loop {
                match pages.next(&mut size, time_of(end).0 - start_ms).await? {
                    Fetched::Page(series, _memory) => self.count(series, track, loaded).await?,
                    Fetched::Skipped(targets) => self.lose(&targets, &minutes).await?,
                    Fetched::TooLong => return Ok(None),
                    Fetched::End => return Ok(Some(end)),
                }
                track.retries.note_progress();
                *lock(&track.busy_since) = Some(Instant::now());
            }
        };
        let read = read.await;
        *lock(&track.size) = if read.is_ok() { size } else { size.after_failure() };
        read
    }

    /// Counts the scrapes of a page.
    async fn count(&self, series: Vec<Series>, track: &Track, loaded: &Arc<samples::Track>) -> Result<(), Error> {
        let intake = &self.writer.intake;
        let permit = intake.admit().map_err(hourmark_ingest::Error::from)?;
        let naming = self.naming();
        let divide =
            move || naming.divide(&twins::mask(&assemble(series, &naming.metrics), |scrape| naming.first_app(scrape)));
        let (parts, has_invalid_app) = self.api.compute(divide).await;
        if has_invalid_app {
            lock(&self.progress).note_skipped(String::new(), INVALID_APP.to_owned(), 1);
        }
        self.claim(samples::apps_of(&parts)).await?;

        let (naming, loaded, now) = (self.naming(), loaded.clone(), self.points_minute());
        // The scrapes that it has counted before must only give points again, and the offsets that it has loaded decide that.
        if std::mem::replace(&mut *lock(&track.counted), now) < periods::remembered_from(now) {
            return Err(Error::Cluster(
                "it has counted nothing for a day, and starts over from its position".to_owned(),
            ));
        }
        let rules = naming.rules.clone();
        let (page, addresses) = self.api.compute(move || Page::new(parts, naming, &loaded, now)).await;
        let mut counting =
            Counting::new(intake, rules, (Arc::new(page), addresses), &permit, Some(self.cursor.stamp()));
        while let Some(round) = counting.next_round().await? {
            if !round.widened.is_empty() {
                self.host.widen(&round.widened).await.map_err(Error::Cluster)?;
            }
            counting.store(round).await?;
            let counted = std::mem::take(&mut counting.counted);
            let mut progress = lock(&self.progress);
            progress.accepted += counted.accepted;
            for Skipped { app, flaw, requests } in counted.skipped {
                progress.note_skipped(app, flaw.to_string(), requests);
            }
        }
        Ok(())
    }

    /// Stores a loss in each minute of some targets that cannot be read. Nobody knows its size, so it is one request.
    async fn lose(&self, targets: &[(Labels, Range<Minute>)], range: &Range<Minute>) -> Result<(), Error> {
        let naming = self.naming();
        for (target, scraped) in targets {
            let Some(instance) = naming.instance(target, &Labels::default()).map(Arc::new) else { continue };
            let minutes = range.start.max(scraped.start)..range.end.min(scraped.end);
            self.claim([instance.app.clone()].into()).await?;
            let settings = self.host.rules().cluster;
            let is_own =
                |minute: &Minute| settings.sources_of(&instance.app, *minute).any(|id| id == self.definition.id);
            let mut losses = Losses::default();
            (minutes.start.0..minutes.end.0)
                .map(Minute)
                .filter(is_own)
                .for_each(|minute| losses.add(&instance, Flaw::TooManySeries, minute, 1));
            if !losses.is_empty() {
                let name = instance.name.as_deref().unwrap_or_default();
                lock(&self.progress).note_skipped(
                    instance.app.clone(),
                    format!("{name}: {}", Flaw::TooManySeries),
                    losses.len() as u64,
                );
                let identity = format!("{:?} {name} {} {minutes:?}", self.definition.id, instance.app);
                Unreported::new(identity.as_bytes(), losses).store(&self.writer.intake).await?;
            }
        }
        Ok(())
    }

    /// Claims the new ones of these apps. On return, the node's settings are confirmed, because they decide whether a request counts.
    async fn claim(&self, mut apps: BTreeSet<String>) -> Result<(), Error> {
        let (settings, source) = (self.host.rules().cluster, &self.definition);
        apps.retain(|app| {
            !periods::has_claimed(&settings.histograms, source.id, app) && !lock(&self.progress).left_out.contains(app)
        });
        if !apps.is_empty() || periods::lacks_points(&settings.histograms, source.id) {
            let read_from = lock(&self.progress).first_unread(source);
            let claimant = Claimant { name: &self.name, source, read_from, now: self.points_minute() };
            let left_out = periods::claim(&*self.host, claimant, apps.into_iter().collect()).await?;
            lock(&self.progress).left_out.extend(left_out);
        }
        let confirmation = self.writer.confirm_settings().await;
        confirmation.and_then(|confirmation| confirmation.check(Confirmation::ByMajority)).map_err(Error::Cluster)
    }

    /// A failure keeps the earlier advice, because it must not hold up the scrapes.
    async fn advise(&self) {
        let now_ms = self.now().0;
        let times_ms = now_ms.saturating_sub(MS_PER_HOUR)..now_ms;
        if let Ok(Ok((_, mut advice))) = timeout(POLL_INTERVAL, usable_jobs(&self.api, &times_ms)).await {
            advice.extend(self.definition.selection.ignored_jobs.iter().map(|job| explain_repeated(job)));
            lock(&self.progress).advice = advice;
        }
    }

    fn naming(&self) -> Naming {
        let selection = &self.definition.selection;
        Naming {
            rules: Rules { splits_environments: selection.splits_environments, ..self.host.rules() },
            metrics: self.api.metrics.clone(),
            app_label: selection.app_label.clone(),
        }
    }

    fn points_minute(&self) -> Minute {
        Minute::at(self.writer.intake.points_time())
    }

    fn now(&self) -> EventTime {
        EventTime(self.writer.environment.clock.now_ms())
    }

    /// Returns the offsets that the track wants next.
    fn note_position(&self, track: &Track, offsets: &Offsets) -> Range<u64> {
        let wanted = offsets.wanted(bookmark_of(track.number));
        lock(&self.progress).offsets.insert(track.number, wanted.start);
        wanted
    }
}
