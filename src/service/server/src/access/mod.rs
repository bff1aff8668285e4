//! Authentication, authorization and the audit log, and the routes that manage API keys and join tokens.
//!
//! ```text
//!  request ─▶ middleware: which key? may it use this route? ─▶ handler: is the app in its scope? is its quota used up?
//!               └─ if the request changes anything: an audit record before and after
//! ```
//!
//! The row of each route says what it needs of a key: see [`Access`](crate::api::Access).

mod audit;
mod caller;
mod gate;
mod kafka;
mod keys;
mod middleware;
mod policy;
mod remote;
mod tokens;

pub use audit::Audit;
pub use audit::{hashed_name, who};
pub use caller::{Caller, presented_secret};
pub use gate::KeyGate;
pub use policy::Policy;

use crate::api::{Endpoint, Endpoints, Row};

const TABLES: &[&[Endpoint<KeyGate>]] = &[keys::ROUTES, tokens::ROUTES, audit::ROUTES];

/// The routes of this module.
pub fn endpoints(gate: KeyGate) -> Endpoints {
    Endpoints::new(TABLES, gate)
}

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    crate::api::rows(TABLES)
}
