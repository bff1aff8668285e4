//! The two loops that read one source: one follows new scrapes, and one imports the history.
//!
//! Each has offsets of its own, so that live data never waits for history. After each range, a loop pauses for as long as the range took,
//! and so keeps the server busy for at most half of the time.

use crate::api::Api;
use crate::events::{Chunk, Converter};
use crate::ownership::{self, Host};
use crate::point::{HISTORY, LIVE, Point, offset_at, time_of};
use crate::preview::{explain_repeated, usable_jobs};
use crate::progress::Progress;
use crate::range::{self, Size};
use cluster_base::environment::{Backoff, lock};
use cluster_base::planted;
use futures::FutureExt as _;
use futures::future::try_join;
use hourmark_ingest::Confirmation;
use hourmark_model::domain::{EventTime, MS_PER_HOUR, PeriodSource};
use hourmark_model::format::{PrometheusSource, RecordOrigin};
use hourmark_otlp::Rules;
use hourmark_pull::{
    Crashed, Cursor, Destination, Health, Offsets, Parts, RangeWriter, Retries, StoredOffsets, requests_in,
};
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A poll costs the server by series, and hardly by sample, so polling for each scrape would be wasteful.
const POLL_INTERVAL: Duration = Duration::from_secs(30);

/// How soon a job that cannot be read is noticed.
const ADVICE_INTERVAL: Duration = Duration::from_mins(10);

const RETRY_WAIT_MIN: Duration = Duration::from_secs(1);

/// A time without any histogram is passed in steps of this length.
const EMPTY_STEP_MS: u64 = 24 * MS_PER_HOUR;

/// The points of a batch, unless that would be too large.
const CHUNK_POINTS: usize = 2048;

const NO_TARGETS: &str =
    "Prometheus has no current targets. Check that it scrapes, and that --select names labels of the series `up`";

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
}

/// One of the two loops.
struct Track {
    topic_partition: i32,
    /// The time before which it reads.
    end: EventTime,
    retries: Retries,
    size: Mutex<Size>,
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
        let track = |topic_partition, end| {
            let retries = Retries::new(name, &writer.environment, Backoff::new(RETRY_WAIT_MIN, POLL_INTERVAL));
            Track { topic_partition, end, retries, size: Mutex::default() }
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
        let error =
            error.or(self.history.retries.health().error.map(|why| format!("cannot import the history: {why}")));
        let mut progress =
            Progress { is_running: is_running && error.is_none(), error, ..lock(&self.progress).clone() };
        let settings = self.host.rules().cluster;
        progress.left_out.retain(|app| !ownership::has_claimed(&settings.histograms, self.definition.id, app));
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
        let offset = || Vec::from_iter(lock(&self.progress).offsets.get(&track.topic_partition).copied());
        track.retries.run(|| self.read(track).boxed(), offset).await
    }

    /// Reads from the stored offsets to the end of the track. After an error, it starts over.
    async fn read(&self, track: &Track) -> Result<(), String> {
        let mut offsets = self.cursor.load(&self.definition.start, &self.definition.counted).await?;
        let mut complete = EventTime(0);
        let mut advised: Option<Instant> = None;
        loop {
            let wanted = self.note_offsets(track, &offsets);
            if time_of(wanted.start) >= track.end {
                track.retries.note_success();
                return Ok(());
            }
            let began = Instant::now();
            if time_of(wanted.start) >= complete {
                complete = self.complete_until(track).await?;
            }
            let wanted = wanted.start..wanted.end.min(offset_at(complete));
            if !wanted.is_empty() {
                self.read_range(track, wanted, &mut offsets).await?;
            }
            if track.topic_partition == LIVE && advised.is_none_or(|time| time.elapsed() >= ADVICE_INTERVAL) {
                self.advise().await;
                advised = Some(Instant::now());
            }
            track.retries.note_success();
            let reached = time_of(self.note_offsets(track, &offsets).start);
            let has_caught_up = reached >= complete && reached < track.end;
            let took = began.elapsed();
            sleep(if has_caught_up { POLL_INTERVAL.saturating_sub(took).max(took) } else { took }).await;
        }
    }

    /// Returns the time before which a track can read now.
    async fn complete_until(&self, track: &Track) -> Result<EventTime, String> {
        let complete = self.api.complete_until(self.writer.environment.clock.now_ms()).await?.map(EventTime);
        // A server that scrapes nothing any more can still have history.
        let complete = complete.or((track.topic_partition == HISTORY).then_some(track.end)).ok_or(NO_TARGETS)?;
        // If the server's clock is far ahead, its scrapes wait instead of being rejected.
        Ok(complete.min(track.end).min(Destination::new(&self.writer, Vec::new()).limits.latest))
    }

