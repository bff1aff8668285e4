//! Why a source cannot read or count some scrapes.

/// Why a source cannot go on at the moment. Each message says what to do, and has no credentials.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A smaller query may work.
    #[error("{0}")]
    TooLarge(String),
    /// The server is unreachable, or its response is unusable.
    #[error("{0}")]
    Server(String),
    /// The source's flags select nothing that it could count.
    #[error("{0}")]
    Selection(String),
    /// The server scrapes nothing that the source selects.
    #[error(
        "Prometheus has no current targets. Check that it scrapes, and that --select names labels of the series `up`"
    )]
    NoTargets,
    /// Some nodes cannot store points.
    #[error("it waits until all nodes are upgraded, and then continues where it has stopped")]
    Upgrading,
    /// The settings or the offsets of Hourmark's cluster are unavailable.
    #[error("{0}")]
    Cluster(String),
    /// The events cannot be stored.
    #[error(transparent)]
    Write(#[from] hourmark_ingest::Error),
}
