//! The warnings about wrong clocks, damaged files, missing founders, mismatched certificates, and replicas that cannot be dropped.

use cluster::Cluster;
use cluster::environment::WallClock;
use hourmark_model::domain::EventTime;
use hourmark_store::Store;
use std::time::Duration;

/// Smaller differences between two readings of the clock are not worth a warning.
const CLOCK_DIFFERENCE_MIN_MS: u64 = 5000;

/// Within this time after a start, the nodes have normally compared their clocks.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the code and the text of each warning.
pub fn all(clock: &WallClock, cluster: &Cluster, store: &Store) -> Vec<(&'static str, String)> {
    let kept = cluster.kept_replicas().into_iter().map(|reason| format!("{reason}; `hourmark verify` has the details"));
    let all = [
        ("clock_wrong", Vec::from_iter(wrong_clock(clock))),
        ("expiry_held", Vec::from_iter(held_expiry(clock, cluster).filter(|_| can_confirm_time(cluster)))),
        ("log_clock_ahead", Vec::from_iter(log_clock_ahead(store))),
        ("files_damaged", damage(store)),
        ("replica_kept", kept.collect()),
        ("founders_missing", Vec::from_iter(cluster.missing_founders())),
        ("certificate_mismatch", cluster.certificate_mismatches()),
    ];
    all.into_iter().flat_map(|(code, details)| details.into_iter().map(move |detail| (code, detail))).collect()
}

/// Logs when expiry is held back, and when it continues.
pub async fn log_held_expiry(clock: WallClock, cluster: Cluster) {
    let mut was_held = false;
    loop {
        tokio::time::sleep(LOG_INTERVAL).await;
        if !can_confirm_time(&cluster) {
            continue;
        }
        let reason = held_expiry(&clock, &cluster);
        match (&reason, was_held) {
            (Some(reason), false) => tracing::warn!(reason, "expiry is held back"),
            (None, true) => tracing::info!("the time is confirmed, and expiry continues"),
            _ => {}
        }
        was_held = reason.is_some();
    }
}

/// Without a majority, even a correct clock stays unconfirmed, and the warning about the majority names the cause.
fn can_confirm_time(cluster: &Cluster) -> bool {
    cluster.has_only_clock() || cluster.status().metadata_leader.is_some()
}

fn wrong_clock(clock: &WallClock) -> Option<String> {
    let own = EventTime(clock.own_ms());
    let used = EventTime(clock.now_ms());
    (own.0.abs_diff(used.0) >= CLOCK_DIFFERENCE_MIN_MS)
        .then(|| format!("its clock shows {own}, but most other clocks show about {used}; synchronize it with NTP"))
}

fn held_expiry(clock: &WallClock, cluster: &Cluster) -> Option<String> {
    let now = EventTime(clock.stamp_ms());
    let confirmed = EventTime(clock.expiry_ms());
    (now.0.saturating_sub(confirmed.0) >= CLOCK_DIFFERENCE_MIN_MS).then(|| match cluster.has_only_clock() {
        true => format!(
            "its clock has jumped from {confirmed} to {now}, or the node was off for that long. Nothing expires by the new time until the \
             node has run for 24 hours. If the time is wrong, correct it. To trust it now, stop the node and delete its file `clock`"
        ),
        false => format!(
            "its clock shows {now}, which no majority of the nodes confirms, so nothing expires by that time. Either this \
             clock is ahead, or another one is behind. Synchronize them with NTP, and start or remove the nodes that are down"
        ),
    })
}

fn log_clock_ahead(store: &Store) -> Option<String> {
    let latest = EventTime(store.partitions().iter().filter_map(|state| state.future_time()).max()?);
    Some(format!(
        "its log's clock shows {latest}, which is in the future, so retained events do not expire and producers do not become \
         idle. If the node's own clock is behind, synchronize it with NTP. Otherwise the cluster corrects the log as soon as a \
         majority of its nodes confirms the time"
    ))
}

/// Describes a metadata group without a leader.
pub fn no_metadata_leader(cluster: &Cluster) -> String {
    let down = cluster.status().nodes.into_iter().filter(|node| !node.alive);
    let down: Vec<String> = down.map(|node| format!("{} (node {})", node.name, node.id)).collect();
    let remedy = match down.is_empty() {
        true => "check the network between the nodes".to_owned(),
        false => format!("start {} with their own data directories", down.join(", ")),
    };
    format!(
        "the metadata group has no leader with a majority, so no node can join or leave, settings cannot change, and erasures, backups and \
         the checks for incidents stop. Nodes that reach no majority also reject OTLP; {remedy}, or see \"The metadata has no majority\" in the runbook"
    )
}

fn damage(store: &Store) -> Vec<String> {
    let rows = store.damaged_row_file().map(|file| format!("file {} is damaged", file.display()));
    let damaged = store.partitions().into_iter().filter(|state| state.damaged_files() > 0);
    let segments = damaged
        .map(|state| format!("partition {} has damaged segment files, which `hourmark verify` names", state.id()));
    rows.into_iter().chain(segments).map(|what| format!("{what}; see \"A file is damaged\" in the runbook")).collect()
}
