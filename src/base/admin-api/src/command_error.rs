//! The error of an administrative command.

/// Why a command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// These nodes would not understand the command. Nothing was done.
    #[error("some nodes are too old for this operation: upgrade or remove node {0}")]
    OldNodes(String),
    /// The settings have another revision. Nothing was done.
    #[error("the settings were changed by another request: read them again, then retry")]
    Conflict,
    /// The command does not fit into an entry of the log.
    #[error("the selection is too large for one log entry: split it into several requests")]
    TooLarge,
    /// A dry run would have to aggregate a backlog that the disk has no room for. Nothing was done.
    #[error(
        "the disk is too full to count the events: free space, or delete them without a dry run, which needs --yes on the \
         command line"
    )]
    CannotCount,
    /// Some partitions, all or none may execute the command.
    #[error(
        "{0}; the operation may or may not have been applied: retry it, with the same Idempotency-Key if it had one"
    )]
    Unavailable(String),
}
