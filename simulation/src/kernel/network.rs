//! The simulated network: which links are cut, held, slow or lossy, and by how many faults.
//!
//! A link that is cut loses what is sent. turmoil's TCP does not retransmit: a connection that has lost a segment stays
//! silent until one side gives up. A machine that loses power is cut off before its process is dropped, so that no
//! connection is closed; once it is up again, it answers segments of old connections with a reset.

use super::time;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;
use turmoil::{Builder, Sim};

/// The length of a tick. Messages arrive at the beginning of a tick.
const TICK: Duration = Duration::from_millis(5);

/// The range of ports for outgoing connections. It is large because turmoil does not free the ports of failed attempts.
const EPHEMERAL_PORTS: std::ops::RangeInclusive<u16> = 10_000..=65_535;

/// Segments that a socket can hold: enough that none is ever full, which turmoil does not recover from.
const TCP_CAPACITY: usize = 65_536;

/// Delay and loss of a link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Quality {
    /// Shortest and longest delay of a message, in ms.
    pub latency_ms: (u64, u64),
    /// Share of messages that break the link, in thousandths: the message and all others in transit are lost.
    pub loss_permille: u64,
}

/// The network of a world and the hosts on it. Clones are the same network.
#[derive(Clone)]
pub struct SharedNetwork(Rc<Network>);

struct Network {
    sim: RefCell<Sim<'static>>,
    links: RefCell<Links>,
    quality: Quality,
}

#[derive(Default)]
struct Links {
    /// In the order in which they were added to turmoil.
    names: Vec<String>,
    without_power: BTreeSet<String>,
    paused: BTreeSet<String>,
    /// How many faults cut the link from one host to another; at zero it is open.
    cuts: BTreeMap<(String, String), u32>,
}

impl SharedNetwork {
    /// Creates a network without hosts; `quality` is the default of its links.
    pub fn new(seed: u64, quality: Quality) -> SharedNetwork {
        let sim = Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .simulation_duration(Duration::MAX)
            .min_message_latency(Duration::from_millis(quality.latency_ms.0))
            .max_message_latency(Duration::from_millis(quality.latency_ms.1))
            .fail_rate(rate(quality.loss_permille))
            .ephemeral_ports(EPHEMERAL_PORTS)
            .tcp_capacity(TCP_CAPACITY)
            .build();
        time::end_tick(Duration::ZERO);
        SharedNetwork(Rc::new(Network { sim: RefCell::new(sim), links: RefCell::default(), quality }))
    }

    /// Runs every host for a tick. Returns whether all clients have ended, or the error of one that failed.
    pub fn step(&self) -> Result<bool, String> {
        let mut sim = self.0.sim.borrow_mut();
        time::begin_tick();
        let stepped = sim.step();
        time::end_tick(sim.elapsed());
        stepped.map_err(|error| error.to_string())
    }

    /// Adds a client, which runs until its future ends.
    pub fn add_client(&self, name: &str, software: impl Future<Output = turmoil::Result> + 'static) {
        self.0.sim.borrow_mut().client(name, software);
        self.added(name);
    }

