//! Everything that the simulator leaves out of its plans, or does not require of a cluster.
//!
//! A plan or a check may be relaxed only through [`EXCEPTIONS`]. Each row names the passage of `docs/start/guarantees.md` that permits
//! it, or admits that the combination is not built yet. A campaign prints in how many runs each row applied.

use crate::schedule::{Fault, Plan};
use Reason::{Guarantee, NotBuilt};
use Subject::*;
use std::cell::RefCell;
use std::collections::BTreeSet;

/// A clock that is off by more than this may expire minutes, or take the current hour for one in the future, which gets none.
pub(crate) const CLOCK_ERROR_MS_MAX: u64 = 30 * 60_000;

/// Longer plans would take minutes with all clients, or with Kafka, whose readers poll however little the clients send.
const BUSY_LOAD_MS_MAX: u64 = 240_000;

const HOUR_MS: u64 = 3_600_000;

/// One case in which the simulator asks for less.
pub struct Exception {
    /// Its name.
    pub name: &'static str,
    /// When it applies, and what is left out.
    pub about: &'static str,
    /// Why that is acceptable.
    pub reason: Reason,
    scope: Scope,
}

/// Why an exception exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The product does not promise more. The text is an anchor in `docs/start/guarantees.md`.
    Guarantee(&'static str),
    /// The product promises more, but the simulated clients or their checks cannot handle the combination yet.
    NotBuilt,
}

enum Scope {
    /// A plan for which the function returns true goes without the subjects. A row without subjects describes a limit of the values that
    /// plans draw.
    Plan(&'static [Subject], fn(&Plan) -> bool),
    /// The exception applies when a check calls [`applied`].
    Run,
}

/// A part of a plan, or a check, that an exception can rule out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    OnCall,
    Backup,
    BackupOfAllDisks,
    BackupOfOneDisk,
    /// A tiny table of producers.
    FullTable,
    /// Full disks and damage that outlast the other faults.
    LastingFaults,
    /// The clients for exemplars, retained events, calls, histograms and the erasure of names.
    AllFeatures,
    ImpatientOperator,
    Kafka,
    Prometheus,
    /// The clients that send spans or histograms, whose retries are recognised by their body.
    Exporters,
    /// Replacements, empty directories, sleeps, abandoned members and clocks that are behind together.
    Mistakes,
    /// A second node that leaves, or a first one in a small cluster.
    Departure,
    /// The check that queries include every acknowledged event.
    AllEventsFound,
    /// The check that recent hours have their minutes.
    Minutes,
    /// The checks that no exemplar and no link between apps is missing.
    ExemplarsAndLinks,
    /// The check that a retention of hours deletes only old hours.
    HourRetention,
    /// The check that the oldest hour expires when the next hour begins.
    PunctualExpiry,
    /// The check that the replicas of a lost node are replaced without waiting for `replace_after`.
    PromptRepair,
}

const fn planned(
    name: &'static str,
    about: &'static str,
    reason: Reason,
    subjects: &'static [Subject],
    applies: fn(&Plan) -> bool,
) -> Exception {
    Exception { name, about, reason, scope: Scope::Plan(subjects, applies) }
}

const fn running(name: &'static str, about: &'static str, reason: Reason) -> Exception {
    Exception { name, about, reason, scope: Scope::Run }
}

