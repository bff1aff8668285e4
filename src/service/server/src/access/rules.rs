//! What each route needs of a key.

use crate::http::{MCP_PATH, is_ingest};
use axum::http::Method;
use hourmark_auth::{Account, Permission};
use hourmark_backup::protocol;

/// The roots of the query routes.
const QUERIES: [&str; 18] = [
    "/v1/apps",
    "/v1/hours",
    "/v1/summary",
    "/v1/top",
    "/v1/attention",
    "/v1/series",
    "/v1/export",
    "/v1/labels",
    "/v1/deploys",
    "/v1/exemplars",
    "/v1/calls",
    "/v1/compare",
    "/v1/incidents",
    "/v1/objectives",
    "/v1/links",
    "/v1/mutes",
    "/v1/notifications/uncovered",
    "/v1/otlp/metrics-only",
];

/// What a request needs in a closed cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    Nothing,
    AnyKey,
    /// The permission for some apps. The handler has to check them with its [`Caller`](super::Caller).
    ForItsApps(Permission),
    ForAllApps(Permission),
}

impl Requirement {
    /// `path` is as it was sent, which is also what the router goes by.
    pub fn of(method: &Method, path: &str) -> Requirement {
        let is_below =
            |root: &str| path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        match (method, path) {
            (&Method::POST, _) if is_ingest(path) => Requirement::ForItsApps(Permission::Write),
            (&Method::GET | &Method::HEAD, _) if QUERIES.into_iter().any(is_below) => {
                Requirement::ForItsApps(Permission::Read)
            }
            // Prometheus' API takes long questions as posted forms.
            (&Method::GET | &Method::HEAD | &Method::POST, _) if is_below("/api/v1") => {
                Requirement::ForItsApps(Permission::Read)
            }
            // A client tries other methods too, and must learn that they do not exist.
            (_, MCP_PATH) | (&Method::GET | &Method::HEAD, "/v1/events") => Requirement::ForItsApps(Permission::Read),
            // After a 401, an MCP client looks for OAuth here. It gives up on a 404, but waits for a login after another 401.
            _ if ["/.well-known", "/mcp/.well-known", "/register"].into_iter().any(is_below) => Requirement::Nothing,
            (&Method::GET | &Method::HEAD, "/healthz") => Requirement::Nothing,
            (&Method::GET | &Method::HEAD, "/" | "/readyz" | "/startupz" | "/openapi.json") => Requirement::AnyKey,
            (
                &Method::GET | &Method::HEAD,
                "/metrics"
                | "/v1/cluster"
                | "/v1/cluster/replicas"
                | "/v1/cluster/sources"
                | "/v1/cluster/warnings"
                | "/v1/cluster/source-records"
                | "/v1/cluster/producer-records"
                | "/v1/digest"
                | "/v1/events/retention"
                | "/v1/notifications"
                | "/v1/otlp/settings"
                | "/v1/replication"
                | "/v1/settings"
                | "/v1/templates",
            ) => Requirement::ForAllApps(Permission::Read),
            (&Method::DELETE, _) if is_below("/v1/apps") => Requirement::ForItsApps(Permission::Admin),
            (&Method::POST, "/v1/erase") => Requirement::ForItsApps(Permission::Admin),
            (&Method::POST, _) if is_below("/v1/incidents") => Requirement::ForItsApps(Permission::Respond),
            (&Method::PUT | &Method::DELETE, "/v1/mutes") | (&Method::PUT, "/v1/objectives") => {
                Requirement::ForItsApps(Permission::Respond)
            }
            _ => Requirement::ForAllApps(Permission::Admin),
        }
    }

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

/// Whether a request only asks how the node itself is doing, as probes, Prometheus, the Cluster page and `hourmark status` do.
pub fn asks_for_status(method: &Method, path: &str) -> bool {
    const OTHERS: [&str; 8] = [
        "/",
        "/healthz",
        "/readyz",
        "/startupz",
        "/metrics",
        "/v1/events/retention",
        "/v1/notifications",
        "/v1/replication",
    ];
    method.is_safe() && (path.starts_with("/v1/cluster") || OTHERS.contains(&path))
}

/// Whether a request belongs in the audit.
pub fn changes_something(method: &Method, path: &str, need: Requirement) -> bool {
    // One backup or restore has thousands of these. They have an effect only after a request that is recorded.
    let is_transfer = matches!(path, protocol::UNCHANGED | protocol::PAGE | protocol::ADD);
    !method.is_safe() && !is_transfer && !matches!(need, Requirement::ForItsApps(Permission::Write | Permission::Read))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_admin_manages_sources_and_each_change_is_audited() {
        assert_eq!(Requirement::of(&Method::GET, "/v1/cluster/sources"), Requirement::ForAllApps(Permission::Read));
        for (method, path) in [
            (Method::GET, "/v1/sources"),
            (Method::PUT, "/v1/sources/shop"),
            (Method::DELETE, "/v1/sources/shop"),
            (Method::POST, "/v1/sources/shop/pause"),
            (Method::POST, "/v1/sources/shop/resume"),
        ] {
            let need = Requirement::of(&method, path);
            assert_eq!(need, Requirement::ForAllApps(Permission::Admin), "{method} {path}");
            assert_eq!(changes_something(&method, path, need), method != Method::GET, "{method} {path}");
        }
    }

    #[test]
    fn only_an_admin_backs_up_or_restores_and_all_but_the_transfers_are_audited() {
        use protocol::{ADD, BEGIN, COMPLETE, FINISH, METADATA, OPEN, PAGE};
        for path in [OPEN, PAGE, METADATA, COMPLETE, BEGIN, ADD, FINISH] {
            let need = Requirement::of(&Method::POST, path);
            assert_eq!(need, Requirement::ForAllApps(Permission::Admin), "{path}");
            assert_eq!(changes_something(&Method::POST, path, need), path != PAGE && path != ADD, "{path}");
        }
    }
}