    /// Adds a host and starts it; `software` makes the future that runs after each start.
    pub(super) fn add_host<F>(&self, name: &str, software: impl Fn() -> F + 'static)
    where
        F: Future<Output = turmoil::Result> + 'static,
    {
        self.0.sim.borrow_mut().host(name, software);
        self.added(name);
    }

    /// Starts a host again.
    pub(super) fn bounce(&self, name: &str) {
        self.0.sim.borrow_mut().bounce(name);
    }

    /// Drops the future that runs on a host.
    pub(super) fn crash(&self, name: &str) {
        self.0.sim.borrow_mut().crash(name);
    }

    /// All hosts, in the order they were added.
    pub fn names(&self) -> Vec<String> {
        self.0.links.borrow().names.clone()
    }

    /// Cuts a host's power: nothing leaves it any more, not even the closing of its connections.
    pub fn power_off(&self, name: &str) {
        self.0.links.borrow_mut().without_power.insert(name.to_owned());
        self.update_links(name);
    }

    /// Returns what cuts the power during a tick, when the simulation cannot be borrowed.
    pub fn power_off_during_tick(&self, name: &str) -> impl FnOnce() + Send + use<> {
        let (name, others) = (name.to_owned(), self.names());
        move || others.iter().for_each(|other| turmoil::partition(name.as_str(), other.as_str()))
    }

    /// Gives a host power again.
    pub fn power_on(&self, name: &str) {
        self.0.links.borrow_mut().without_power.remove(name);
        self.update_links(name);
    }

    /// Holds all messages from and to a host.
    pub(super) fn hold(&self, name: &str) {
        self.0.links.borrow_mut().paused.insert(name.to_owned());
        self.update_links(name);
    }

    /// Delivers what was held.
    pub(super) fn release(&self, name: &str) {
        if self.0.links.borrow_mut().paused.remove(name) {
            self.update_links(name);
        }
    }

    /// Cuts the link from one host to another. Each call needs a [`SharedNetwork::heal`].
    pub fn cut(&self, from: &str, to: &str) {
        *self.0.links.borrow_mut().cuts.entry((from.to_owned(), to.to_owned())).or_default() += 1;
        self.update_link(from, to);
    }

    /// Takes back one [`SharedNetwork::cut`]. Panics if there is none left: a fault would then end the cut of another.
    pub fn heal(&self, from: &str, to: &str) {
        let mut links = self.0.links.borrow_mut();
        let cuts = links.cuts.get_mut(&(from.to_owned(), to.to_owned())).filter(|cuts| **cuts > 0);
        *cuts.unwrap_or_else(|| panic!("the link from {from} to {to} is not cut")) -= 1;
        drop(links);
        self.update_link(from, to);
    }

    /// Sets the quality of a link in both directions; `None` sets the default.
    pub fn set_quality(&self, one: &str, other: &str, quality: Option<Quality>) {
        let Quality { latency_ms, loss_permille } = quality.unwrap_or(self.0.quality);
        let mut sim = self.0.sim.borrow_mut();
        sim.set_link_latency(one, other, Duration::from_millis(latency_ms.0));
        sim.set_link_max_message_latency(one, other, Duration::from_millis(latency_ms.1));
        sim.set_link_fail_rate(one, other, rate(loss_permille));
    }

    /// The default quality of links.
    pub fn quality(&self) -> Quality {
        self.0.quality
    }

    fn added(&self, name: &str) {
        self.0.links.borrow_mut().names.push(name.to_owned());
        self.update_links(name);
    }

    fn update_links(&self, name: &str) {
        self.names().iter().for_each(|other| self.update_link(name, other));
    }

    /// Passes the state of the links between two hosts on to turmoil.
    fn update_link(&self, one: &str, other: &str) {
        let (links, sim) = (self.0.links.borrow(), self.0.sim.borrow());
        if one == other || !links.knows(one) || !links.knows(other) {
            return;
        }
        if links.is_held(one, other) {
            return sim.hold(one, other);
        }
        sim.release(one, other);
        for (from, to) in [(one, other), (other, one)] {
            if links.is_cut(from, to) {
                sim.partition_oneway(from, to);
            }
        }
    }
}

impl Links {
    fn knows(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    fn has_power(&self, one: &str, other: &str) -> bool {
        !self.without_power.contains(one) && !self.without_power.contains(other)
    }

    fn is_held(&self, one: &str, other: &str) -> bool {
        self.has_power(one, other) && (self.paused.contains(one) || self.paused.contains(other))
    }

    fn is_cut(&self, from: &str, to: &str) -> bool {
        !self.has_power(from, to) || self.cuts.get(&(from.to_owned(), to.to_owned())).is_some_and(|cuts| *cuts > 0)
    }
}

fn rate(permille: u64) -> f64 {
    permille as f64 / 1000.0
}
