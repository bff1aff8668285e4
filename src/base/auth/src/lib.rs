//! API keys, and the scopes and quotas that limit them. This crate decides; `hourmark-server` applies the decisions to requests.
//!
//! A [`key::Key`] has permissions, a [`Scope`] of apps and a [`quota::Quota`]. Keys are stored in the cluster's metadata, and each node
//! follows them in its [`keyring::Keyring`]. Quotas are counted per node, in the key's [`Account`]. [`KnownApps`] limits the number of
//! apps in the cluster.
//!
//! Requests need no key until the cluster has an admin key for all apps.
//!
//! [`SharedLimit`] and [`Workers`] keep one key from taking all of a node's memory, requests or CPU time, even if the key has no quota.

pub mod account;
mod apps;
pub mod key;
pub mod keyring;
pub mod quota;
pub mod scope;
mod shared_limit;
mod workers;

pub use account::{Account, Denied, RequestQuota};
pub use apps::{AppList, KnownApps};
pub use key::{KEY_PREFIX, Permission, check_name};
pub use scope::{Pattern, Scope};
pub use shared_limit::{Reservation, SharedLimit};
pub use workers::{Worker, Workers};