/// All exceptions: first what the product does not promise, then what is not built yet.
pub const EXCEPTIONS: &[Exception] = &[
    planned(
        "quarantine",
        "with a poisoned entry, queries may lack as many events as are quarantined",
        Guarantee("quarantine"),
        &[AllEventsFound],
        is_poisoned,
    ),
    planned(
        "clock_not_outvoted",
        "if at least half of the clocks are wrong by over 30 minutes, minutes, exemplars and links may be missing",
        Guarantee("details-that-can-be-lost"),
        &[Minutes, ExemplarsAndLinks],
        |plan| plan.cannot_outvote_clock(|by_ms| by_ms.unsigned_abs() > CLOCK_ERROR_MS_MAX),
    ),
    planned(
        "minute_budget",
        "with a small disk budget, any minutes may be missing, so nothing is paged",
        Guarantee("details-that-can-be-lost"),
        &[Minutes, OnCall],
        |plan| plan.load.minute_disk_kib.is_some(),
    ),
    planned(
        "first_start_with_wrong_clock",
        "one or two nodes get no retention of hours if a clock is wrong by days from its first start on",
        Guarantee("wrong-clocks"),
        &[HourRetention],
        |plan| plan.nodes < 3 && plan.world.wrong_clock.is_some_and(|(_, by_ms)| by_ms.unsigned_abs() >= 120 * HOUR_MS),
    ),
    planned(
        "most_clocks_days_behind",
        "no retention of hours is set if at least half of the clocks are behind by days, because old hours then stay",
        Guarantee("wrong-clocks"),
        &[HourRetention],
        |plan| plan.cannot_outvote_clock(|by_ms| by_ms <= -120 * HOUR_MS.cast_signed()),
    ),
    planned(
        "expiry_waits_for_clocks",
        "after a wrong clock or a sleep, an hour may expire late",
        Guarantee("wrong-clocks"),
        &[PunctualExpiry],
        |plan| plan.clock_error_ms() > 0 || plan.slept_ms() > 0,
    ),
    planned(
        "retry_after_a_day",
        "with a sleep of a day, no client retries by body, by Kafka's protocol or against a full table",
        Guarantee("exactly-once"),
        &[Exporters, Kafka, FullTable],
        |plan| plan.slept_ms() >= 22 * HOUR_MS,
    ),
    planned(
        "one_departure",
        "at most one node is lost, and only of three or more, because the rest must be a majority",
        Guarantee("failures"),
        &[Departure],
        |plan| plan.nodes < 3 || plan.has_operator(),
    ),
    planned(
        "repair_waits",
        "with spare nodes or zones, the replicas of a lost node are replaced only after `replace_after`",
        Guarantee("failures"),
        &[PromptRepair],
        |plan| {
            let has_spares = plan.partitions == 1 || plan.nodes > u64::from(plan.world.replication_factor);
            (has_spares || plan.world.zones > 0) && plan.has(|fault| matches!(fault, Fault::Replace { .. }))
        },
    ),
    planned(
        "majority_never_ahead",
        "only one clock is ever ahead by more than two hours, because a majority that is ahead expires data",
        Guarantee("wrong-clocks"),
        &[],
        |plan| plan.nodes >= 3 && plan.clock_error_ms() > 2 * HOUR_MS,
    ),
    running(
        "most_clocks_ahead",
        "while a majority of several clocks is ahead, retained events age by its error",
        Guarantee("wrong-clocks"),
    ),
    running(
        "step_taken_for_downtime",
        "retained events age by a forward step of a single node's clock that repairs no known error",
        Guarantee("wrong-clocks"),
    ),
    running(
        "aged_by_sleep",
        "retained events age by a sleep, unless every partition has a lead that makes it a possible repair",
        Guarantee("wrong-clocks"),
    ),
    running("events_given_up", "a full disk may expire retained events early", Guarantee("details-that-can-be-lost")),
    running(
        "large_checkpoint",
        "a checkpoint of one entry that is too large loses its exemplars and links",
        Guarantee("details-that-can-be-lost"),
    ),
    running(
        "very_large_checkpoint",
        "a checkpoint that is still too large loses the labels of its own apps and hours",
        Guarantee("details-that-can-be-lost"),
    ),
    running(
        "links_after_erasure",
        "after an erasure of an app, the links to it and from it may be missing",
        Guarantee("details-that-can-be-lost"),
    ),
    running(
        "points_forgotten",
        "after a sleep of more than a day, sources may store requests as lost, and several may miss the scrapes from before it",
        Guarantee("exactly-once"),
    ),
    running(
        "unscraped_at_start",
        "a source that is added just after a sleep may store requests as lost that its history then counts",
        Guarantee("lost-requests"),
    ),
    running("sequence_forgotten", "a full table of producers rejects an old retry", Guarantee("exactly-once")),
    running(
        "copy_too_recent",
        "a copy of a directory that is outdated by less than a second is not put back",
        Guarantee("exactly-once"),
    ),
    running(
        "exit_after_disk_fault",
        "a node exits after a failed disk operation or a flipped bit",
        Guarantee("failures"),
    ),
    running(
        "error_after_disk_fault",
        "a node responds with 500 within a minute of a disk fault",
        Guarantee("failures"),
    ),
    planned(
        "poison_with_exact_clients",
        "with a poisoned entry, there is no backup, paging, erasure, audit or other client that expects exact results",
        NotBuilt,
        &[Backup, OnCall, AllFeatures, ImpatientOperator, Prometheus],
        is_poisoned,
    ),
    planned("paging_with_wrong_clock", "nothing is paged with a wrong clock or a sleep", NotBuilt, &[OnCall], |plan| {
        plan.clock_error_ms() > 0 || plan.slept_ms() > 0 || plan.world.skew_ms > 5000
    }),
    planned(
        "backup_with_kafka",
        "Kafka producers cannot repeat all their batches, so there is no backup",
        NotBuilt,
        &[Backup],
        |plan| plan.load.kafka_producers > 0,
    ),
    planned("backup_with_security", "there is no backup with API keys or certificates", NotBuilt, &[Backup], |plan| {
        plan.load.keys || plan.has_certificates()
    }),
    planned(
        "backup_with_full_table",
        "after a restore, clients repeat more requests than a tiny table of producers remembers",
        NotBuilt,
        &[FullTable, ImpatientOperator],
        |plan| plan.backup.is_some(),
    ),
    planned(
        "backup_of_lost_disks",
        "disks are not backed up if a bit flips or a node leaves",
        NotBuilt,
        &[BackupOfAllDisks, BackupOfOneDisk],
        |plan| plan.has_operator() || plan.has(|fault| matches!(fault, Fault::FlipBit { .. } | Fault::Abandon)),
    ),
    planned(
        "backup_of_partial_disk",
        "one disk is not backed up if it may lack partitions",
        NotBuilt,
        &[BackupOfOneDisk],
        |plan| plan.nodes_in_the_end() > 3,
    ),
    planned(
        "lasting_faults_with_deadlines",
        "no disk stays full or damaged beside a backup, paging or a check of liveness",
        NotBuilt,
        &[LastingFaults],
        |plan| plan.backup.is_some() || plan.liveness.is_some() || plan.load.on_call,
    ),
    planned(
        "lasting_faults_with_lost_copies",
        "no disk stays full or damaged if a bit flips, or a node is cloned or leaves",
        NotBuilt,
        &[LastingFaults],
        |plan| {
            let loses_copies =
                |fault: &Fault| matches!(fault, Fault::FlipBit { .. } | Fault::Clone { .. } | Fault::Abandon);
            plan.has(loses_copies) || plan.load.impatient || plan.has_operator()
        },
    ),
    planned(
        "two_operators",
        "the impatient operator does not run beside other changes of the members",
        NotBuilt,
        &[ImpatientOperator],
        |plan| plan.has_operator() || plan.nodes_in_the_end() != plan.nodes,
    ),
    planned(
        "long_load",
        "plans of more than four minutes have neither Kafka nor all features together",
        NotBuilt,
        &[Kafka, AllFeatures],
        |plan| plan.load_ms > BUSY_LOAD_MS_MAX,
    ),
    planned(
        "clone_beside_other_faults",
        "a machine is cloned only at a calm moment, and never beside a replacement, an empty directory, a sleep or shared wrong clocks",
        NotBuilt,
        &[Mistakes],
        |plan| plan.has(|fault| matches!(fault, Fault::Clone { .. })),
    ),
    planned(
        "second_damage",
        "at most one bit flips in a store, and only before the replication factor is lowered",
        NotBuilt,
        &[],
        |plan| plan.has(|fault| matches!(fault, Fault::FlipBit { .. })),
    ),
    planned(
        "swarm_behind_briefly",
        "in random plans, most clocks are behind for less than a minute",
        NotBuilt,
        &[],
        |plan| plan.scenario == "swarm" && plan.cannot_outvote_clock(|by_ms| by_ms < -CLOCK_ERROR_MS_MAX.cast_signed()),
    ),
    planned(
        "hang_without_stall",
        "a hang also holds the aggregator's checkpoint, so its supervisor waits instead of replacing it",
        NotBuilt,
        &[],
        |plan| plan.has(|fault| matches!(fault, Fault::AggregatorsHang { .. })),
    ),
];

