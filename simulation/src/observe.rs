//! Receives the nodes' [`Observation`]s and passes them to the invariants, the coverage counters and the timeline.
//!
//! This is the simulator's only view inside a node: who leads, what is applied, what is purged, which rare situation was reached.
//! It also injects panics into aggregators, at the observation that names the entry they are about to aggregate.

use crate::invariants::Watch;
use crate::kernel::time;
use crate::{coverage, exceptions, timeline};
use cluster::history::{self, Observation};
use cluster::{Offset, PartitionId};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

/// How often aggregating one entry panics at most: after one more panic the product would quarantine the entry.
const PANICS_MAX: u32 = 2;

thread_local! {
    static OBSERVER: RefCell<Observer> = RefCell::new(Observer::default());
}

/// Where observations go, and which aggregators are to panic.
#[derive(Default)]
struct Observer {
    watch: Option<Rc<RefCell<Watch>>>,
    /// How many aggregators are still to panic at their next entry, on a machine or on any (`None`).
    panics_left: BTreeMap<Option<String>, u64>,
    poisons_left: u64,
    has_client_panicked: bool,
    /// How many checkpoints were so large that they have given up their exemplars and links.
    exemplar_drops: u64,
    /// The hours of each app in which a checkpoint has given up its labels.
    dropped_labels: BTreeMap<String, BTreeSet<u64>>,
    /// The newest checkpoint of each partition, with the `repair_after_ms` of [`Observation::ClockCheckpointed`].
    leads: BTreeMap<PartitionId, (Offset, Option<u64>)>,
    /// The machines that have joined a cluster since the world last asked.
    joined: Vec<String>,
    /// How often each entry has caused a panic, by offset and checksum; poisoned entries are not counted.
    panics: BTreeMap<(Offset, u32), u32>,
    /// Entries at which every aggregator panics, by offset and checksum.
    poisoned: BTreeSet<(Offset, u32)>,
}

impl Observer {
    fn note(&mut self, machine: &str, observation: Observation<'_>) {
        match observation {
            Observation::NodeJoined => self.joined.push(machine.to_owned()),
            Observation::ExemplarsDropped => {
                exceptions::applied("large_checkpoint");
                self.exemplar_drops += 1;
            }
            Observation::LabelsDropped { name, hour } => {
                exceptions::applied("very_large_checkpoint");
                self.dropped_labels.entry(name.to_owned()).or_default().insert(hour.into());
            }
            Observation::ClockCheckpointed { partition, offset, repair_after_ms } => {
                // Followers and restarted nodes repeat older checkpoints.
                let newest = self.leads.entry(partition).or_insert((offset, repair_after_ms));
                *newest = (*newest).max((offset, repair_after_ms));
            }
            _ => {}
        }
    }
}

/// Ends the observation when it is dropped.
pub struct Guard;

impl Drop for Guard {
    fn drop(&mut self) {
        history::set_observer(None);
    }
}

/// Observes the nodes on this thread until the guard is dropped. `watch` receives every observation.
pub fn start(watch: Rc<RefCell<Watch>>) -> Guard {
    OBSERVER.with_borrow_mut(|observer| *observer = Observer { watch: Some(watch), ..Observer::default() });
    history::set_observer(Some(dispatch));
    Guard
}

/// Makes the next `times` aggregators panic at their next entry, on one machine or on any.
pub fn panic_aggregators(times: u64, on: Option<&str>) {
    OBSERVER.with_borrow_mut(|observer| {
        *observer.panics_left.entry(on.map(str::to_owned)).or_default() += times;
    });
}

/// Poisons the next entry: every aggregator panics at it.
pub fn poison_next_entry() {
    OBSERVER.with_borrow_mut(|observer| observer.poisons_left += 1);
}

/// Reports a panic of a node that no fault asked for.
pub fn panicked(machine: &str, what: &str) {
    let watch = OBSERVER.with_borrow(|observer| observer.watch.clone());
    // If the watch is borrowed, it has panicked itself, and the run ends anyway.
    if let Some(Ok(mut watch)) = watch.as_deref().map(RefCell::try_borrow_mut) {
        watch.panicked(machine, what);
    }
}

/// Reports a panic of a simulated client.
pub fn client_panicked() {
    OBSERVER.with_borrow_mut(|observer| observer.has_client_panicked = true);
}

/// Returns whether [`client_panicked`] was called.
pub fn has_client_panicked() -> bool {
    OBSERVER.with_borrow(|observer| observer.has_client_panicked)
}

/// Returns how many checkpoints have given up their exemplars and links. None is lost that was sent since this number last changed.
pub fn exemplar_drops() -> u64 {
    OBSERVER.with_borrow(|observer| observer.exemplar_drops)
}

/// Returns the hours of an app in which a checkpoint has given up its labels.
pub fn hours_with_dropped_labels(app: &str) -> BTreeSet<u64> {
    OBSERVER.with_borrow(|observer| observer.dropped_labels.get(app).cloned().unwrap_or_default())
}

/// Returns the time beyond which a jump counts as a repair in all partitions, in ms since the epoch. `None` if any has no lead.
pub fn repair_after_ms(partitions: u16) -> Option<u64> {
    OBSERVER.with_borrow(|observer| {
        (0..partitions).try_fold(0, |latest_ms, id| Some(observer.leads.get(&PartitionId(id))?.1?.max(latest_ms)))
    })
}

/// Returns the machines that have joined a cluster since the last call.
pub fn take_joined() -> Vec<String> {
    OBSERVER.with_borrow_mut(|observer| std::mem::take(&mut observer.joined))
}

/// Ends the panics of aggregators, except at poisoned entries.
pub fn stop_panics() {
    OBSERVER.with_borrow_mut(|observer| {
        observer.panics_left.clear();
        observer.poisons_left = 0;
    });
}

fn dispatch(observation: Observation<'_>) {
    let machine = time::running();
    // A backup from copied disks replays their logs here, and is no member of the cluster.
    if machine == "clients" {
        return;
    }
    if let Observation::EntryApplied { .. } = observation {
        assert!(!machine.is_empty(), "an entry is applied outside of all machines: has turmoil's span changed?");
    }
    OBSERVER.with_borrow_mut(|observer| observer.note(&machine, observation));
    coverage::on_observation(observation);
    timeline::on_observation(&machine, observation);
    let watch = OBSERVER.with_borrow(|observer| observer.watch.clone());
    if let Some(watch) = watch {
        watch.borrow_mut().on_observation(&machine, observation);
    }
    if let Observation::EntryConsuming { offset, checksum } = observation
        && must_panic(&machine, (offset, checksum))
    {
        panic!("simulated: aggregating entry {offset} panics");
    }
}

fn must_panic(machine: &str, entry: (Offset, u32)) -> bool {
    OBSERVER.with_borrow_mut(|observer| {
        if observer.poisons_left > 0 {
            observer.poisons_left -= 1;
            observer.poisoned.insert(entry);
        }
        if observer.poisoned.contains(&entry) {
            return true;
        }
        let is_meant = |on: &Option<String>| on.as_ref().is_none_or(|name| name == machine);
        let left = observer.panics_left.iter_mut().find(|(on, left)| is_meant(on) && **left > 0);
        let panics = observer.panics.entry(entry).or_default();
        match left {
            Some((_, left)) if *panics < PANICS_MAX => {
                *panics += 1;
                *left -= 1;
                true
            }
            _ => false,
        }
    })
}
