//! `hourmark send`: sends a file or a stream of events to a cluster, which counts each exactly once.
//!
//! ```text
//!   ByteStream ── Input ── Chunker ── bodies ── (batches) ──▶ up to `--connections` requests at a time ──▶ Ledger ──▶ Report
//! ```
//!
//! All requests for an input have the same producer, and the position of their body as sequence number. So a request whose response
//! was lost can be sent again, to any server, and counts once. The same holds for a whole run that is repeated with the same
//! `--producer`. A file's default producer is derived from its content, so a file that is sent twice counts once. An archive has the
//! same producer whether or not it is compressed.
//!
//! The same flags must therefore cut the same input into the same bodies in every version. A large file is the exception: it goes in
//! large bodies, unless the cluster rejects the first one because it knows the file in small bodies.

mod advice;
mod arguments;
mod beginning;
mod buffer;
mod chunk;
mod contents;
mod cut;
mod encode;
mod fields;
mod flow;
mod follow;
mod halves;
mod import;
mod input;
mod ledger;
mod lines;
mod lost_hours;
mod parquet;
mod parquet_depth;
mod pipe;
mod prefetch;
mod preview;
mod rejects;
mod report;
mod sender;
mod source;
mod uncounted;
mod undo;
mod users;

pub use arguments::Arguments;
pub use chunk::{Chunker, Piece};
pub use fields::Fields;
pub use import::run;
pub use input::{Input, name_of};
pub use ledger::AHEAD_MAX;
pub use prefetch::prefetch;
pub use rejects::Written;
pub use report::{SHOWN_MAX, bar as progress_bar};
pub use source::ByteStream;

use cluster_base::environment::{Entropy as _, SystemEntropy, Tasks, ThreadPool};
use std::sync::Arc;

fn tasks() -> Tasks {
    Tasks::new(Arc::new(ThreadPool::default()))
}

fn new_producer() -> String {
    format!("send-{:032x}", SystemEntropy.next_u128())
}
