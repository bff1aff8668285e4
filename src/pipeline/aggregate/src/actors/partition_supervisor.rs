//! Actor, one per partition that this node leads or has led: keeps exactly one aggregator running while the node leads.
//!
//! - An aggregator that dies is replaced after a pause, which grows with each death. The new one starts from `consumed`.
//! - If [`DEATHS_MAX`] aggregators die while they process the same entry, the next aggregator quarantines that entry.
//! - Aggregators buffer events and record them later, so the first death may be blamed on the wrong entry. The next
//!   aggregators therefore do not buffer the events that were in the log at that time, and their deaths identify the
//!   right entry.
//! - An aggregator that makes no progress although entries wait is killed and replaced.

use super::aggregator::Aggregator;
use super::arguments::Arguments;
use super::messages::{AggregatorMessage, Leading, PartitionMessage};
use super::progress::Progress;
use super::registry::Registry;
use crate::settings::Settings;
use cluster_base::environment::Environment;
use cluster_base::history::{self, Observation};
use cluster_base::{Offset, PartitionId, Term};
use hourmark_metrics::AggregateMetrics;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Deaths over the same entry before it is set aside: twice could be a coincidence.
pub const DEATHS_MAX: u32 = 3;

/// Entries whose deaths are counted at a time. Each is forgotten once `consumed` has passed it.
const SUSPECTS_MAX: usize = 1024;

/// The actor; its state is [`State`].
pub struct PartitionSupervisor;

/// What it is started with.
pub struct PartitionArguments {
    /// Which partition.
    pub id: PartitionId,
    /// Limits and intervals.
    pub settings: Settings,
    /// Where the aggregator is registered for reads.
    pub registry: Registry,
    /// Clock, tasks and random numbers of this node.
    pub environment: Environment,
    /// Counters.
    pub metrics: AggregateMetrics,
}

/// Its state.
pub struct State {
    arguments: PartitionArguments,
    leading: Option<Leading>,
    running: Option<Running>,
    /// How many aggregators died while they aggregated an entry.
    deaths: BTreeMap<Offset, u32>,
    /// Deaths since an aggregator last made progress.
    deaths_in_a_row: u32,
}

struct Running {
    aggregator: ActorRef<AggregatorMessage>,
    progress: Arc<Progress>,
    /// What was aggregated at the last check that found progress, and when that was.
    seen: Option<Offset>,
    seen_at: Instant,
}

impl Actor for PartitionSupervisor {
    type Msg = PartitionMessage;
    type State = State;
    type Arguments = PartitionArguments;

    async fn pre_start(
        &self,
        myself: ActorRef<PartitionMessage>,
        arguments: PartitionArguments,
    ) -> Result<State, ActorProcessingErr> {
        myself.send_interval(arguments.settings.check_interval, || PartitionMessage::Check);
        Ok(State { arguments, leading: None, running: None, deaths: BTreeMap::new(), deaths_in_a_row: 0 })
    }

    async fn handle(
        &self,
        myself: ActorRef<PartitionMessage>,
        message: PartitionMessage,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            PartitionMessage::Lead(leading) if leading.as_ref().map(|new| new.term) != state.term() => {
                state.stop().await;
                state.leading = leading;
                state.deaths_in_a_row = 0;
                state.start(&myself).await?;
            }
            PartitionMessage::Lead(_) => {}
            PartitionMessage::Restart(term) if state.term() == Some(term) && state.running.is_none() => {
                state.start(&myself).await?;
            }
            PartitionMessage::Restart(_) => {}
            PartitionMessage::Check => state.check(),
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<PartitionMessage>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(cell, reason) => state.died(&myself, &cell, &reason.to_string()),
            SupervisionEvent::ActorTerminated(cell, _, reason) => {
                state.died(&myself, &cell, reason.as_deref().unwrap_or("stopped"));
            }
            _ => {}
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<PartitionMessage>, state: &mut State) -> Result<(), ActorProcessingErr> {
        state.stop().await;
        Ok(())
    }
}

impl State {
    fn term(&self) -> Option<Term> {
        self.leading.as_ref().map(|leading| leading.term)
    }

