//! When all faults are over, everything serves again within a stated time.
//!
//! Source: docs/start/guarantees.md, "Failures".

use super::violation::Violation;
use crate::client::{Answer, Client};
use futures::future::join_all;
use serde_json::Value;
use std::time::Duration;

/// Waits until these nodes form a complete cluster: every node alive and ready, every partition with a leader and all its
/// replicas, and the feature level raised. Until then, a new cluster would drop the routes, outcomes and labels of events.
///
/// Without a `replication_factor`, the one that the cluster reports is expected.
pub async fn serves_again(
    client: &Client,
    hosts: &[String],
    replication_factor: Option<u8>,
    within: Duration,
) -> Result<(), Violation> {
    let deadline = tokio::time::Instant::now() + within;
    loop {
        let last = match not_whole(client, hosts, replication_factor).await {
            None => return Ok(()),
            Some(reason) => reason,
        };
        if tokio::time::Instant::now() > deadline {
            let detail = format!("not recovered {} s after the last fault: {last}", within.as_secs());
            return Err(Violation::new("serves-again", detail));
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// How often to ask a node that does not answer. A healthy node may fail to answer once, as a message can be lost, and with
/// many nodes that would happen in most rounds; a node that is down never answers.
const TRIES: usize = 3;

/// Asks all nodes at the same time.
async fn not_whole(client: &Client, hosts: &[String], replication_factor: Option<u8>) -> Option<String> {
    let ready = hosts.iter().map(async |host| match ask(client, host, "/readyz").await {
        Ok(answer) if answer.status == 200 => None,
        Ok(answer) => Some(format!("{host} is not ready: {}", answer.body)),
        Err(error) => Some(format!("{host} does not respond: {error}")),
    });
    if let Some(reason) = join_all(ready).await.into_iter().flatten().next() {
        return Some(reason);
    }
    let whole = hosts.iter().map(async |host| match ask(client, host, "/v1/cluster").await {
        Ok(answer) if answer.status == 200 && is_whole(&answer.body, hosts.len(), replication_factor) => None,
        Ok(answer) => Some(format!("{host} reports an incomplete cluster: {}", answer.body)),
        Err(error) => Some(format!("{host} does not respond: {error}")),
    });
    join_all(whole).await.into_iter().flatten().next()
}

async fn ask(client: &Client, host: &str, path: &str) -> Result<Answer, String> {
    let mut answer = client.get(host, path).await;
    for _ in 1..TRIES {
        if answer.is_err() {
            answer = client.get(host, path).await;
        }
    }
    answer
}

fn is_whole(cluster: &Value, count: usize, replication_factor: Option<u8>) -> bool {
    let list = |name: &str| cluster[name].as_array().map(Vec::as_slice).unwrap_or_default();
    let alive = list("nodes").iter().filter(|node| node["alive"] == true).count();
    let factor = replication_factor.map(u64::from).or(cluster["settings"]["replication_factor"].as_u64()).unwrap_or(0);
    let is_served = |partition: &Value| {
        !partition["leader"].is_null()
            && partition["replicas"].as_array().is_some_and(|replicas| replicas.len() == count.min(factor as usize))
    };
    let level = |of: &Value| of["feature_level"].as_u64();
    let is_upgraded = list("nodes").iter().all(|node| level(node) <= level(cluster));
    alive >= count && is_upgraded && !list("partitions").is_empty() && list("partitions").iter().all(is_served)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_cluster_is_whole_with_every_node_leader_and_replica() {
        let cluster = |alive: bool, leader: Value, replicas: Value| json!({"nodes": [{"alive": true}, {"alive": alive}], "partitions": [{"leader": leader, "replicas": replicas}]});
        assert!(is_whole(&cluster(true, json!(1), json!([1, 2])), 2, Some(3)));
        assert!(!is_whole(&cluster(false, json!(1), json!([1, 2])), 2, Some(3)));
        assert!(!is_whole(&cluster(true, Value::Null, json!([1, 2])), 2, Some(3)));
        assert!(!is_whole(&cluster(true, json!(1), json!([1])), 2, Some(3)));
    }
}
