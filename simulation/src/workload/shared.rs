//! What the clients of a run and the world tell each other.

use crate::client::{Client, FaultyDisks};
use crate::environment::SimulatedDisk;
use crate::exceptions::Subject;
use crate::invariants::{Aging, EVENT_RETENTION, Violation, writes_go_on};
use crate::kafka::Topic;
use crate::kernel::time;
use crate::lasting::LastingFaults;
use crate::node_start::node_name;
use crate::oracle::{Account, Key, Ledger, Markers};
use crate::procedure::RunProcedure;
use crate::prometheus::Regions;
use crate::schedule::{Load, Plan};
use crate::{timeline, trace};
use bytes::Bytes;
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// A task of the operator. Nodes have the numbers that the plan gives them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// Drain a node: move all its replicas to others.
    Drain(u64),
    /// End the draining of a node.
    Undrain(u64),
    /// Drain a node, then remove it from the cluster.
    Remove(u64),
    /// Remove a lost node by force.
    ForceAway(u64),
    /// Change the replication factor.
    SetFactor(u8),
}

/// An acknowledged request that its client can send again.
pub enum Request {
    /// Events with an identity.
    Events { producer: String, sequence: u64, body: String },
    /// OTLP spans.
    Export { content_type: &'static str, body: Bytes },
}

/// What was acknowledged when a backup began.
#[derive(Default)]
pub struct BackupContents {
    /// The apps that producers share.
    pub apps: BTreeMap<String, Account>,
    /// The apps of careless clients.
    pub markers: BTreeMap<Key, Markers>,
    /// The first of [`Shared::requests`] to send again after a restore.
    pub retry_from: usize,
}

/// What the clients and the world share; the simulation has a single thread.
pub struct Shared {
    /// What clients have sent and learned.
    pub ledger: RefCell<Ledger>,
    /// The hours that an audit has seen with minutes.
    pub had_minutes: RefCell<BTreeSet<Key>>,
    /// Set when a client is to apply the plan's limits on minutes.
    pub are_minute_limits_due: Cell<bool>,
    /// Set when the cluster is complete and the load begins.
    pub has_begun: Cell<bool>,
    /// Set when clients are to stop sending.
    pub has_ended: Cell<bool>,
    /// Set when all faults have ended.
    pub faults_are_over: Cell<bool>,
    /// Until when any disk was or will be full, which makes the cluster give up retained events.
    pub disks_full_until: Cell<Option<Duration>>,
    /// The sleeps that make earlier events older, and the steps of a single node's clock that look like such sleeps.
    pub time_skips: RefCell<Vec<Aging>>,
    /// Until when a majority of several clocks was ahead, and its largest error.
    pub most_clocks_ahead: Cell<Option<Aging>>,
    /// The faults that the janitor ends.
    pub lasting: RefCell<LastingFaults>,
    /// Set when the cluster has confirmed that it retains events.
    pub retains_events: Cell<bool>,
    /// Clients that have not finished yet, and the operator while it carries an order out.
    pub running: Cell<u64>,
    /// Requests that were answered only after a retry.
    pub retried: Cell<u64>,
    /// How often another node than before began to lead a partition.
    pub takeovers: Cell<u64>,
    /// Until when a fault affects each node that one ever did.
    pub affected: RefCell<BTreeMap<String, Duration>>,
    /// For each fault so far, the longest that a request waited for its ack at nodes that no fault affected.
    pub waits: RefCell<Vec<Duration>>,
    /// Number of nodes that have been started; their numbers are 1 to this.
    pub nodes: Cell<u64>,
    /// Nodes that are gone for good: lost, removed, or with a damaged log.
    pub lost: RefCell<Vec<u64>>,
    /// Nodes whose disk has failed.
    pub faulty_disks: FaultyDisks,
    /// Nodes that have a bad certificate, and since when.
    pub shut_out: RefCell<BTreeMap<String, Duration>>,
    /// Nodes whose removal has begun: they stop by themselves.
    pub leaving: RefCell<BTreeSet<u64>>,
    /// A removed node that the world is to switch off permanently.
    pub must_stop: Cell<Option<u64>>,
    /// What the operator has still to do.
    pub orders: RefCell<VecDeque<Order>>,
    /// The topic that a source reads.
    pub topic: Rc<RefCell<Topic>>,
    /// What Prometheus scrapes, if the plan reads it.
    pub regions: Option<Rc<RefCell<Regions>>>,
    /// Set for one tick when a request has reached the webhook.
    pub has_delivery_arrived: Cell<bool>,
    /// Runs backups and restores.
    pub run_procedure: RunProcedure,
    /// The disks of the first cluster, by host.
    pub disks: BTreeMap<String, SimulatedDisk>,
    /// In a plan with a backup, the requests of producers in the order of their acknowledgements.
    pub requests: RefCell<Vec<(Client, Request)>>,
    /// What the last backup must contain.
    pub backup: RefCell<BackupContents>,
    /// Set until the world has replaced the cluster with an empty one.
    pub must_replace_cluster: Cell<bool>,
    /// Set when all partitions of the new cluster have begun the restore.
    pub has_restore_begun: Cell<bool>,
    /// The first violation.
    pub violation: RefCell<Option<Violation>>,
    /// Whether entries may be quarantined, so that acked events are missing from answers.
    pub may_miss: bool,
    /// The plan.
    pub plan: Plan,
}

impl Shared {
    /// Creates what the clients of a plan share.
    pub fn new(plan: &Plan, run_procedure: RunProcedure, disks: BTreeMap<String, SimulatedDisk>) -> Shared {
        Shared {
            ledger: RefCell::default(),
            had_minutes: RefCell::default(),
            are_minute_limits_due: Cell::new(false),
            has_begun: Cell::new(false),
            has_ended: Cell::new(false),
            faults_are_over: Cell::new(false),
            disks_full_until: Cell::new(None),
            time_skips: RefCell::default(),
            most_clocks_ahead: Cell::new(None),
            lasting: RefCell::default(),
            retains_events: Cell::new(false),
            running: Cell::new(0),
            retried: Cell::new(0),
            takeovers: Cell::new(0),
            affected: RefCell::default(),
            waits: RefCell::default(),
            nodes: Cell::new(plan.nodes),
            lost: RefCell::default(),
            faulty_disks: Rc::default(),
            shut_out: RefCell::default(),
            leaving: RefCell::default(),
            must_stop: Cell::new(None),
            orders: RefCell::default(),
            topic: Rc::default(),
            regions: plan.load.prometheus.then(|| Rc::new(RefCell::new(Regions::new(plan)))),
            has_delivery_arrived: Cell::new(false),
            run_procedure,
            disks,
            requests: RefCell::default(),
            backup: RefCell::default(),
            must_replace_cluster: Cell::new(false),
            has_restore_begun: Cell::new(false),
            violation: RefCell::default(),
            may_miss: !plan.allows(Subject::AllEventsFound),
            plan: plan.clone(),
        }
    }

