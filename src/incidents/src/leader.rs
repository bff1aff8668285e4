//! Runs the evaluator and the deliveries while this node leads the metadata group.

use crate::delivery::deliver;
use crate::error::Error;
use crate::handle::Incidents;
use crate::state::State;
use hourmark_detect::{Evaluator, ROUND_INTERVAL, Round, Source};
use hourmark_metrics::IncidentMetrics;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// How soon a changed receiver or leadership takes effect.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Lets senders catch up after an outage, so that their apps do not look silent.
const FIRST_ROUND_DELAY: Duration = Duration::from_secs(10);
/// Much longer than a round takes, and short enough for missing heartbeats to reveal a stuck one.
const ROUND_TIMEOUT: Duration = Duration::from_mins(1);
/// The first rounds of a leader may fail while the cluster starts. If this round still fails, someone should know.
const SETTLED_ROUND: u64 = 3;

/// Returns what a round reads from; `None` while the cluster keeps no minutes.
pub type OpenSource = Arc<dyn Fn() -> Option<Box<dyn Source>> + Send + Sync>;

/// A task that ends when this is dropped.
struct Running(JoinHandle<()>);

/// Starts the task that waits for this node to lead.
pub fn start(incidents: Incidents, source: OpenSource, metrics: IncidentMetrics) {
    let tasks = incidents.environment.tasks.clone();
    tasks.spawn("incident supervisor", async move {
        loop {
            if is_leader(&incidents) {
                lead(&incidents, &source, &metrics).await;
                show(&State::empty(), &metrics);
            }
            sleep(POLL_INTERVAL).await;
        }
    });
}

fn is_leader(incidents: &Incidents) -> bool {
    incidents.cluster.leads_metadata() && incidents.is_enabled()
}

async fn lead(incidents: &Incidents, source: &OpenSource, metrics: &IncidentMetrics) {
    let tasks = &incidents.environment.tasks;
    let is_evaluating = Arc::new(AtomicBool::new(false));
    let rounds = evaluate(incidents.clone(), source.clone(), metrics.clone(), is_evaluating.clone());
    let _evaluator = Running(tasks.spawn("evaluator", rounds));
    let mut deliveries: BTreeMap<u64, Running> = BTreeMap::new();
    let mut seen = None;
    while is_leader(incidents) {
        let revision = incidents.cluster.records().0;
        if seen.replace(revision) != Some(revision) {
            let state = incidents.state();
            deliveries.retain(|id, _| state.receiver_by_id(*id).is_some());
            for receiver in state.receivers.values() {
                deliveries.entry(receiver.id).or_insert_with(|| {
                    let delivery = deliver(incidents.clone(), metrics.clone(), is_evaluating.clone(), receiver.id);
                    Running(tasks.spawn("delivery", delivery))
                });
            }
            show(&state, metrics);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn evaluate(incidents: Incidents, open: OpenSource, metrics: IncidentMetrics, is_evaluating: Arc<AtomicBool>) {
    let mut evaluator = Evaluator::default();
    sleep(FIRST_ROUND_DELAY).await;
    for number in 1.. {
        let began = Instant::now();
        let outcome = round(&incidents, &mut evaluator, &open).await;
        metrics.rounds.inc();
        metrics.round_seconds.observe(began.elapsed().as_secs_f64());
        let was_evaluating = is_evaluating.swap(outcome.is_ok(), Ordering::Relaxed);
        if let Err(error) = outcome {
            metrics.rounds_failed.inc();
            if was_evaluating || number == SETTLED_ROUND {
                tracing::warn!(%error, "cannot check for incidents at the moment");
            } else {
                tracing::debug!(%error, "cannot check for incidents yet");
            }
        }
        sleep_until(began + ROUND_INTERVAL).await;
    }
}

async fn round(incidents: &Incidents, evaluator: &mut Evaluator, open: &OpenSource) -> Result<(), Error> {
    let failed = |why: &str| Error::Unavailable(why.to_owned());
    let source = open().ok_or_else(|| failed("the cluster keeps no minutes"))?;
    let at = incidents.now();
    let erasures = incidents.state().erasures();
    let known = incidents.known();
    let found = timeout(ROUND_TIMEOUT, evaluator.round(&*source, at, &known)).await;
    let Round { changes, unchecked } =
        found.map_err(|_| failed("the round timed out"))?.map_err(|error| failed(&error.to_string()))?;
    let apply = |state: &mut State| {
        if state.erasures() != erasures && !changes.is_empty() {
            return Err(failed("data was erased during the round"));
        }
        state.apply(&changes, incidents.now());
        Ok(())
    };
    incidents.try_change(&apply).await?;
    // The other partitions have been checked, but a heartbeat would claim that all were.
    unchecked.partitions.values().next().map_or(Ok(()), |error| Err(failed(&error.to_string())))
}

fn show(state: &State, metrics: &IncidentMetrics) {
    let mut open: Vec<_> = state.incidents().filter(|incident| incident.closure.is_none()).collect();
    open.sort_by(|one, other| one.finding.by_severity(&other.finding));
    metrics
        .show_open(open.iter().map(|incident| (incident.finding.app.to_string(), incident.finding.problem.as_str())));
    metrics.pending.set(state.outbox.len() as u64);
    metrics.dropped.set(state.receivers.values().map(|receiver| receiver.dropped).sum());
    metrics
        .receivers_failing
        .set(state.receivers.values().filter(|receiver| receiver.failure.is_some()).count() as u64);
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.abort();
    }
}
