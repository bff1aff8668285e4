//! Sets up logging to stderr, one line for each message.
//!
//! A filter in the syntax of `tracing-subscriber` selects what is logged, for example `info,cluster::raft=debug`. The
//! history of each log entry and the messages of openraft are included only if the filter names them (`history=debug`, `openraft=warn`).

use std::io::IsTerminal;
use tracing::Dispatch;
use tracing_subscriber::EnvFilter;

/// The default filter: Hourmark's messages at `info` and above, and warnings from libraries other than openraft.
///
/// openraft logs warnings and errors for normal events, such as a request that arrives during shutdown. If a Raft group
/// really fails, the node logs the cause as an error of its own and stops.
pub const FILTER_DEFAULT: &str = "warn,hourmark=info,cluster=info,openraft=off";

/// The filter for several nodes in one terminal: it also leaves out elections, broken connections and repeated joins, which
/// are normal while nodes come and go.
pub const FILTER_QUIET: &str = "warn,openraft=off,cluster::transport=error,cluster::membership::enter=error";

/// Log targets of released versions, and where their code is now. Filters that name these modules keep working.
const MOVED_TARGETS: &[(&str, &str)] = &[
    ("hourmark::access::http", "hourmark_server::access"),
    ("hourmark::access", "hourmark_server::access"),
    ("hourmark::admin", "hourmark_server::admin"),
    ("hourmark::aggregate", "hourmark_aggregate"),
    ("hourmark::client", "hourmark_client"),
    ("hourmark::http", "hourmark_server::http"),
    ("hourmark::node", "hourmark_node"),
    ("hourmark::node", "hourmark_recovery"),
    ("hourmark::node", "hourmark_sources"),
    ("hourmark::node::backup", "hourmark_recovery"),
    ("hourmark::node::sources", "hourmark_sources"),
    ("hourmark::query", "hourmark_query"),
    ("hourmark::query", "hourmark_server::query"),
    ("hourmark::rollup", "hourmark_store"),
    ("hourmark_node", "hourmark_recovery"),
    ("hourmark_node", "hourmark_sources"),
    ("hourmark_node::backup", "hourmark_recovery"),
    ("hourmark_node::sources", "hourmark_sources"),
    ("cluster::admission", "cluster::control::admission"),
    ("cluster::announce", "cluster::control::announce"),
    ("cluster::encryption", "cluster::control::encryption"),
    ("cluster::environment", "cluster_base::environment"),
    ("cluster::level", "cluster::control::level"),
    ("cluster::hosting", "cluster::control::hosting"),
    ("cluster::rejoin", "cluster::startup::rejoin"),
    ("cluster::steward", "cluster::control::controller"),
];

/// How log messages are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    /// Its value in the setting `log_format`.
    pub fn name(self) -> &'static str {
        match self {
            LogFormat::Text => "text",
            LogFormat::Json => "json",
        }
    }
}

/// The filter is invalid.
#[derive(Debug, thiserror::Error)]
#[error("invalid log filter {filter:?}")]
pub struct Error {
    filter: String,
    source: tracing_subscriber::filter::ParseError,
}

/// Logs the messages that pass `filter` to stderr from now on. Colours are used on a terminal only.
///
/// A second call has no effect: the first subscriber of a process stays.
pub fn start(filter: &str) -> Result<(), Error> {
    start_as(LogFormat::Text, filter)
}

/// Like [`start`], in any format.
pub fn start_as(format: LogFormat, filter: &str) -> Result<(), Error> {
    let env_filter =
        EnvFilter::builder().parse(directives(filter)).map_err(|source| Error { filter: filter.to_owned(), source })?;
    // Without `log_internal_errors(false)`, logging would panic when nobody reads stderr any more.
    let builder =
        tracing_subscriber::fmt().with_env_filter(env_filter).with_writer(std::io::stderr).log_internal_errors(false);
    let subscriber = match format {
        LogFormat::Text => Dispatch::new(builder.compact().with_ansi(std::io::stderr().is_terminal()).finish()),
        LogFormat::Json => Dispatch::new(builder.json().flatten_event(true).with_span_list(false).finish()),
    };
    // An error means that there is a subscriber already.
    let _ = tracing::dispatcher::set_global_default(subscriber);
    Ok(())
}

