//! Who may use a route, and how the gate treats its requests.

use axum::http::Method;
use hourmark_auth::{Account, Permission};

/// What the gate needs to know about a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Access {
    /// What its key must be allowed to do.
    pub need: Requirement,
    /// Whether the gate makes an exception for it.
    pub purpose: Purpose,
}

/// What a request needs in a closed cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// Not even TLS.
    Nothing,
    /// A valid key, whatever its permissions are.
    AnyKey,
    /// The permission for some apps. The handler has to check them with its [`Caller`](crate::access::Caller).
    ForItsApps(Permission),
    /// The permission, in a key without a scope.
    ForAllApps(Permission),
}

/// The kinds of routes for which the gate makes exceptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// No exception.
    Ordinary,
    /// Shows how the node itself is doing, so it also responds while the node belongs to another cluster than its peers.
    Status,
    /// Like `Status`. A request without a key also gets the result, but not its reason.
    Probe,
    /// One of the thousands of requests of a backup or a restore. They are not audited, because they have an effect only after a
    /// request that is.
    Transfer,
}

impl Access {
    /// An admin key for all apps.
    pub const ADMIN: Access = Access::all_apps(Permission::Admin);

    /// An ordinary route with this requirement.
    pub const fn new(need: Requirement) -> Access {
        Access { need, purpose: Purpose::Ordinary }
    }

    /// A key with this permission for some apps, which the handler must check.
    pub const fn its_apps(permission: Permission) -> Access {
        Access::new(Requirement::ForItsApps(permission))
    }

    /// A key with this permission for all apps.
    pub const fn all_apps(permission: Permission) -> Access {
        Access::new(Requirement::ForAllApps(permission))
    }

    /// The same requirement, for a route that is not ordinary.
    pub const fn with(self, purpose: Purpose) -> Access {
        Access { purpose, ..self }
    }

    /// Returns whether the route only shows how the node itself is doing.
    pub fn is_status(self) -> bool {
        matches!(self.purpose, Purpose::Status | Purpose::Probe)
    }

    /// Returns whether a request with this method belongs in the audit log.
    pub fn is_audited(self, method: &Method) -> bool {
        let is_data = matches!(self.need, Requirement::ForItsApps(Permission::Write | Permission::Read));
        !is_data && !method.is_safe() && self.purpose != Purpose::Transfer
    }
}

impl Requirement {
    /// What a key lacks, in words that continue "this needs a key that can".
    pub fn lacking(self, account: &Account) -> Option<String> {
        let key = &account.key;
        match self {
            Requirement::ForItsApps(permission) if !key.can(permission) => Some(permission.to_string()),
            Requirement::ForAllApps(permission) if !key.can(permission) || !key.apps.is_all() => {
                Some(format!("{permission} for all apps"))
            }
            _ => None,
        }
    }
}