thread_local! {
    static APPLIED: RefCell<BTreeSet<&'static str>> = const { RefCell::new(BTreeSet::new()) };
}

impl Plan {
    /// Returns whether no exception rules this subject out.
    pub(crate) fn allows(&self, subject: Subject) -> bool {
        !EXCEPTIONS.iter().any(|exception| match exception.scope {
            Scope::Plan(subjects, applies) => subjects.contains(&subject) && applies(self),
            Scope::Run => false,
        })
    }
}

/// Notes that a check has made this exception.
pub(crate) fn applied(name: &'static str) {
    let is_listed = |exception: &Exception| exception.name == name && matches!(exception.scope, Scope::Run);
    assert!(EXCEPTIONS.iter().any(is_listed), "{name} is an exception that depends on the run");
    APPLIED.with_borrow_mut(|applied| applied.insert(name));
}

/// Returns the names of the exceptions that have applied to the run of this plan so far.
pub(crate) fn names(plan: &Plan) -> Vec<String> {
    let applies = |exception: &&Exception| match exception.scope {
        Scope::Plan(_, applies) => applies(plan),
        Scope::Run => APPLIED.with_borrow(|applied| applied.contains(exception.name)),
    };
    EXCEPTIONS.iter().filter(applies).map(|exception| exception.name.to_owned()).collect()
}

impl Exception {
    /// Describes the exception, and says where it is documented.
    pub fn description(&self) -> String {
        match self.reason {
            Guarantee(anchor) => format!("{} (docs/start/guarantees.md#{anchor})", self.about),
            NotBuilt => format!("{} (not built yet)", self.about),
        }
    }
}

fn is_poisoned(plan: &Plan) -> bool {
    plan.has(|fault| *fault == Fault::PoisonEntry)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_cited_guarantee_exists() {
        let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/start/guarantees.md");
        let page = std::fs::read_to_string(page).unwrap();
        let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
        let anchors: Vec<String> = headings.map(|heading| heading.to_lowercase().replace(' ', "-")).collect();
        for exception in EXCEPTIONS {
            if let Guarantee(anchor) = exception.reason {
                assert!(anchors.iter().any(|known| known == anchor), "{}: {anchor}", exception.name);
            }
        }
    }
}
