//! Stores incidents, objectives, receivers, mutes and links in the cluster's records, and runs the evaluator and the outbox.
//!
//! ```text
//!  leader: a round of the evaluator ─▶ one commit: the incident and its notifications ─▶ delivery: send, then commit the delivery
//! ```
//!
//! Every change is a pure function of the `State`, which [`Incidents`] commits with compare-and-set. The leader of the metadata
//! group evaluates and delivers. If two nodes believe that they lead, a notification may be sent twice, but none is lost.

mod announcements;
mod backlog;
mod backup;
mod declaration;
mod deliveries;
mod delivery;
mod erasure;
mod error;
mod examples;
mod handle;
mod leader;
mod mail;
mod outbox;
mod recorder;
mod rehearsal;
mod reminders;
mod row;
mod settings;
mod state;
mod stored;
mod table;
#[cfg(test)]
mod tests;
mod timeline;
mod transitions;
mod views;
mod watch;

pub use backup::{for_backup, for_restore};
pub use declaration::Declaration;
pub use error::Error;
pub use examples::ReadExemplars;
pub use handle::Incidents;
pub use leader::{RoundInputs, start};
pub use rehearsal::Rehearsal;
pub use state::{Apps, MuteTarget, Policy, Recipient, State};
