//! Limits and intervals of aggregation.

use hourmark_model::domain::SketchConfig;
use std::time::Duration;

/// The interval of checkpoints that are not deferred. Readers of the stored state do not accept a longer delay.
pub const PROMPT_INTERVAL: Duration = Duration::from_secs(2);

/// Limits and intervals of aggregation.
#[derive(Debug, Clone)]
pub struct Settings {
    /// How sketches divide values into bins. Fixed when the cluster is created.
    pub sketch: SketchConfig,
    /// Allowed lateness: how long after its end a window stays unsealed, in ms of event time.
    pub lateness_ms: u64,
    /// How often a partition with new events is checkpointed. With very many apps the interval is up to three times as long.
    pub checkpoint_interval: Duration,
    /// Whether the checkpoints of steady traffic wait for the end of the minute instead.
    pub defers_checkpoints: bool,
    /// A checkpoint is made earlier once its deltas take about this many bytes, or once its table takes six times as much memory. An
    /// aggregator has two tables. Checkpoints of twice the size were no faster.
    pub checkpoint_bytes: usize,
    /// Bytes of entries that are aggregated before other messages are handled.
    pub pull_bytes: usize,
    /// How long to wait for the result of a proposed checkpoint. After this timeout the aggregator ends, and its
    /// successor aggregates the same events again. The timeout is therefore far longer than even an overloaded node
    /// needs.
    pub propose_timeout: Duration,
    /// How often the aggregator checks whether a checkpoint is due.
    pub tick: Duration,
    /// After this long without events, windows are sealed by the wall clock.
    pub idle_after: Duration,
    /// How often the supervisor checks that its aggregator makes progress.
    pub check_interval: Duration,
    /// An aggregator that has made no progress for this long although entries wait is replaced.
    pub stall_after: Duration,
}

impl Settings {
    /// Settings from those of the cluster; all others have their defaults. Without a `fixed_interval`, checkpoints may be deferred.
    pub fn new(sketch: SketchConfig, lateness: Duration, fixed_interval: Option<Duration>) -> Settings {
        let checkpoint_interval = fixed_interval.unwrap_or(PROMPT_INTERVAL);
        Settings {
            sketch,
            lateness_ms: u64::try_from(lateness.as_millis()).unwrap_or(u64::MAX),
            checkpoint_interval,
            defers_checkpoints: fixed_interval.is_none(),
            checkpoint_bytes: 5 << 20,
            pull_bytes: 1 << 20,
            propose_timeout: Duration::from_secs(600),
            tick: (checkpoint_interval.min(PROMPT_INTERVAL) / 4).max(Duration::from_millis(10)),
            idle_after: Duration::from_secs(60),
            check_interval: Duration::from_secs(5),
            stall_after: Duration::from_secs(30),
        }
    }

    /// The same with smaller checkpoints, if one of each partition would take more than `bytes` together.
    pub fn within(self, bytes: usize, partitions: usize) -> Settings {
        Settings { checkpoint_bytes: (bytes / partitions.max(1)).clamp(self.pull_bytes, self.checkpoint_bytes), ..self }
    }
}
