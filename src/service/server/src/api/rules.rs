//! Finds the [`Access`] of a request. A request that reaches a handler has exactly that of its row.

use super::access::{Access, Purpose, Requirement};
use super::endpoint::{Row, Verb};
use crate::http::{EVENTS_PATH, MCP_PATH};
use axum::http::Method;
use hourmark_auth::Permission;
use std::sync::Arc;

const READ: Access = Access::its_apps(Permission::Read);

/// The access of all routes of a server. Cheap to clone.
#[derive(Clone, Default)]
pub struct Rules(Arc<[Rule]>);

struct Rule {
    verb: Verb,
    path: &'static str,
    /// If the path has parameters, its part before the first one, and the segments from there on.
    template: Option<(&'static str, Box<[&'static str]>)>,
    access: Access,
}

impl Rules {
    /// Collects the access of these rows. They are searched in this order, so the most frequent requests should come first.
    ///
    /// Panics if a request could match two rows, because the router might then choose the other one.
    pub fn new(rows: &[&'static Row]) -> Rules {
        for (index, row) in rows.iter().enumerate() {
            let other = rows[..index].iter().find(|other| overlap(row, other));
            assert_eq!(other.map(|other| other.path), None, "a request can match this and {}", row.path);
        }
        let rule = |row: &&'static Row| {
            let parts = row.path.find('{').map(|place| row.path.split_at(place));
            let template = parts.map(|(start, rest)| (start, rest.split('/').collect()));
            Rule { verb: row.verb, path: row.path, template, access: row.access }
        };
        Rules(rows.iter().map(rule).collect())
    }

    /// Returns the number of routes.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the access of a request. `path` is as it was sent, which is also what the router goes by.
    pub fn access(&self, method: &Method, path: &str) -> Access {
        self.find(method, path).unwrap_or_else(|| self.without_route(method, path))
    }

    fn find(&self, method: &Method, path: &str) -> Option<Access> {
        let verb = Verb::of(method)?;
        self.0.iter().find(|rule| rule.verb.overlaps(verb) && rule.matches(path)).map(|rule| rule.access)
    }

    /// Decides who may learn that a path or a method does not exist. No handler sees such a request.
    fn without_route(&self, method: &Method, path: &str) -> Access {
        let is_below =
            |root: &str| path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
        let is_above = |rule: &Rule| rule.access == READ && rule.verb == Verb::Get && is_below(rule.path);
        let access = match Verb::of(method) {
            // Whoever mistypes a query gets the suggestion of the nearest route.
            Some(Verb::Get) if !is_below(EVENTS_PATH) && self.0.iter().any(is_above) => READ,
            // Clients of Prometheus and of MCP try what other servers have.
            Some(Verb::Get | Verb::Post) if is_below("/api/v1") => READ,
            _ if path == MCP_PATH => READ,
            // After a 401, an MCP client looks for OAuth here. It gives up on a 404, but waits for a login after another 401.
            _ if ["/.well-known", "/mcp/.well-known", "/register"].into_iter().any(is_below) => {
                Access::new(Requirement::Nothing)
            }
            // An app with an unencoded slash, and a mistyped action on an incident.
            Some(Verb::Delete) if is_below("/v1/apps") => Access::its_apps(Permission::Admin),
            Some(Verb::Post) if is_below("/v1/incidents") => Access::its_apps(Permission::Respond),
            _ => Access::ADMIN,
        };
        let is_status = path.starts_with("/v1/cluster") || self.find(&Method::GET, path).is_some_and(Access::is_status);
        if method.is_safe() && is_status { access.with(Purpose::Status) } else { access }
    }
}

impl Rule {
    fn matches(&self, path: &str) -> bool {
        let Some((start, segments)) = &self.template else { return path == self.path };
        let Some(rest) = path.strip_prefix(start) else { return false };
        let mut given = rest.split('/');
        let fits = |segment: &&str| given.next().is_some_and(|text| segment.starts_with('{') || text == *segment);
        segments.iter().all(fits) && given.next().is_none()
    }
}

fn overlap(one: &Row, other: &Row) -> bool {
    let (ones, others) = (one.path.split('/'), other.path.split('/'));
    let may_be_equal = |(one, other): (&str, &str)| one == other || one.starts_with('{') || other.starts_with('{');
    one.verb.overlaps(other.verb)
        && ones.clone().zip(others.clone()).all(may_be_equal)
        && ones.count() == others.count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Endpoint, boxed, rows};
    use std::future::ready;

    const fn get(path: &'static str, access: Access) -> Endpoint<()> {
        Endpoint::omitted(Verb::Get, path, access, |(), _| boxed(ready(())))
    }

    #[test]
    fn a_route_does_not_inherit_the_access_of_a_route_above_it() {
        const ROUTES: &[Endpoint<()>] = &[get("/v1/apps", READ), get("/v1/apps/{app_id}/secret", Access::ADMIN)];
        let rules = Rules::new(&rows(&[ROUTES]));
        for path in ["/v1/apps/a/secret", "/v1/apps//secret", "/v1/apps/a%2Fb/secret"] {
            assert_eq!(rules.access(&Method::GET, path), Access::ADMIN, "{path}");
            assert_eq!(rules.access(&Method::HEAD, path), Access::ADMIN, "{path}");
        }
        assert_eq!(rules.access(&Method::GET, "/v1/apps/a/secrte"), READ);
    }

    #[test]
    #[should_panic(expected = "a request can match")]
    fn two_rows_for_one_request_are_rejected() {
        const ROUTES: &[Endpoint<()>] = &[get("/{one}/b", READ), get("/a/{other}", Access::ADMIN)];
        Rules::new(&rows(&[ROUTES]));
    }
}