    /// Reads and commits the start of the `wanted` offsets, or nothing if that was too much.
    async fn read_range(&self, track: &Track, wanted: Range<u64>, offsets: &mut Offsets) -> Result<(), String> {
        let mut size = *lock(&track.size);
        let start_ms = time_of(wanted.start).0;
        let end_within = |length_ms: u64| wanted.end.min(offset_at(EventTime(start_ms + length_ms)));
        let times_before = |end: u64| start_ms..time_of(end - 1).0 + 1;
        let (end, far_end) = (end_within(size.range_ms), end_within(EMPTY_STEP_MS));
        if far_end > end && self.api.histogram_jobs(&times_before(far_end)).await?.is_empty() {
            return self.commit(track, Vec::new(), far_end, offsets).await;
        }

        let reread_ms = if planted::has("rereads-range-start") { 15_000 } else { 0 };
        let read = range::read(&self.api, &(start_ms - reread_ms..times_before(end).end), &mut size).await;
        *lock(&track.size) = if read.is_ok() { size } else { size.after_failure() };
        let Some(mut points) = read? else { return Ok(()) };
        points.retain(|point| (wanted.start - offset_at(EventTime(reread_ms))..end).contains(&point.offset));
        self.commit(track, points, end, offsets).await
    }

    /// Commits the points before the offset `end`, in as many batches as they need.
    async fn commit(&self, track: &Track, points: Vec<Point>, end: u64, offsets: &mut Offsets) -> Result<(), String> {
        let points = Arc::new(points);
        self.claim_apps(points.clone()).await?;
        let start = offsets.wanted(track.topic_partition).start;
        let mut done = 0;
        let mut count = CHUNK_POINTS;
        loop {
            // Points with the same offset stay together.
            let last_offset = points.get(done + count - 1).map_or(end, |point| point.offset.max(start));
            let places = done..points.partition_point(|point| point.offset <= last_offset);
            let range_end = (track.topic_partition, points.get(places.end).map_or(end, |point| point.offset));
            match self.convert(points.clone(), places.clone(), range_end).await? {
                Some(chunk) => self.commit_chunk(chunk, range_end, offsets).await?,
                None if count == 1 => return Err("the requests of one sample do not fit into a batch".to_owned()),
                None => {
                    count /= 2;
                    continue;
                }
            }
            self.note_offsets(track, offsets);
            track.retries.note_progress();
            done = places.end;
            if done == points.len() {
                return Ok(());
            }
        }
    }

    async fn claim_apps(&self, points: Arc<Vec<Point>>) -> Result<(), String> {
        let converter = self.converter();
        let settings = converter.rules.cluster.clone();
        let mut apps = self.api.compute(move || converter.apps(&points)).await;
        let id = self.definition.id;
        apps.retain(|app| {
            !ownership::has_claimed(&settings.histograms, id, app) && !lock(&self.progress).left_out.contains(app)
        });
        if !apps.is_empty() {
            let source = PeriodSource::new(id, &self.name);
            let left_out =
                ownership::claim(&*self.host, &source, apps.into_iter().collect(), self.definition.since).await?;
            lock(&self.progress).left_out.extend(left_out);
        }
        Ok(())
    }

    async fn convert(
        &self,
        points: Arc<Vec<Point>>,
        places: Range<usize>,
        range_end: (i32, u64),
    ) -> Result<Option<Chunk>, String> {
        // The settings decide whether a request counts at all.
        self.writer.confirm_settings().await?.check(Confirmation::ByMajority)?;
        let converter = self.converter();
        let destination = Destination::new(&self.writer, self.definition.counted.clone());
        Ok(self.api.compute(move || converter.convert(&points[places], &destination, range_end)).await)
    }

    async fn commit_chunk(&self, chunk: Chunk, range_end: (i32, u64), offsets: &mut Offsets) -> Result<(), String> {
        let Chunk { batches, widened, skipped } = chunk;
        let mut permit = self.writer.intake.admit().map_err(|error| error.to_string())?;
        permit.grow(batches.iter().map(|(_, _, batch)| batch.len()).sum()).map_err(|error| error.to_string())?;
        if !widened.is_empty() {
            self.host.widen(&widened).await?;
        }
        let mut parts = Parts::new();
        self.cursor.advance(offsets, range_end, RecordOrigin::default(), &batches, &mut parts);
        let accepted: u64 = parts.values().flatten().map(|part| requests_in(part.events, &part.batch)).sum();
        self.writer.commit(parts).await?;

        let mut progress = lock(&self.progress);
        progress.accepted += accepted;
        skipped.into_iter().for_each(|one| progress.note_skipped(one));
        Ok(())
    }

    /// A failure keeps the earlier advice, because it must not hold up the scrapes.
    async fn advise(&self) {
        let now_ms = self.writer.environment.clock.now_ms();
        if let Ok((_, mut advice)) = usable_jobs(&self.api, &(now_ms.saturating_sub(MS_PER_HOUR)..now_ms)).await {
            advice.extend(self.definition.selection.ignored_jobs.iter().map(|job| explain_repeated(job)));
            lock(&self.progress).advice = advice;
        }
    }

    fn converter(&self) -> Converter {
        let selection = &self.definition.selection;
        Converter {
            source: self.definition.id,
            rules: Rules { splits_environments: selection.splits_environments, ..self.host.rules() },
            metrics: self.api.metrics.clone(),
            app_label: selection.app_label.clone(),
        }
    }

    /// Returns the offsets that the track wants next.
    fn note_offsets(&self, track: &Track, offsets: &Offsets) -> Range<u64> {
        let wanted = offsets.wanted(track.topic_partition);
        lock(&self.progress).offsets.insert(track.topic_partition, wanted.start);
        wanted
    }
}
