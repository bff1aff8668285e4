//! Decides when the targets of two apps are the same database or host.
//!
//! A name such as `postgresql orders-db` identifies a server within its environment. A *generic* name, such as `postgresql` or `redis
//! cache`, means something else in each pod or namespace, so it counts only among apps that are connected by calls.
//!
//! An app's environment is the label `environment` of most of its requests, or else the part of its name before a `/`. `(other)`,
//! `(unknown)` and `{ip}` never join apps.

use hourmark_model::domain::{AppId, Route};
use serde::{Deserialize, Serialize};
use std::fmt;
use xxhash_rust::xxh3::xxh3_64;

/// The kinds of databases that applications reach through a pool. Their drivers make no span for a failed connection.
const POOLED_KINDS: &str =
    "postgresql postgres mysql mariadb mssql sqlserver oracle db2 cockroachdb redshift hanadb firebird other_sql";

/// The other kinds of servers in OpenTelemetry's conventions, and common words in the name of any server.
const GENERIC_WORDS: &str = "\
    sqlite h2 hsqldb derby duckdb clickhouse trino hive spanner teradata informix redis valkey memcached mongodb mongo cassandra hbase \
    couchbase couchdb cosmosdb dynamodb neo4j influxdb elasticsearch opensearch kafka rabbitmq activemq nats jms mqtt pulsar servicebus \
    db database sql pg pgbouncer pgpool proxysql haproxy pool pooler cloud cloudsql cluster sentinel sidecar node cache queue broker proxy \
    api app backend server service svc headless default local main primary master replica replicas read write reader writer ro rw \
    localhost host.docker.internal";

/// Stands for a database, a host or a cycle of calls that the problems of several apps can lead to. It is a hash, and is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place(pub u64);

impl Place {
    /// Returns the place of a target. For a generic name, `system` is the first of the apps that are connected with the caller.
    pub(crate) fn of_target(target: &Route, environment: &str, system: Option<&AppId>) -> Place {
        Place(xxh3_64([target.as_str(), environment, system.map_or("", AppId::as_str)].join("\n").as_bytes()))
    }

    pub(crate) fn of_cycle(first: &AppId) -> Place {
        Place(xxh3_64(first.as_str().as_bytes()))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Returns whether a target stands for many servers, as `(other)` and `{ip}:8080` do.
pub fn is_unnamed(target: &Route) -> bool {
    target.as_str().contains(['(', '{'])
}

/// Returns whether a name says only what kind of server it is, or that it is on the caller's machine.
pub fn is_generic(target: &Route) -> bool {
    let is_known = |word: &str| {
        POOLED_KINDS.split(' ').chain(GENERIC_WORDS.split(' ')).any(|known| known.eq_ignore_ascii_case(word))
    };
    is_pooled(target) && !target.as_str().contains(' ')
        || target.as_str().split([' ', '-', '_', ':', '[', ']']).all(|word| {
            let stem = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
            stem.is_empty() || is_known(word) || is_known(stem) || word.starts_with("127.")
        })
}

/// Returns whether a target is a database whose calls just stop when it is down.
pub fn is_pooled(target: &Route) -> bool {
    POOLED_KINDS.split(' ').any(|kind| target.as_str().split(' ').next() == Some(kind))
}

/// Returns the environment that the name of an app shows, as in `staging/checkout`.
pub fn environment_in_name(app: &AppId) -> &str {
    app.as_str().split_once('/').map_or("", |(environment, _)| environment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_generic_unless_a_word_of_it_is_someone_s_own() {
        let is_generic = |name: &&str| is_generic(&Route::new(name).unwrap());
        let generic = [
            "postgresql",
            "other_sql",
            "mysql db-1",
            "redis redis-master",
            "mysql cloud-sql-proxy",
            "h2",
            "127.0.0.1:81",
            "[::1]:81",
            "api:8080",
        ];
        assert_eq!(generic.iter().find(|name| !is_generic(name)), None);
        let own = [
            "postgresql orders-db",
            "postgresql 10.0.0.1",
            "redis redis.shop.svc",
            "bank.example",
            "bank",
            "kafka orders",
        ];
        assert_eq!(own.into_iter().find(is_generic), None);
    }
}
