//! The rules for valid plans: with them, a run makes sense and ends.

use super::{BackupFrom, Fault, Liveness, Load, MONTH_MS, Plan, Role, Step, Who};
use crate::exceptions::Subject;
use std::collections::BTreeSet;

/// A day in ms, the limit for all durations.
const DAY_MS: u64 = 86_400_000;

/// The limit for the error of a clock: ten years.
const CLOCK_ERROR_MS_MAX: u64 = 3650 * DAY_MS;

/// The time that a cluster gets to settle under lasting faults, plus enough for several requests.
const LIVENESS_MS_MIN: u64 = 30_000;

/// Whether a rule holds, and the error if it does not.
type Rule = (bool, &'static str);

impl Plan {
    /// Checks all rules; the error says which is broken.
    pub fn validate(&self) -> Result<(), String> {
        let rules = [self.cluster_rules(), self.load_rules(), self.world_rules()].concat();
        // Both read all steps.
        let (nodes_in_the_end, certified_ms) = (self.nodes_in_the_end(), self.certified_ms());
        for step in &self.steps {
            self.validate_step(step, nodes_in_the_end, certified_ms).map_err(|why| {
                let line = serde_json::to_string(step).unwrap_or_default();
                format!("{} seed {}: {why}: {line}", self.scenario, self.seed)
            })?;
        }
        match rules.iter().find(|(holds, _)| !holds) {
            Some((_, message)) => Err((*message).to_owned()),
            None => self.validate_majority().and_then(|()| self.validate_backup()),
        }
    }

    /// The rules for the size of the cluster, and for the features that can be combined.
    fn cluster_rules(&self) -> Vec<Rule> {
        vec![
            (
                (1..=7).contains(&self.nodes) && self.nodes_in_the_end() <= 9,
                "nodes must be 1 to 7, and at most 9 including nodes that join later",
            ),
            ((1..=8).contains(&self.partitions), "partitions must be 1 to 8"),
            // If a second node left, too, the rest might have no majority.
            (
                self.departs_alone() && (self.departures() == 0 || self.nodes >= 3),
                "only one node may leave the cluster, and only if there are at least 3 nodes",
            ),
            (
                !self.load.impatient || (self.load.source && self.allows(Subject::ImpatientOperator)),
                "impatient requires source, and cannot be combined with backup, poison_entry or nodes that join or leave",
            ),
            (
                !self.load.on_call || self.allows(Subject::OnCall),
                "on_call cannot be combined with minute_disk_kib, clock_jump, sleep, poison_entry or a skew_ms above 5000",
            ),
            (
                !self.load.prometheus || self.allows(Subject::Prometheus),
                "prometheus cannot be combined with poison_entry",
            ),
            (!self.load.live_apps || self.load.on_call, "live_apps requires on_call"),
            (
                !self.has_janitor() || self.allows(Subject::LastingFaults),
                "overfills, fill_disk and damage_everywhere cannot be combined with backup, liveness, on_call, impatient, flip_bit, clone or nodes that leave",
            ),
            (
                self.world.producer_capacity.is_none() || self.allows(Subject::FullTable),
                "producer_capacity cannot be combined with backup or a sleep of a day",
            ),
            // The simulated operator makes no join tokens.
            (!self.world.certificates || self.creates_together, "certificates requires creates_together"),
            (
                !self.has_certificates() || self.nodes_in_the_end() == self.nodes,
                "a plan with certificates cannot add nodes",
            ),
        ]
    }

    /// The rules for the clients and their events.
    fn load_rules(&self) -> Vec<Rule> {
        vec![
            (
                self.load.exporters.saturating_add(self.load.kafka_producers) <= self.load.producers,
                "exporters plus kafka_producers must be at most producers",
            ),
            // The simulated producers do not log in.
            (self.load.kafka_producers == 0 || !self.load.keys, "kafka_producers cannot be combined with keys"),
            (self.load.apps >= 1 && self.load.events_max >= 1, "apps and events_max must be at least 1"),
            (
                self.load.apps <= 1000 && self.load.events_max <= 4000,
                "apps must be at most 1000, and events_max at most 4000",
            ),
            ((20..=DAY_MS).contains(&self.load.pause_ms), "pause_ms must be 20 to 86400000"),
            (self.load.rest_ms <= DAY_MS, "rest_ms must be at most 86400000"),
            (
                !self.load.erases || self.began_ms >= MONTH_MS + 15 * DAY_MS,
                "erases requires began_ms to be on or after 2026-11-16",
            ),
            (
                self.load.audits || !self.load.limits_minutes(),
                "minute_retention_hours and minute_disk_kib require audits",
            ),
            ((1..=8 * 24).contains(&self.load.minute_hours()), "minute_retention_hours must be 1 to 192"),
            (self.load.late_ms <= 20 * DAY_MS, "late_ms must be at most 20 days"),
            (
                self.began_ms.checked_sub(self.load.late_ms).is_some_and(|first_ms| first_ms >= MONTH_MS),
                "began_ms minus late_ms must be on or after 2026-11-01",
            ),
            ((1..=16).contains(&(self.load.clients())), "there must be 1 to 16 clients"),
            ((1..=DAY_MS).contains(&self.load_ms), "load_ms must be 1 to 86400000"),
        ]
    }

    /// The rules for the network, the disks, the clocks and the settings of the nodes.
    fn world_rules(&self) -> Vec<Rule> {
        vec![
            (is_pair(self.world.latency_ms), "latency_ms must be [minimum, maximum], both at most 60000"),
            (is_pair(self.world.disk_ms), "disk_ms must be [shorter, longer], both at most 60000"),
            (self.world.loss_permille <= 1000, "loss_permille must be at most 1000"),
            (self.world.skew_ms <= DAY_MS, "skew_ms must be at most 86400000"),
            (self.clock_error_ms() <= CLOCK_ERROR_MS_MAX, "a clock may be wrong by at most 3650 days"),
            // Texts of hours end with the month.
            (self.slept_ms() <= 4 * DAY_MS, "all sleeps together must be at most 4 days"),
            (
                self.world.wrong_clock.is_none_or(|(node, _)| (1..=self.nodes_in_the_end()).contains(&node)),
                "wrong_clock must be [node, error in ms], with a node that exists",
            ),
            ((64..=1 << 20).contains(&self.world.segment_kib), "segment_kib must be 64 to 1048576"),
            (
                self.world.checkpoint_ms.is_none_or(|ms| (50..=DAY_MS).contains(&ms)),
                "checkpoint_ms must be 50 to 86400000",
            ),
            ((50..=DAY_MS).contains(&self.world.write_out_ms), "write_out_ms must be 50 to 86400000"),
            ((5000..=DAY_MS).contains(&self.world.replace_after_ms), "replace_after_ms must be 5000 to 86400000"),
            (self.world.wait_for_all_ms <= 60_000, "wait_for_all_ms must be at most 60000"),
            (
                (MONTH_MS..MONTH_MS + 25 * 86_400_000).contains(&self.began_ms),
                "began_ms must be in the first 25 days of November 2026",
            ),
        ]
    }

    fn validate_majority(&self) -> Result<(), String> {
        if !(3..=7).contains(&self.world.replication_factor) {
            return Err("replication_factor must be 3 to 7".to_owned());
        }
        let Some(Liveness { from_ms, healthy }) = &self.liveness else { return Ok(()) };
        let nodes = 1..=self.nodes_in_the_end();
        let faulty = nodes.clone().filter(|node| !healthy.contains(node)).count() as u64;
        // The metadata has at most five voters.
        let voters = self.nodes.min(self.world.replication_factor.into()).min(5);
        let is_confined_to =
            |zone: u64| nodes.clone().all(|node| healthy.contains(&node) || self.world.zone_of(node) == Some(zone));
        let is_one_zone = (3..=self.nodes).contains(&self.world.zones)
            && voters % 2 == 1
            && (0..self.world.zones).any(is_confined_to);
        if (2 * faulty >= voters && !is_one_zone) || !healthy.iter().all(|node| nodes.contains(node)) {
            return Err(
                "the healthy nodes of liveness must exist, and include a majority of every Raft group".to_owned()
            );
        }
        if from_ms.saturating_add(LIVENESS_MS_MIN) > self.load_ms || self.steps.iter().any(|step| step.at_ms > *from_ms)
        {
            return Err(format!("liveness must begin after the last fault, and {LIVENESS_MS_MIN} ms before load_ms"));
        }
        Ok(())
    }

    /// Whether the oracle can tell what a backup from this origin must contain.
    pub(super) fn allows_backup(&self, from: BackupFrom) -> bool {
        self.allows(Subject::Backup)
            && match from {
                BackupFrom::Cluster => true,
                BackupFrom::AllDisks => self.allows(Subject::BackupOfAllDisks),
                BackupFrom::OneDisk => self.allows(Subject::BackupOfOneDisk),
            }
    }

    fn validate_backup(&self) -> Result<(), String> {
        let (Some(backup), Some(restore)) = (&self.backup, self.of_restore()) else { return Ok(()) };
        if !self.allows_backup(backup.from) {
            let message = "backup cannot be combined with kafka_producers, keys, certificates or poison_entry; a backup from disks \
                           also excludes flip_bit and nodes that leave, and one_disk requires at most 3 nodes";
            return Err(message.to_owned());
        }
        let is_allowed = |step: &Step| {
            matches!(
                step.fault,
                Fault::Split { .. } | Fault::Kill { .. } | Fault::PowerCut { .. } | Fault::PowerCutAll { .. }
            )
        };
        if !restore.steps.iter().all(is_allowed) {
            return Err("the faults of backup must be split, kill, power_cut or power_cut_all".to_owned());
        }
        restore.validate().map_err(|error| format!("backup: {error}"))
    }

    /// Whether at most one node ever leaves; the same one may be drained repeatedly.
    fn departs_alone(&self) -> bool {
        let drained = |step: &Step| match step.fault {
            Fault::Drain { who: Who::Node(node), .. } => Some(node),
            _ => None,
        };
        let nodes: BTreeSet<u64> = self.steps.iter().filter_map(drained).collect();
        let drains = self.steps.iter().filter(|step| drained(step).is_some()).count();
        self.departures() <= 1 || (self.departures() == drains && nodes.len() == 1)
    }

    /// Returns the time after which all first nodes have a valid certificate, if they ever do.
    fn certified_ms(&self) -> Option<u64> {
        let certified_ms = |node| {
            let steps = self.steps.iter().filter(|step| step.fault == Fault::Certify { who: Who::Node(node) });
            steps.map(|step| step.at_ms).min()
        };
        (1..=self.nodes).try_fold(0, |latest, node| Some(certified_ms(node)?.max(latest)))
    }

    fn validate_step(&self, step: &Step, nodes_in_the_end: u64, certified_ms: Option<u64>) -> Result<(), &'static str> {
        let is_there = match step.fault.who() {
            Some(Who::Node(node)) => (1..=nodes_in_the_end).contains(&node),
            Some(Who::Leader { leader_of }) => leader_of < self.partitions,
            Some(Who::Role(Role::Notifier)) if !self.load.on_call => return Err("notifier requires on_call"),
            Some(Who::Role(_)) | None => true,
        };
        let is_sane = match step.fault {
            Fault::Halves { nodes, .. } => (1..nodes_in_the_end).contains(&nodes),
            Fault::CutLink { to, .. } | Fault::DelayLink { to, .. } => (1..=nodes_in_the_end).contains(&to),
            Fault::Loss { permille, .. } => permille <= 1000,
            Fault::RestartLoop { times, .. } => times <= 1000,
            Fault::DamageEverywhere { partition, .. } => partition < self.partitions && self.partitions > 1,
            Fault::Unmount { .. } if self.nodes == 1 => return Err("unmount requires at least 2 nodes"),
            Fault::SetFactor { factor } => (1..=7).contains(&factor),
            Fault::BadCertificate { .. }
                if !self.world.certificates && certified_ms.is_none_or(|at_ms| at_ms >= step.at_ms) =>
            {
                return Err("bad_certificate requires that all nodes have a valid certificate first");
            }
            _ => true,
        };
        match () {
            () if !is_there => Err("the fault refers to a node or partition that does not exist"),
            () if step.at_ms > self.load_ms => Err("at_ms must be at most load_ms"),
            () if step.fault.longest_ms() > DAY_MS => Err("the fault's durations must be at most 86400000 ms"),
            () if !is_sane => Err("a parameter of the fault is out of range"),
            () => Ok(()),
        }
    }
}

impl Load {
    /// How many clients there are.
    fn clients(&self) -> u64 {
        [self.producers, self.careless, self.readers, self.rude, u64::from(self.source), u64::from(self.prometheus)]
            .into_iter()
            .fold(0, u64::saturating_add)
    }
}

fn is_pair((shorter, longer): (u64, u64)) -> bool {
    shorter <= longer && longer <= 60_000
}
