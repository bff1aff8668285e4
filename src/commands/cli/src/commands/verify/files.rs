//! Has every node read the files of its replicas, and collects the problems.

use crate::cluster_view::{ClusterView, NodeView};
use futures::future::join_all;
use hourmark_admin_api::{DigestResponse, FileCheck, ReplicaCheck};
use hourmark_client::{Client, Error};
use hourmark_console::failure::Failure;
use hourmark_console::process::tell;
use serde::Serialize;
use std::time::Duration;
use tokio::time::Instant;

/// A node holds each request for up to a second while its check runs.
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(3);

/// How often to say that a node is still reading.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// What the nodes have found.
#[derive(Debug, Default)]
pub struct Findings {
    pub problems: Vec<Problem>,
    /// The nodes that did not respond until their check had ended.
    pub silent: Vec<u64>,
}

/// A replica that is not known to be whole.
#[derive(Debug, Serialize)]
pub struct Problem {
    pub node: u64,
    pub partition: u16,
    pub problem: String,
}

/// Waits for the checks of all nodes, however long they take. `timeout` applies to each request.
pub async fn check(client: &Client, view: &ClusterView, timeout: Duration) -> Result<Findings, Failure> {
    let timeout = timeout.max(REQUEST_TIMEOUT_MIN);
    let checks = view.nodes.iter().map(|node| async move { (node.id, check_node(client, view, node, timeout).await) });
    let mut findings = Findings::default();
    for (node, checked) in join_all(checks).await {
        match checked {
            Ok(replicas) => {
                findings.problems.extend(replicas.into_iter().filter_map(|replica| {
                    Some(Problem { node, partition: replica.partition, problem: replica.problem? })
                }))
            }
            Err(Error::Unavailable { .. } | Error::Unreachable { .. }) => findings.silent.push(node),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(findings)
}

async fn check_node(
    client: &Client,
    view: &ClusterView,
    node: &NodeView,
    timeout: Duration,
) -> Result<Vec<ReplicaCheck>, Error> {
    let client = client.of_node(&node.http_addr, &view.security)?;
    let timeout = if node.alive { timeout } else { REQUEST_TIMEOUT_MIN };
    let mut check = "new".to_owned();
    let mut told_at = Instant::now();
    loop {
        match client.ask::<DigestResponse>(&format!("/v1/digest?check={check}"), timeout).await?.check {
            Some(FileCheck { replicas: Some(replicas), .. }) => return Ok(replicas),
            Some(running) => check = running.number.to_string(),
            None => {
                tell(format_args!("{} has not checked its files, so only its digests are compared", node.name));
                return Ok(Vec::new());
            }
        }
        if told_at.elapsed() >= PROGRESS_INTERVAL {
            tell(format_args!("{} is still reading its files", node.name));
            told_at = Instant::now();
        }
    }
}
