//! Makes the events of the points that count, and hands them to the write path like those of spans.

use super::collected::{Collected, Requests, collect};
use super::division::Division;
use super::flaw::Flaw;
use super::survey::Survey;
use crate::export::{identify, log_sparingly};
use crate::losses::Losses;
use crate::protocol::{Encoding, Signal};
use crate::response::{PartialSuccess, explain};
use crate::rules::Rules;
use bytes::Bytes;
use cluster_base::environment::lock;
use hourmark_ingest::intake::{Pieces, catching_panics};
use hourmark_ingest::{BodyHash, Error, Intake, Permit, Source, Submission};
use hourmark_model::domain::{Annotation, Details, Event, EventTime, LossReason, Minute, NS_PER_MS, Weight};
use hourmark_model::format::{LabelTable, Overflow, Repetitions, RequestKey};
use hourmark_readers::{Encoding as Compression, Rejections, Sink};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

/// The memory of a row while it is generated, collected and encoded. A tiny body can claim any count, so its size says nothing.
const ROW_MEMORY_BYTES: usize = 128;

/// The most rows of an export that is not stored in pieces. Few clusters have enough partitions for their batches.
const WHOLE_ROWS_MAX: u64 = 1_000_000;

/// Ingests the delta points of switched apps, and returns when their events and their losses are durable. The response also has what the
/// cumulative points have `skipped`.
///
/// `survey` is that of the uncompressed `message`, whose bytes `permit` has reserved. [`Survey::widened`] must be stored already.
pub async fn export(
    intake: &Intake,
    rules: Rules,
    (encoding, message): (Encoding, Bytes),
    (mut survey, skipped): (Survey, Vec<(String, Flaw)>),
    mut permit: Permit,
) -> Result<PartialSuccess, Error> {
    for (app, flaw) in skipped {
        survey.reject(|| format!("some requests of {app} do not count, because {flaw}"));
    }
    let memory_bytes = survey.memory_bytes()?;
    let Survey { mut rejected, rejection: mut explanation, counted_apps, losses, .. } = survey;
    if !counted_apps.is_empty() || !losses.is_empty() {
        permit.grow(memory_bytes)?;
        let (message, permit, key) =
            identify(intake, Signal::Metrics, &rules, (encoding, Compression::Identity), message, permit).await?;
        let read = move |_: &mut Permit| {
            catching_panics(|| {
                let collected =
                    collect(&message, encoding, &rules).map_err(|error| Error::Unread(error.to_string()))?;
                let collected = Arc::new(Collected { losses, ..collected });
                Ok((Piece::all_of(&collected), collected))
            })
        };
        let ((mut pieces, collected), permit) = intake.prepare(permit, read).await?;
        if pieces.len() > 1 && !intake.claim_for_pieces(key.clone()).await? {
            pieces = vec![Piece::whole(&collected)?];
        }
        let rejections = submit(intake, key, &pieces, counted_apps, permit).await?;
        rejected += pieces.iter().map(|piece| piece.rejected().count() as u64).sum::<u64>();
        if explanation.is_empty() {
            explanation = match rejections.listed.first() {
                Some((_, reason)) => format!("a histogram point was rejected: {}", explain(*reason)),
                None => PartialSuccess::of(&rejections).message().to_owned(),
            };
        }
    }
    if rejected > 0 {
        static WITH_REJECTED_POINTS: AtomicU64 = AtomicU64::new(0);
        log_sparingly(&WITH_REJECTED_POINTS, &explanation);
    }
    Ok(PartialSuccess::of_points(rejected, explanation))
}

/// Stores the pieces, and returns the rejections of the first one that has any.
async fn submit(
    intake: &Intake,
    key: RequestKey,
    pieces: &[Arc<Piece>],
    apps: BTreeSet<String>,
    mut permit: Permit,
) -> Result<Rejections, Error> {
    permit.grow(pieces.iter().map(|piece| piece.bytes()).max().unwrap_or(0))?;
    if let [whole] = pieces {
        let submission = Submission { source: whole.clone(), key: Some(key), is_strict: false };
        return Ok(intake.submit(submission, permit).await?.rejections);
    }
    let counted = pieces.iter().flat_map(|piece| piece.points()).filter(|point| point.shared.is_some());
    let events = counted.map(|point| point.distribution.count).sum();
    let sources = pieces.iter().map(|piece| piece.clone() as Arc<dyn Source>).collect();
    let receipts = intake.submit_pieces(Pieces { key, sources, apps, events }, permit).await?;
    Ok(receipts.into_iter().map(|receipt| receipt.rejections).find(|found| found.count > 0).unwrap_or_default())
}

/// Consecutive points of an export, which are stored as one request. The first piece also has the losses of the flawed points.
pub(super) struct Piece {
    collected: Arc<Collected>,
    places: Range<usize>,
    division: Division,
    reason: LossReason,
    /// It has at most this many rows.
    pub rows: u64,
    /// The places of the points of which the last read has rejected any event.
    rejected: Mutex<Vec<usize>>,
}

