//! Runs a procedure of the command line on the clients' machine, and sends its requests to the nodes.

use super::actor::{Actor, mark_outcome};
use super::shared::Shared;
use crate::client::Client;
use crate::environment::{AggregatorTasks, DiskPace, Hardware, SimulatedClock, SimulatedDisk, SimulatedNetwork};
use crate::procedure::{Post, Procedure};
use crate::{coverage, trace};
use cluster::environment::Environment;
use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::pending;
use rand::RngExt;
use std::sync::Arc;
use std::time::Duration;

/// The latest moment of an interruption. Without faults, most backups and restores take about this long.
const INTERRUPTED_WITHIN_MS: u64 = 1000;

/// Runs a procedure once, and returns whether it has succeeded. An `interruption` names the situation of killing it at a random moment.
pub(super) async fn attempt(actor: &mut Actor, procedure: Procedure, interruption: Option<&'static str>) -> bool {
    let shared = actor.shared.clone();
    let client = actor.client.clone();
    let delay = Duration::from_millis(actor.random.random_range(0..INTERRUPTED_WITHIN_MS));
    let (sender, posts) = mpsc::unbounded();
    let running = (shared.run_procedure)(procedure, environment(actor, SimulatedDisk::new(0)), sender);
    let forwarding = async {
        posts.for_each_concurrent(None, |post| forward(&shared, &client, actor.any_host(), post)).await;
        // A procedure that needs no cluster closes the channel.
        pending().await
    };
    let interrupting = async {
        let Some(situation) = interruption else { return pending().await };
        shared.begun().await;
        tokio::time::sleep(delay).await;
        coverage::reached(situation);
        Err("interrupted".to_owned())
    };
    let result: Result<(), String> = tokio::select! {
        biased;
        result = running => result,
        result = forwarding => result,
        result = interrupting => result,
    };
    trace::line(format_args!("{}: the command has ended: {result:?}", client.name()));
    mark_outcome(&client, "order", || format!("{result:?}"));
    if result.is_err() {
        actor.back_off().await;
    }
    result.is_ok()
}

/// Creates an environment on the clients' machine, with an exact clock and a fast disk.
pub(super) fn environment(actor: &mut Actor, disk: SimulatedDisk) -> Environment {
    let hardware = Hardware {
        network: Arc::new(SimulatedNetwork::new("clients", false)),
        disk,
        pace: DiskPace::new(1, 2),
        aggregator_tasks: AggregatorTasks::default(),
        clock: SimulatedClock::new(actor.shared.plan.began_ms),
    };
    hardware.environment(actor.random.random_range(0..u64::MAX))
}

async fn forward(shared: &Shared, client: &Client, host: String, post: Post) {
    // The faults of a restore are timed from its first request, because it verifies the backup before that.
    shared.has_begun.set(true);
    let headers = [("content-type", "application/octet-stream")];
    let response = client.send_bytes(&host, "POST", post.path, &headers, post.body).await;
    if post.path == "/v1/restore/begin" && response.as_ref().is_ok_and(|response| response.status == 200) {
        shared.has_restore_begun.set(true);
    }
    // The procedure may have given up on the request.
    let _ = post.response.send(response.map(|response| (response.status, response.bytes)));
}