/// Translates a user's filter to the directives that are applied.
fn directives(filter: &str) -> String {
    let mut directives = vec![filter.to_owned()];
    for directive in filter.split(',') {
        for (released, current) in MOVED_TARGETS {
            let Some(rest) = directive.strip_prefix(released) else { continue };
            if rest.starts_with("::") || !has_narrower_directive(filter, released, current) {
                directives.push(format!("{current}{rest}"));
            }
        }
    }
    let unnamed = [cluster_base::HISTORY, "openraft"].into_iter().filter(|target| !filter.contains(target));
    directives.extend(unnamed.map(|target| format!("{target}=off")));
    directives.join(",")
}

/// Returns whether `filter` names `current` itself, or by a longer name than `released`. That directive must win in any order.
fn has_narrower_directive(filter: &str, released: &str, current: &str) -> bool {
    let mut targets = filter.split(',').filter_map(|directive| directive.split('=').next());
    targets.any(|target| {
        let is_alias = MOVED_TARGETS.iter().any(|(old, new)| *old == target && *new == current);
        target == current || (is_alias && target.len() > released.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_filter_is_readable_and_a_wrong_one_is_named() {
        assert!(EnvFilter::builder().parse(FILTER_DEFAULT).is_ok());
        let error = start("cluster=loudly").unwrap_err();
        assert!(error.to_string().contains("cluster=loudly"));
    }

    #[test]
    fn filters_may_name_the_targets_of_released_versions() {
        let filter = "warn,hourmark::rollup=debug,hourmark::query=off,history=debug";
        let added = "hourmark_store=debug,hourmark_query=off,hourmark_server::query=off,openraft=off";
        assert_eq!(directives(filter), format!("{filter},{added}"));
    }

    #[test]
    fn openraft_logs_only_if_the_filter_names_it() {
        let logs = |filter: &str| {
            let targets: tracing_subscriber::filter::Targets = directives(filter).parse().unwrap();
            targets.would_enable("openraft", &tracing::Level::WARN)
        };
        assert_eq!(["warn", "debug", FILTER_DEFAULT].map(logs), [false; 3]);
        assert_eq!(["openraft=warn", "error,openraft=info"].map(logs), [true; 2]);
    }

    #[test]
    fn filters_for_the_node_still_select_backups_and_sources() {
        let selected = |filter: &str| {
            let targets: tracing_subscriber::filter::Targets = directives(filter).parse().unwrap();
            ["hourmark_recovery::restore", "hourmark_sources::supervisor"]
                .map(|target| targets.would_enable(target, &tracing::Level::INFO))
        };
        assert_eq!(selected(FILTER_DEFAULT), [true, true]);
        for node in ["hourmark::node", "hourmark_node"] {
            assert_eq!(selected(&format!("{node}=info")), [true, true]);
            assert_eq!(selected(&format!("{node}::backup=info")), [true, false]);
            assert_eq!(selected(&format!("{node}::sources::supervisor=info")), [false, true]);
            assert_eq!(selected(&format!("{node}::host=info")), [false, false]);
            assert_eq!(selected(&format!("{node}::sources=off,{node}=info")), [true, false]);
            assert_eq!(selected(&format!("hourmark_sources=off,{node}=info")), [true, false]);
        }
    }

    #[test]
    fn the_quiet_filter_names_modules_that_exist() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster/src");
        let targets = FILTER_QUIET.split(',').filter_map(|directive| directive.strip_prefix("cluster::"));
        for target in targets.map(|directive| directive.trim_end_matches("=error").replace("::", "/")) {
            let files = [format!("{target}.rs"), format!("{target}/mod.rs")];
            assert!(files.iter().any(|file| root.join(file).exists()), "{target}");
        }
    }
}