    /// Starts an aggregator if this node leads.
    async fn start(&mut self, myself: &ActorRef<PartitionMessage>) -> Result<(), ActorProcessingErr> {
        let Some(Leading { term, partition }) = self.leading.clone() else { return Ok(()) };
        let consumed = partition.consumed().through;
        self.deaths.retain(|offset, _| Some(*offset) > consumed);
        let poisoned: BTreeSet<Offset> =
            self.deaths.iter().filter(|(_, deaths)| **deaths >= DEATHS_MAX).map(|(offset, _)| *offset).collect();
        let progress = Arc::new(Progress::default());
        progress.aggregated(consumed);
        let is_careful = self.deaths_in_a_row > 0 || !self.deaths.is_empty();
        let applied = *partition.applied().borrow();
        let arguments = Arguments {
            term: Some(term),
            partition,
            settings: self.arguments.settings.clone(),
            progress: progress.clone(),
            poisoned,
            record_immediately_until: applied.filter(|_| is_careful),
            environment: self.arguments.environment.clone(),
            metrics: self.arguments.metrics.clone(),
        };
        let (aggregator, _) = Actor::spawn_linked(None, Aggregator, arguments, myself.get_cell()).await?;
        self.arguments.registry.put(self.arguments.id, aggregator.clone(), progress.clone());
        self.running =
            Some(Running { aggregator, seen: progress.last_aggregated(), progress, seen_at: Instant::now() });
        Ok(())
    }

    /// Stops the aggregator, if there is one, and waits for its end.
    async fn stop(&mut self) {
        self.arguments.registry.remove(self.arguments.id);
        if let Some(running) = self.running.take() {
            // An error means that it has died already, or hangs. Neither does harm, see [`STOP_TIMEOUT`].
            let _ = running.aggregator.kill_and_wait(Some(STOP_TIMEOUT)).await;
        }
    }

    /// Counts an aggregator's death and schedules the start of the next one.
    fn died(&mut self, myself: &ActorRef<PartitionMessage>, cell: &ActorCell, reason: &str) {
        if !self.is_running(cell.get_id()) {
            return; // It was stopped on purpose.
        }
        let Some(running) = self.running.take() else { return };
        let Some(term) = self.term() else { return };
        self.arguments.registry.remove(self.arguments.id);
        self.arguments.metrics.restarts.inc();
        let entry = running.progress.take_aggregating();
        if let Some(offset) = entry
            && (self.deaths.contains_key(&offset) || self.deaths.len() < SUSPECTS_MAX)
        {
            *self.deaths.entry(offset).or_default() += 1;
        }
        let pause = RESTART_PAUSE_MIN * 2u32.pow(self.deaths_in_a_row.min(6));
        self.deaths_in_a_row += 1;
        let (offset, pause_ms) = (entry.map(|offset| offset.0), pause.as_millis());
        tracing::warn!(
            partition = %self.arguments.id, offset, reason, pause_ms,
            "the aggregator stopped unexpectedly; restarting it"
        );
        history::record(Observation::ConsumerStopped { partition: self.arguments.id, panicked_at: entry, reason });
        myself.send_after(pause, move || PartitionMessage::Restart(term));
    }

    /// Kills the aggregator if it makes no progress although entries wait. Its death is then handled like any other.
    fn check(&mut self) {
        let (Some(running), Some(leading)) = (&mut self.running, &self.leading) else { return };
        let aggregated = running.progress.last_aggregated();
        let applied = *leading.partition.applied().borrow();
        let is_waiting = running.progress.take_store_reads() || running.progress.waits_for_log();
        if aggregated != running.seen || aggregated >= applied || is_waiting {
            if aggregated != running.seen {
                self.deaths_in_a_row = 0;
            }
            running.seen = aggregated;
            running.seen_at = Instant::now();
        } else if running.seen_at.elapsed() >= self.arguments.settings.stall_after {
            let [aggregated, applied] = [aggregated, applied].map(|offset| offset.map(|offset| offset.0));
            tracing::error!(
                partition = %self.arguments.id, aggregated, applied,
                "the aggregator is not making progress; restarting it"
            );
            history::record(Observation::ConsumerStalled);
            running.seen_at = Instant::now();
            running.aggregator.kill();
        }
    }

    fn is_running(&self, id: ActorId) -> bool {
        self.running.as_ref().is_some_and(|running| running.aggregator.get_id() == id)
    }
}

/// Pause before the first restart. Each further death in a row doubles it, up to 64 times this.
const RESTART_PAUSE_MIN: Duration = Duration::from_millis(50);

/// How long to wait for a killed aggregator to end. One that hangs between two await points lives on, but does no harm: its
/// checkpoints no longer build on `consumed` once its successor's are applied, and nobody reads its table.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
