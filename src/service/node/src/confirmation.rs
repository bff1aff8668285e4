//! Decides whether this node's copy of the settings is current enough to acknowledge writes. All protocols and `/readyz` follow it.
//!
//! Nodes report their revision to each other anyway, so a write needs no round trip. The rule needs no leader either, so an election
//! delays nothing. A change returns once the live nodes have applied it, and any majority includes one of them.

use cluster::environment::{Environment, lock};
use cluster::{Agreement, Cluster};
use hourmark_ingest::Confirmation;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a report confirms the settings. This is six reports, and longer than a silent node counts as alive.
const REPORT_AGE_MAX: Duration = Duration::from_secs(3);

/// How long a decision is reused.
const DECISION_AGE_MAX: Duration = Duration::from_millis(50);

/// This long after a majority has applied a change, every node either has the change or has lost the confirmation by a majority. The
/// margin is for the decision and for reports in flight.
pub const EXPIRES_WITHIN: Duration = REPORT_AGE_MAX.saturating_add(Duration::from_millis(500));

/// How long a starting node waits for the leader of the metadata, before it accepts events without one. This is several elections.
const START_GRACE: Duration = Duration::from_secs(5);

/// The confirmation of this node's settings.
pub struct SettingsCheck {
    cluster: Cluster,
    started: Instant,
    /// The file from which a node starts can be older than its log. After a power loss, all nodes could agree on such a revision.
    has_caught_up: AtomicBool,
    last: Mutex<(Instant, Confirmation)>,
}

impl SettingsCheck {
    /// Starts the task that notices when the node has first caught up with the metadata.
    pub fn start(environment: &Environment, cluster: &Cluster) -> Arc<SettingsCheck> {
        let started = Instant::now();
        let last = Mutex::new((started, Confirmation::Missing));
        let check = Arc::new(SettingsCheck { cluster: cluster.clone(), started, has_caught_up: false.into(), last });
        let own = check.clone();
        environment.tasks.spawn("first confirmation of the settings", async move {
            while !own.cluster.has_applied_metadata() {
                sleep(DECISION_AGE_MAX).await;
            }
            own.has_caught_up.store(true, Ordering::Relaxed);
        });
        check
    }

    /// Returns the confirmation now.
    pub fn confirmation(&self) -> Confirmation {
        if cluster::planted::has("trusts-stale-settings") {
            return Confirmation::ByMajority;
        }
        let (now, mut last) = (Instant::now(), lock(&self.last));
        if now >= last.0 + DECISION_AGE_MAX {
            let serves_any = || self.cluster.status().partitions.iter().any(|partition| partition.leader.is_some());
            let has_caught_up = self.has_caught_up.load(Ordering::Relaxed);
            let agreement = self.cluster.settings_agreement(REPORT_AGE_MAX);
            *last = (now, decide(agreement, has_caught_up, now - self.started, serves_any));
        }
        last.1
    }
}

/// `serves_any` says whether any partition has a leader. A node that is cut off has none, and must not read a request by its old settings
/// and append it when the network returns.
fn decide(agreement: Agreement, has_caught_up: bool, uptime: Duration, serves_any: impl Fn() -> bool) -> Confirmation {
    if agreement.is_outdated {
        Confirmation::Outdated
    } else if has_caught_up && agreement.has_majority {
        Confirmation::ByMajority
    } else if (has_caught_up || uptime >= START_GRACE) && agreement.has_all_alive && serves_any() {
        Confirmation::ByReachableNodes
    } else {
        Confirmation::Missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Confirmation::*;

    const AGREED: Agreement = Agreement { is_outdated: false, has_majority: true, has_all_alive: true };
    const MINORITY: Agreement = Agreement { has_majority: false, ..AGREED };

    #[test]
    fn a_majority_confirms_without_any_leader_unless_a_node_knows_better() {
        assert_eq!(decide(Agreement { has_all_alive: false, ..AGREED }, true, Duration::ZERO, || false), ByMajority);
        assert_eq!(decide(Agreement { is_outdated: true, ..AGREED }, true, START_GRACE, || true), Outdated);
    }

    #[test]
    fn nodes_that_have_just_started_do_not_confirm_each_other() {
        assert_eq!(decide(AGREED, false, Duration::ZERO, || true), Missing);
        assert_eq!(decide(AGREED, false, START_GRACE, || true), ByReachableNodes);
    }

    #[test]
    fn a_minority_accepts_events_only_while_a_partition_works() {
        assert_eq!(decide(MINORITY, true, Duration::ZERO, || true), ByReachableNodes);
        assert_eq!(decide(MINORITY, true, START_GRACE, || false), Missing);
        assert_eq!(decide(Agreement { has_all_alive: false, ..MINORITY }, true, START_GRACE, || true), Missing);
    }
}
