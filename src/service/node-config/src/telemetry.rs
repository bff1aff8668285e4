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
pub fn start(format: LogFormat, filter: &str) -> Result<(), Error> {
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
    let unnamed = [cluster_base::HISTORY, "openraft"].into_iter().filter(|target| !filter.contains(target));
    directives.extend(unnamed.map(|target| format!("{target}=off")));
    directives.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_filter_is_readable_and_a_wrong_one_is_named() {
        assert!(EnvFilter::builder().parse(FILTER_DEFAULT).is_ok());
        let error = start(LogFormat::Text, "cluster=loudly").unwrap_err();
        assert!(error.to_string().contains("cluster=loudly"));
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
    fn the_quiet_filter_names_modules_that_exist() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../cluster/src");
        let targets = FILTER_QUIET.split(',').filter_map(|directive| directive.strip_prefix("cluster::"));
        for target in targets.map(|directive| directive.trim_end_matches("=error").replace("::", "/")) {
            let files = [format!("{target}.rs"), format!("{target}/mod.rs")];
            assert!(files.iter().any(|file| root.join(file).exists()), "{target}");
        }
    }
}
