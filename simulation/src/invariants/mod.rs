//! What must hold in every run: one file for each invariant, with its source. Some are checked at every step of the
//! replicated log ([`Watch`]), some at every answer, some when all faults are over.

mod bounded;
mod calls_apart;
mod conserved;
mod counted_once;
mod erased;
mod erased_everywhere;
mod exact;
mod exemplars_exact;
mod failure_announced;
mod fresh_reads;
mod groups;
mod healthy_unannounced;
mod keeps_serving;
mod kept_informed;
mod kept_out;
mod labels_add_up;
mod leader_complete;
mod led_once;
mod log_matching;
mod losses_add_up;
mod majority_serves;
mod minutes_add_up;
mod monotone;
mod notified;
mod outcomes_add_up;
mod purged_behind_durable;
mod quantiles;
mod receipts;
mod replayed_once;
mod replicas_identical;
mod routes_add_up;
mod serves_again;
mod space_recovers;
mod took_effect;
mod violation;
mod watch;
mod writes_go_on;

pub use bounded::{bounded, settled_bounds};
pub use calls_apart::{Traced, calls_apart, host_of};
pub use conserved::conserved;
pub use counted_once::counted_once;
pub use erased::{check_erased, check_left};
pub use erased_everywhere::{is_forgotten, was_counted};
pub use exemplars_exact::{Annotated, exemplars_exact};
pub use failure_announced::failure_announced;
pub use fresh_reads::{Floor, fresh_local, fresh_marked, fresh_shared};
pub use healthy_unannounced::healthy_unannounced;
pub use keeps_serving::{exited_with_healthy_partition, keeps_serving};
pub use kept_informed::{pager_informed, webhook_informed};
pub use kept_out::kept_out;
pub use labels_add_up::{COMBINED_INSTANCE, LabelRankings, labels_add_up};
pub use losses_add_up::{Sent, losses_add_up};
pub use majority_serves::{SETTLED_WITHIN, leaders_stay, majority_serves};
pub use minutes_add_up::{Minutes, first_hour_with_minutes, minutes_add_up};
pub use notified::{Incident, Notification, notified};
pub use outcomes_add_up::outcomes_add_up;
pub use receipts::{check_repeat, check_reused_sequence};
pub use replayed_once::{Aging, EVENT_RETENTION, Expirable, Retained, expiry_justified, replayed_once};
pub use replicas_identical::{Digests, replicas_identical};
pub use routes_add_up::routes_add_up;
pub use serves_again::serves_again;
pub use space_recovers::space_recovers;
pub use took_effect::took_effect;
pub use violation::Violation;
pub use watch::{DataFault, Watch};
pub use writes_go_on::writes_go_on;

/// Every invariant, by name, and where it comes from.
pub const INVARIANTS: &[(&str, &str)] = &[
    ("counted-once", "docs/start/guarantees.md, Acknowledgements; Exactly once"),
    ("unknown-at-most-once", "docs/start/guarantees.md, Acknowledgements"),
    ("nothing-unsent", "docs/start/guarantees.md, Exactly once"),
    ("exact-numbers", "docs/start/guarantees.md, Numbers"),
    ("quantiles-bounded", "docs/start/guarantees.md, Numbers; Masson et al., DDSketch, VLDB 2019"),
    ("routes-add-up", "docs/internals/decisions/0023-errors-routes-and-minutes.md"),
    ("minutes-add-up", "docs/internals/decisions/0023-errors-routes-and-minutes.md"),
    ("outcomes-add-up", "docs/internals/decisions/0023-errors-routes-and-minutes.md"),
    ("labels-add-up", "docs/guides/labels.md"),
    ("exemplars-exact", "docs/guides/exemplars.md"),
    ("calls-apart", "docs/guides/calls.md"),
    ("losses-add-up", "docs/start/guarantees.md, Lost requests"),
    ("histograms-exact", "docs/guides/histograms.md"),
    ("replayed-once", "docs/guides/events.md"),
    ("fresh-reads", "docs/start/guarantees.md, Reads; Herlihy and Wing, Linearizability, TOPLAS 1990"),
    ("monotone", "docs/start/guarantees.md, Reads; docs/internals/architecture.md, The one invariant"),
    ("receipts-stable", "docs/start/guarantees.md, Exactly once"),
    ("erased-exactly", "docs/guides/deleting-data.md"),
    ("erased-everywhere", "docs/guides/deleting-data.md"),
    ("took-effect", "docs/start/guarantees.md, Administrative commands"),
    ("notified", "docs/start/guarantees.md, Notifications"),
    ("failure-announced", "docs/start/guarantees.md, Notifications"),
    ("healthy-unannounced", "docs/start/guarantees.md, Notifications"),
    ("kept-informed", "docs/start/guarantees.md, Notifications"),
    ("kept-out", "docs/operations/security.md; docs/operations/runbook.md, A node belongs to another cluster"),
    ("log-matching", "Ongaro and Ousterhout, Raft, ATC 2014, section 5.3"),
    ("leader-complete", "Raft, section 5.4"),
    ("led-once", "Raft, section 5.2"),
    ("purged-behind-durable", "docs/internals/architecture.md, The one invariant"),
    ("replicas-identical", "docs/internals/architecture.md, Replicas with equal consumed have equal digests"),
    ("conserved", "docs/internals/architecture.md, Events in the log = counted + duplicate + quarantined"),
    (
        "bounded",
        "docs/reference/configuration.md, inflight_bytes_max, log_bytes_max; docs/internals/architecture.md, purging",
    ),
    ("stays-up", "docs/start/guarantees.md, Failures"),
    ("serves-again", "docs/start/guarantees.md, Failures"),
    ("majority-serves", "docs/start/guarantees.md, Failures"),
    ("writes-go-on", "docs/start/guarantees.md, Failures"),
    ("space-recovers", "docs/operations/runbook.md, A disk is full"),
    ("keeps-serving", "docs/operations/runbook.md, A file is damaged"),
];
