//! Who may use a node's ports for clients, apart from what API keys decide.

use crate::http::Problem;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{StatusCode, header};
use cluster::Secret;
use std::net::IpAddr;

/// A node's settings for access.
#[derive(Debug, Clone, Default)]
pub struct Policy {
    /// An admin key of this node alone.
    pub admin_key: Option<Secret>,
    /// Whether a connection needs TLS.
    pub rejects_plain: bool,
    /// Whether the node serves everybody while its cluster has no admin key. Otherwise it serves only its own machine.
    pub is_insecure: bool,
    /// The host names that the operator has given this node, or the web pages in front of it. `*` stands for all names.
    pub host_names: Vec<String>,
}

impl Policy {
    /// Checks that a request without TLS and without a key names this node.
    ///
    /// The owner of a domain can point it at 127.0.0.1 after a page from that domain has loaded (DNS rebinding). The browser then lets the
    /// page read this node's responses, but it still sends the domain as `Host`. Nobody owns an IP address or a name without a dot.
    pub(super) fn check_host(&self, request: &Request) -> Result<(), Problem> {
        let given = request.headers().get(header::HOST).map(|host| host.as_bytes());
        let Some(given) = given.or(request.uri().authority().map(|authority| authority.as_str().as_bytes())) else {
            return Ok(());
        };
        if self.is_insecure || Authority::try_from(given).is_ok_and(|authority| self.is_own(authority.host())) {
            return Ok(());
        }
        let detail = "this node has no admin key, so it rejects unknown domain names in the Host header: use its IP \
                      address, create an admin key, or add the origin, such as http://NAME:PORT, to --cors-origins";
        Err(Problem::new(StatusCode::FORBIDDEN, "foreign_host", detail))
    }

    fn is_own(&self, host: &str) -> bool {
        !host.contains('.')
            || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || host.ends_with(".localhost")
            || self.host_names.iter().any(|name| name == "*" || name.eq_ignore_ascii_case(host))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(policy: &Policy, host: &str) -> bool {
        policy.check_host(&Request::get("/").header("host", host).body("".into()).unwrap()).is_ok()
    }

    #[test]
    fn only_a_domain_that_the_operator_has_not_named_is_foreign() {
        let policy = Policy { host_names: vec!["stats.test".to_owned()], ..Policy::default() };
        for own in
            ["127.0.0.1:3600", "[::1]:3600", "10.0.0.5", "localhost:3600", "a.localhost", "node-1", "Stats.test:80"]
        {
            assert!(passes(&policy, own), "{own}");
        }
        for foreign in
            ["other.test:3600", "stats.test.other.test", "127.0.0.1.other.test", "localhost.other.test", "a b"]
        {
            assert!(!passes(&policy, foreign), "{foreign}");
        }
        assert!(passes(&Policy { is_insecure: true, ..policy }, "other.test"));
    }

    #[test]
    fn http_2_names_the_host_in_the_uri() {
        let request = Request::get("http://other.test/v1/apps").body("".into()).unwrap();
        assert_eq!(Policy::default().check_host(&request).unwrap_err().code, "foreign_host");
    }
}
