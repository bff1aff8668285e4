//! Admission control for large queries: how many run at a time, how much memory they hold, and on which threads they compute.
//!
//! A request is admitted when it first needs more than a single hour, and stays admitted until it ends. Admission takes a slot and a
//! base amount of memory, and waits for both. A request that needs more memory grows its reservation without waiting, and fails if it
//! cannot: requests that wait for memory while they hold some could block each other. The reservation finally passes to the response,
//! until the client has read that.
//!
//! One API key gets at most half of each resource, see [`SharedLimit`].

use super::error::Error;
use super::request::Consistency;
use super::settings::Settings;
use bytes::Bytes;
use cluster_base::environment::{Tasks, lock};
use hourmark_auth::{Reservation, SharedLimit, Workers};
use hourmark_metrics::{Level, Metrics, Overload, Resource};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use tokio::time::{Instant, timeout_at};

/// Responses up to this size are not counted: each connection may have one.
pub const SMALL_BYTES_MAX: usize = 64 * 1024;

/// Memory is counted in units of this size, so that any budget fits into 32 bits.
const UNIT_BYTES: usize = 1024;

/// The base amount is this fraction of the budget: by default 8 MiB, which holds the pages that a query has in flight.
const BASE_DIVISOR: u32 = 32;

/// Reservations cannot grow into the last quarter of the budget. Large results that clients read slowly can thus block other large
/// results, but never small ones.
const HEADROOM_DIVISOR: u32 = 4;

/// The limits of one node.
pub(crate) struct Limits {
    linearizable: SharedLimit,
    /// Local queries need no leader, and must not wait behind queries that wait for one.
    local: SharedLimit,
    memory: SharedLimit,
    memory_level: Level,
    overload: Overload,
    pub(crate) workers: Arc<Workers>,
    /// How many workers one query can keep busy.
    pub(crate) cores: usize,
}

/// What one request holds.
#[derive(Default)]
pub(crate) struct Ticket {
    /// The name of its API key.
    pub(crate) key: Option<String>,
    /// Whether it has read events that were generated from histograms.
    pub(crate) has_buckets: AtomicBool,
    slot: Mutex<Option<Reservation>>,
    memory: Mutex<Option<Memory>>,
}

/// Reserved memory, which a gauge shows.
struct Memory {
    reservation: Reservation,
    level: Level,
}

/// The body of a response, counted until it is dropped.
struct CountedBody {
    body: Bytes,
    _memory: Memory,
}

impl Limits {
    pub(crate) fn new(settings: &Settings, tasks: &Tasks, metrics: &Metrics) -> Limits {
        Limits {
            linearizable: SharedLimit::new(settings.ranges_max),
            local: SharedLimit::new(settings.ranges_max),
            memory: SharedLimit::new(units(settings.memory_bytes_max)),
            memory_level: metrics.query_memory_bytes.clone(),
            overload: metrics.overload.clone(),
            workers: Arc::new(Workers::new(tasks, Resource::QueryCpu, &metrics.overload)),
            cores: tasks.cores().unwrap_or(1),
        }
    }

    /// Waits until the request is admitted, at most until `deadline`. Does nothing if it is admitted already.
    pub(crate) async fn admit(
        &self,
        ticket: &Ticket,
        consistency: &Consistency,
        deadline: Instant,
    ) -> Result<(), Error> {
        if lock(&ticket.slot).is_some() {
            return Ok(());
        }
        let key = ticket.key.as_deref();
        let slots = match consistency {
            Consistency::Linearizable => &self.linearizable,
            Consistency::Local(_) => &self.local,
        };
        let Ok(slot) = timeout_at(deadline, slots.reserve(key, 1)).await else {
            return Err(self.overloaded(Resource::Queries, key, "too many large queries are running"));
        };
        let Ok(reservation) = timeout_at(deadline, self.memory.reserve(key, self.base_units())).await else {
            return Err(self.out_of_memory(key));
        };
        *lock(&ticket.slot) = Some(slot);
        *lock(&ticket.memory) = Some(Memory::new(reservation, &self.memory_level));
        Ok(())
    }

    /// Grows the reservation of an admitted request to `bytes` more than the base amount.
    pub(crate) fn reserve(&self, ticket: &Ticket, bytes: usize) -> Result<(), Error> {
        let mut memory = lock(&ticket.memory);
        let memory = memory.as_mut().expect("a request is admitted before it grows");
        let wanted = self.base_units().saturating_add(units(bytes));
        if wanted <= memory.reservation.units() {
            return Ok(());
        }
        self.resize(memory, ticket.key.as_deref(), wanted)
    }

    /// Returns the same bytes. A large response takes over the request's memory until the bytes are dropped, which the HTTP server
    /// does when they are sent or the client is gone.
    pub(crate) fn count_response(&self, ticket: &Ticket, body: Bytes) -> Result<Bytes, Error> {
        if body.len() <= SMALL_BYTES_MAX {
            return Ok(body);
        }
        let key = ticket.key.as_deref();
        let empty = || self.memory.try_reserve(key, 0).map(|reservation| Memory::new(reservation, &self.memory_level));
        let mut memory = lock(&ticket.memory).take().or_else(empty).expect("zero units are always available");
        self.resize(&mut memory, key, units(body.len()))?;
        Ok(Bytes::from_owner(CountedBody { body, _memory: memory }))
    }

    /// A request that needs more than it can ever get reserves that maximum, so that it succeeds when it runs alone.
    fn resize(&self, memory: &mut Memory, key: Option<&str>, wanted: u32) -> Result<(), Error> {
        let total = self.memory.units_max(None);
        let headroom = total / HEADROOM_DIVISOR;
        let wanted = wanted.min(self.memory.units_max(key)).min(total - headroom);
        let more = wanted.saturating_sub(memory.reservation.units());
        let leaves_headroom = more == 0 || self.memory.available() >= (more + headroom) as usize;
        if leaves_headroom && memory.try_resize(wanted) { Ok(()) } else { Err(self.out_of_memory(key)) }
    }

    fn base_units(&self) -> u32 {
        self.memory.units_max(None) / BASE_DIVISOR
    }

    fn out_of_memory(&self, key: Option<&str>) -> Error {
        self.overloaded(Resource::QueryMemory, key, "other queries and unread responses are using the query memory")
    }

    fn overloaded(&self, resource: Resource, key: Option<&str>, cause: &str) -> Error {
        self.overload.report(resource, key);
        Error::Unavailable(format!("{cause} on this node: retry later"))
    }
}

impl Ticket {
    pub(crate) fn new(key: Option<&str>) -> Ticket {
        Ticket { key: key.map(str::to_owned), ..Ticket::default() }
    }
}

impl Memory {
    fn new(reservation: Reservation, level: &Level) -> Memory {
        let memory = Memory { reservation, level: level.clone() };
        memory.level.inc_by(memory.bytes());
        memory
    }

    fn try_resize(&mut self, units: u32) -> bool {
        self.level.dec_by(self.bytes());
        let is_resized = self.reservation.try_resize(units);
        self.level.inc_by(self.bytes());
        is_resized
    }

    fn bytes(&self) -> u64 {
        u64::from(self.reservation.units()) * UNIT_BYTES as u64
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.level.dec_by(self.bytes());
    }
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

fn units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}
