//! How routes are declared. Each route is one [`Endpoint`], a row in the table `ROUTES` of the file that has its handler.
//!
//! ```text
//!              ┌─ verb, path, handler ──▶ Endpoints ──▶ assemble ──▶ the router
//!   Endpoint ──┼─ access ───────────────▶ Rules ──────▶ the gate
//!              ├─ parameters ───────────▶ QueryString ▶ Given, which the handler reads
//!              └─ everything else ──────▶ /openapi.json
//! ```
//!
//! Rows are plain data, and all handlers have the same boxed type, so that a further route costs little compile time.

mod access;
mod assemble;
mod description;
mod endpoint;
mod endpoints;
mod incoming;
mod parameter;
mod reply;
mod rules;

pub use access::{Access, Purpose, Requirement};
pub(crate) use assemble::ROUTES as DESCRIPTION_ROUTES;
pub use assemble::assemble;
pub use endpoint::{Endpoint, Responding, Row, Tag, Verb, boxed, rows};
pub use endpoints::Endpoints;
pub use incoming::{Given, Incoming, PathValues, QueryString};
pub use parameter::Parameter;
pub(crate) use parameter::expanded;
pub use reply::{BAD_PARAMETER, Binary, Content, Payload, Reply, ReplyHeader};
pub use rules::Rules;
