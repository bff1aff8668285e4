//! The read path: runs queries over rollups on any node. The HTTP routes are in `hourmark-query-routes`.
//!
//! ```text
//!   node that receives the query                   leader of the partition
//!   Query ───────────── read::message ───────────▶ PartitionReader: stored rows + open windows
//!     └─ consistency=local: this node's stored rows
//! ```
//!
//! # Consistency
//!
//! - `linearizable` (default): the result includes every event that was acknowledged before the query arrived. The query always goes
//!   to the leader, which confirms with a quorum that it is still the leader.
//! - `local`: the result is what this node's replica has stored. It needs no quorum, and `as_of` reports how current it is. With
//!   `after=TOKEN`, the query first waits until the replica contains that write.
//!
//! # Modules
//!
//! | module | job |
//! |---|---|
//! | [`request`], [`response`] | parse and validate parameters; define the JSON responses |
//! | `execute` | [`Query`], the entry point, with its admission control |
//! | `hours`, `apps` | look up the hours of one app, and list the names of apps |
//! | `summary` | merges the events of one app in a time range |
//! | `buckets` | marks the rollups of apps that are counted from histograms |
//! | [`lacks`] | finds what a result lacks: lost requests, and time that a source has not read yet |
//! | `leader` | calls a partition's leader, and retries |
//! | `read` | reads one partition: the messages between nodes, and the leader's side of them |
//! | [`scan`] | reads many apps page by page, and keeps only totals or the top apps |
//! | [`deploys`], [`pair`] | find when versions appeared and took over; compare two versions |
//! | [`exemplars`] | lists the slowest and some failed requests of an app |
//! | [`events`] | reads the retained events of all partitions from a cursor, and writes them as NDJSON |
//! | [`significance`] | decides whether two measurements differ by more than chance |
//! | [`noise`] | estimates how much a statistic varies within a run and between runs |
//! | [`route_mix`] | weights a baseline to the mix of routes of a new version |
//! | [`judge`] | decides from these three whether a statistic is worse, better, the same or undecided |
//! | [`cases`] | finds out whether that verdict holds in spite of missing requests |
//! | `periods`, [`changes`] | read the periods that show this noise; compare two time ranges with them |
//! | `incomplete` | finds out whether the earlier range of a comparison begins before the data |
//! | [`promql`] | turns PromQL into scans, and evaluates their results |
//! | [`cache`] | shares concurrent reads, and caches rollups and responses without ever returning stale data |
//! | [`limits`] | bounds the number, memory and CPU time of large queries, for the node and for each API key |
//!
//! The node implements the five traits through which this crate reaches the rest of the system: [`Partitions`] (the cluster),
//! [`StoredReads`] (stored rows), [`LeaderReads`] (open windows), [`Conditions`] (the clock and the settings) and [`Sources`].

// `testing` is also compiled as a crate of its own, so it calls this crate by its name.
#[cfg(test)]
extern crate self as hourmark_query;

mod apart;
mod apps;
mod buckets;
pub mod cache;
pub mod calls;
pub mod cases;
pub mod changes;
pub mod deploys;
mod dropped;
pub mod error;
pub mod events;
mod execute;
pub mod exemplars;
pub mod gaps;
mod hours;
mod incomplete;
pub mod judge;
pub mod lacks;
mod leader;
pub mod limits;
pub mod noise;
pub mod pair;
mod periods;
pub mod promql;
mod read;
pub mod request;
pub mod response;
pub mod route_mix;
pub mod scan;
mod settings;
mod sides;
pub mod significance;
pub mod spending;
mod staging;
mod state;
mod summary;
#[cfg(test)]
pub mod testing;

pub use execute::Query;
pub use read::message::{LeaderResponse, ResponseRow, VERSION as MESSAGE_VERSION, encode_response};
pub use read::partitions::{CallError, Conditions, Partitions, Sources};
pub use read::reader::{HoursPage, PartitionReader, merge_apps};
pub use read::replica::{AppsPage, LeaderReads, Progress, ReadError, StoredReads};
pub use read::serve::answer_while_starting;
pub use settings::Settings;
pub use state::{HourRow, HourState, Version};