    /// Keeps the first violation, which ends the run.
    pub fn report(&self, checked: Result<(), Violation>) {
        if let Err(violation) = checked {
            trace::line(format_args!("violated: {violation}"));
            timeline::mark("clients", "violation", || violation.to_string());
            self.violation.borrow_mut().get_or_insert(violation);
        }
    }

    /// Tells the clients that all faults have ended, and that they are to stop.
    pub fn end_load(&self) {
        self.has_ended.set(true);
        self.faults_are_over.set(true);
    }

    /// Whether the settings can change at any time, because the meter switches apps or a Prometheus source finds some.
    pub fn has_moving_settings(&self) -> bool {
        self.plan.load.meters || self.plan.load.prometheus
    }

    /// Whether the eraser runs. It expects no other changes of the settings, unless they are [moving](Shared::has_moving_settings).
    pub fn has_eraser(&self) -> bool {
        self.plan.load.erases && !self.may_miss
    }

    /// Keeps an acknowledged request, if a restore may need it.
    pub fn keep_request(&self, client: &Client, request: Request) {
        if self.plan.backup.is_some() {
            self.requests.borrow_mut().push((client.clone(), request));
        }
    }

    /// Returns for how long the replicas of a lost node may stay missing.
    pub fn repair_delay(&self) -> Duration {
        Duration::from_millis(if self.plan.allows(Subject::PromptRepair) {
            0
        } else {
            self.plan.world.replace_after_ms
        })
    }

    /// Returns how much longer than other clients a Prometheus source may take to finish.
    ///
    /// A query whose connection has lost a message fails only after two minutes, and the source can then pause for as long.
    pub fn source_delay(&self) -> Duration {
        Duration::from_mins(if self.plan.load.prometheus { 4 } else { 0 })
    }

    /// Whether a fault affected a node at any time since `since`.
    pub fn was_affected(&self, host: &str, since: Duration) -> bool {
        self.affected.borrow().get(host).is_some_and(|until| *until >= since)
    }

    /// A request was acked that had waited since `since`, at nodes that no fault affected.
    pub fn acked_since(&self, since: Duration) {
        let waited = time::now().saturating_sub(since);
        if let Some(longest) = self.waits.borrow_mut().last_mut() {
            *longest = waited.max(*longest);
        }
        if self.plan.acked_within_ms > 0 {
            self.report(writes_go_on(waited, Duration::from_millis(self.plan.acked_within_ms)));
        }
    }

    /// Number of events that were acked so far.
    pub fn acked_events(&self) -> u64 {
        self.ledger.borrow().acked_events
    }

    /// The nodes that should serve at the end.
    pub fn hosts(&self) -> Vec<String> {
        let lost = self.lost.borrow();
        (1..=self.nodes.get()).filter(|node| !lost.contains(node)).map(node_name).collect()
    }

    /// Unix time, in ms.
    pub fn now_ms(&self) -> u64 {
        self.plan.began_ms + u64::try_from(time::on_wall().as_millis()).unwrap_or(0)
    }

    /// Adds the retention of events to the body of `PUT /v1/settings`, and the limits on minutes: the defaults until those of the plan are due.
    pub fn with_limits(&self, mut settings: Value) -> Value {
        if self.plan.load.replays {
            settings["event_retention"] = format!("{}s", EVENT_RETENTION.as_secs()).into();
        }
        let load = if self.are_minute_limits_due.get() { self.plan.load.clone() } else { Load::default() };
        settings["minute_retention"] = format!("{}h", load.minute_hours()).into();
        settings["minute_disk_max"] = load.minute_disk_kib.map_or("2GiB".to_owned(), |kib| format!("{kib}KiB")).into();
        settings
    }

    /// Waits until the load begins.
    pub async fn begun(&self) {
        while !self.has_begun.get() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
