//! OpenTelemetry's protocol (OTLP): turns export requests into events, and outcomes into the protocol's responses.
//!
//! ```text
//!  body ─▶ export ─────────▶ protobuf, json ─▶ traces ─────────────────▶ Intake::submit ─▶ response
//!          identifies the    find the spans    decides which spans are
//!          request by hash                     requests, and their events
//! ```
//!
//! Start at [`export`], or at [`read_traces`] for the pure part. The crate knows no HTTP library: `hourmark-server` provides the routes.
//! What a span's attributes mean is decided in [`hourmark_readers::spans`], for this crate and for trace files.
//! [`histograms`] does the same for exports of metrics.

mod ancestry;
mod callee;
mod calls;
mod export;
pub mod grpc;
mod hashed;
pub mod histograms;
mod instance;
mod json;
mod losses;
mod memo;
mod namespaces;
mod protobuf;
mod protocol;
mod relatives;
mod resource;
mod response;
mod rules;
mod span;
#[cfg(test)]
mod tests;
mod traces;
mod unreported;
mod weights;
mod wire;

pub use export::{Exported, export};
pub use instance::{Instance, Reporter};
pub use losses::{Losses, Lost};
pub use namespaces::Namespaces;
pub use protocol::{Encoding, Malformed, Signal};
pub use response::{Code, PartialSuccess, Status};
pub use rules::{AppTemplate, Rules};
pub use traces::{Remarks, read_exports, read_traces};
pub use unreported::Unreported;
