//! No event disappears: every acked event is counted or in quarantine.
//!
//! Source: docs/internals/architecture.md: events in the log = counted + duplicate + quarantined.

use super::violation::Violation;
use crate::client::Client;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a quarantined entry may take to show in the answers: until a checkpoint that comes after it is applied.
const SHOWN_WITHIN: Duration = Duration::from_secs(30);

/// Checks that at least `missing` events are in quarantine: so many acked events are not counted at `host`. There can be
/// more, as events of careless clients may be in quarantine and are not part of `missing`.
pub async fn conserved(client: &Client, hosts: &[String], host: &str, missing: u64) -> Result<(), Violation> {
    if missing == 0 {
        return Ok(());
    }
    let deadline = Instant::now() + SHOWN_WITHIN;
    loop {
        let checked = check(host, missing, quarantined(client, hosts).await?);
        if checked.is_ok() || Instant::now() > deadline {
            return checked;
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// Sums up the quarantined events. Each node reports those of its own replicas.
async fn quarantined(client: &Client, hosts: &[String]) -> Result<u64, Violation> {
    let mut quarantined = BTreeMap::new();
    for host in hosts {
        let answer =
            client.settled(host, "/v1/quarantine").await.map_err(|error| Violation::new("serves-again", error))?;
        for entry in answer["entries"].as_array().map(Vec::as_slice).unwrap_or_default() {
            quarantined
                .insert((entry["partition"].as_u64(), entry["offset"].as_u64()), entry["events"].as_u64().unwrap_or(0));
        }
    }
    Ok(quarantined.values().sum())
}

fn check(host: &str, missing: u64, quarantined: u64) -> Result<(), Violation> {
    if missing <= quarantined {
        return Ok(());
    }
    let detail =
        format!("{host}: {missing} acknowledged events are not counted, but only {quarantined} are quarantined");
    Err(Violation::new("conserved", detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_that_are_nowhere_are_seen() {
        check("n1", 5, 5).unwrap();
        check("n1", 5, 6).unwrap();
        assert!(check("n1", 5, 4).is_err());
    }
}
