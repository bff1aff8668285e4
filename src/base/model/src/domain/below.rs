//! The result of counting the values below a limit, which both sketches and rollups return.

/// How many values are below a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Below {
    /// The estimate.
    pub count: u64,
    /// There are at least so many.
    pub low: u64,
    /// And at most so many.
    pub high: u64,
}
