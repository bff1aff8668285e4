//! Who may do what, how much of it, and who did.
//!
//! ```text
//!  request ─▶ gate: whose key? may it use this route? ─▶ handler: is this app in its scope? is its quota used up?
//!               └─ if it changes anything: a record in the audit, before and after
//! ```
//!
//! A cluster is open until it has an admin key for all apps. A route that `http/rules.rs` does not name needs such a key, so a new
//! route is closed until somebody opens it. Keys and the audit are in the cluster's metadata; quotas are counted by each node alone.

pub mod account;
mod apps;
pub mod key;
pub mod keyring;
pub mod quota;
pub mod scope;

pub use account::{Account, Denied, RequestQuota};
pub use apps::{AppList, KnownApps};
pub use key::{KEY_PREFIX, Right, check_name};
pub use scope::{Pattern, Scope};