impl Piece {
    /// Returns the pieces of an export with repetitions. There is at least one.
    pub fn all_of(collected: &Arc<Collected>) -> Vec<Arc<Piece>> {
        let division = Division::with_repetitions(&collected.points);
        if collected.points.is_empty() {
            return vec![Piece::new(collected, 0..0, division, LossReason::Histogram)];
        }
        division
            .pieces(&collected.points)
            .into_iter()
            .map(|places| Piece::new(collected, places, division, LossReason::Histogram))
            .collect()
    }

    /// Returns a whole export without repetitions.
    pub fn whole(collected: &Arc<Collected>) -> Result<Arc<Piece>, Error> {
        let whole = Piece::new(
            collected,
            0..collected.points.len(),
            Division::with_weights(&collected.points),
            LossReason::Histogram,
        );
        if whole.rows > WHOLE_ROWS_MAX {
            let advice = "send fewer points at a time (send_batch_max_size in a Collector), or upgrade all nodes";
            return Err(Error::Unread(format!(
                "its histograms would become more than {WHOLE_ROWS_MAX} events: {advice}"
            )));
        }
        Ok(whole)
    }

    /// Gives `sink` its events and its losses. Returns the places of the points of which the sink has rejected any event.
    pub fn write(&self, sink: &mut Sink<'_>) -> Vec<usize> {
        let labels = self.collected.labels.table();
        let mut losses = self.flawed().cloned().unwrap_or_default();
        let mut is_rejected = |place: usize| {
            !self.write_point(place as u64 + 1, &self.collected.points[place], &labels, sink, &mut losses)
        };
        let rejected = self.places.clone().filter(|place| is_rejected(*place)).collect();
        losses.write(self.reason, sink);
        rejected
    }

    pub fn new(collected: &Arc<Collected>, places: Range<usize>, division: Division, reason: LossReason) -> Arc<Piece> {
        let rows = division.rows(&collected.points[places.clone()]);
        Arc::new(Piece { collected: collected.clone(), places, division, reason, rows, rejected: Mutex::default() })
    }

    /// Returns the app and the requests of each point of which the last read has rejected any event.
    pub fn rejected(&self) -> impl Iterator<Item = (String, u64)> {
        let points = lock(&self.rejected).clone().into_iter().map(|place| &self.collected.points[place]);
        points.map(|point| (point.instance.app.clone(), point.distribution.count))
    }

    fn points(&self) -> &[Requests] {
        &self.collected.points[self.places.clone()]
    }

    fn flawed(&self) -> Option<&Losses> {
        (self.places.start == 0).then_some(&self.collected.losses)
    }

    /// Returns whether the sink has accepted all events, and adds the others to `losses`.
    fn write_point(
        &self,
        number: u64,
        point: &Requests,
        labels: &LabelTable<'_>,
        sink: &mut Sink<'_>,
        losses: &mut Losses,
    ) -> bool {
        let Some(shared) = &point.shared else { return true };
        let route = sink.route_number(shared.route_kind, &shared.method, &shared.route);
        let labels = sink.label_sets().number(labels.of(shared.labels));
        let is_cut = point.scope.cuts(&point.interval_ns);
        let mut is_accepted = true;
        for (value, spread_ns) in self.division.values(point, number) {
            let exemplar = value.exemplar.map(|place| &point.exemplars[place]);
            // An exemplar was recorded when its request ended, and an event has the time at which it began.
            let began_ns = exemplar.map(|(end_ns, _)| end_ns.saturating_sub(value.time.0).max(point.interval_ns.start));
            let time = EventTime(began_ns.unwrap_or(spread_ns) / NS_PER_MS);
            if !point.scope.minutes.iter().any(|minutes| minutes.contains(&Minute::at(time))) {
                continue;
            }
            if is_cut {
                losses.add(&point.instance, Flaw::BesideSpans, Minute::at(time), value.count.get().into());
                continue;
            }
            let (weight, repetitions) = match self.division {
                Division::Weighted { .. } => {
                    (Weight(value.count.try_into().expect("it was divided by a weight")), Repetitions::ONE)
                }
                Division::Repeated { .. } => (Weight::ONE, Repetitions(value.count)),
            };
            let details = Details { outcome: shared.outcome, weight, ..Details::default() };
            let annotation = Annotation { trace_id: exemplar.map_or(&[], |(_, trace_id)| trace_id), message: "" };
            let event = Event { labels, annotation, ..Event::new(&point.app, time, value.time, details) };
            if !sink.push_repeated(number, &event, route, repetitions) {
                // All that does not depend on the clock has been checked.
                losses.add(&point.instance, Flaw::TimeOutOfRange, Minute::at(time), value.count.get().into());
                is_accepted = false;
            }
        }
        is_accepted
    }
}

impl Source for Piece {
    fn overflow(&self) -> Overflow {
        // An exporter drops a rejected export instead of dividing it.
        Overflow::Merge
    }

    fn bytes(&self) -> usize {
        let text_bytes: usize = self.points().iter().map(|point| point.text_bytes).sum();
        self.rows as usize * ROW_MEMORY_BYTES + text_bytes + self.flawed().map_or(0, Losses::memory_bytes)
    }

    /// The sequence number covers the whole message already, so nothing is hashed here.
    fn read(&self, sink: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        *lock(&self.rejected) = catching_panics(|| Ok(self.write(sink)))?;
        Ok(())
    }
}
