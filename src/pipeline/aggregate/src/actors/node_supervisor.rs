//! Actor, one per node: starts a supervisor for every partition that this node leads, and tells it when leadership changes.

use super::messages::{Leading, NodeMessage, PartitionMessage};
use super::partition_supervisor::{PartitionArguments, PartitionSupervisor};
use super::registry::Registry;
use crate::partition::FindPartition;
use crate::settings::Settings;
use cluster_base::environment::Environment;
use cluster_base::{PartitionId, Term};
use hourmark_metrics::AggregateMetrics;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use std::collections::BTreeMap;
use std::time::Duration;

/// The actor; its state is [`State`].
pub struct NodeSupervisor;

/// What it is started with.
pub struct NodeArguments {
    /// Finds the log and state of a partition that this node leads.
    pub partitions: FindPartition,
    /// Limits and intervals.
    pub settings: Settings,
    /// Where aggregators are registered for reads.
    pub registry: Registry,
    /// Clock, tasks and random numbers of this node.
    pub environment: Environment,
    /// Counters.
    pub metrics: AggregateMetrics,
}

/// Pause before looking again for a partition that is led here but was not found: its replica is still being opened.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Its state.
pub struct State {
    arguments: NodeArguments,
    /// The partitions that this node leads, as last reported.
    leaderships: BTreeMap<PartitionId, Term>,
    /// Whether a [`NodeMessage::Retry`] is in flight.
    is_retrying: bool,
    /// Ordered, so that they are also stopped in order of partition.
    supervisors: BTreeMap<PartitionId, ActorRef<PartitionMessage>>,
}

impl Actor for NodeSupervisor {
    type Msg = NodeMessage;
    type State = State;
    type Arguments = NodeArguments;

    async fn pre_start(&self, _: ActorRef<NodeMessage>, arguments: NodeArguments) -> Result<State, ActorProcessingErr> {
        Ok(State { arguments, leaderships: BTreeMap::new(), is_retrying: false, supervisors: BTreeMap::new() })
    }

    async fn handle(
        &self,
        myself: ActorRef<NodeMessage>,
        message: NodeMessage,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            NodeMessage::Leaderships(leaderships) => state.leaderships = leaderships,
            NodeMessage::Retry => state.is_retrying = false,
        }
        state.lead(&myself).await
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<NodeMessage>,
        event: SupervisionEvent,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        if let SupervisionEvent::ActorFailed(cell, reason) = event {
            let failed = state.supervisors.iter().find(|(_, supervisor)| supervisor.get_id() == cell.get_id());
            let partition = failed.map_or_else(|| "(unknown)".to_owned(), |(partition, _)| partition.to_string());
            state
                .arguments
                .environment
                .tasks
                .fail(format!("the aggregation supervisor of partition {partition} failed: {reason}"));
        }
        Ok(())
    }

    async fn post_stop(&self, _: ActorRef<NodeMessage>, state: &mut State) -> Result<(), ActorProcessingErr> {
        for supervisor in std::mem::take(&mut state.supervisors).into_values() {
            // An error means that it has ended already.
            let _ = supervisor.stop_and_wait(None, None).await;
        }
        Ok(())
    }
}

impl State {
    /// Tells each supervisor whether this node leads its partition, and with which replica. Starts supervisors for partitions
    /// that are led here for the first time.
    async fn lead(&mut self, myself: &ActorRef<NodeMessage>) -> Result<(), ActorProcessingErr> {
        let find = &self.arguments.partitions;
        let found = self.leaderships.iter().filter_map(|(id, term)| {
            let partition = find(*id)?;
            Some((*id, Leading { term: *term, partition }))
        });
        let mut found: BTreeMap<PartitionId, Leading> = found.collect();
        if found.len() < self.leaderships.len() && !self.is_retrying {
            self.is_retrying = true;
            myself.send_after(RETRY_PAUSE, || NodeMessage::Retry);
        }
        for id in found.keys() {
            if self.supervisors.contains_key(id) {
                continue;
            }
            let arguments = PartitionArguments {
                id: *id,
                settings: self.arguments.settings.clone(),
                registry: self.arguments.registry.clone(),
                environment: self.arguments.environment.clone(),
                metrics: self.arguments.metrics.clone(),
            };
            let (supervisor, _) = Actor::spawn_linked(None, PartitionSupervisor, arguments, myself.get_cell()).await?;
            self.supervisors.insert(*id, supervisor);
        }
        for (id, supervisor) in &self.supervisors {
            supervisor.cast(PartitionMessage::Lead(found.remove(id)))?;
        }
        Ok(())
    }
}
