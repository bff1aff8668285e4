//! Settings of queries and their limits.

use hourmark_model::domain::SketchConfig;
use std::time::Duration;

/// Settings of queries and their limits.
#[derive(Debug, Clone)]
pub struct Settings {
    /// How sketches divide values. The same for the whole cluster, fixed when it was created.
    pub sketch: SketchConfig,
    /// How long an hour stays open after its end. Must be the aggregation's setting.
    pub lateness: Duration,
    /// How long a query may wait for the leader before the client gets `503`. Default 5 s: longer than an election (2 s) and
    /// the start of an aggregator together.
    pub read_timeout: Duration,
    /// How long `after` waits for the write. Default 10 s: five checkpoint intervals.
    pub after_timeout: Duration,
    /// Hours with events that one summary may cover. Default 100,000: eleven years of one app.
    pub summary_hours_max: u64,
    /// Queries for more than one hour that run at a time, separately for each consistency; further ones wait. Default 16.
    pub ranges_max: u32,
    /// The memory of these queries and of large responses that clients have not read yet. Default 256 MiB.
    pub memory_bytes_max: usize,
    /// Bytes of cached rollups and cached responses. Default 64 MiB.
    pub cache_bytes_max: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            sketch: SketchConfig::default(),
            lateness: Duration::ZERO,
            read_timeout: Duration::from_secs(5),
            after_timeout: Duration::from_secs(10),
            summary_hours_max: 100_000,
            ranges_max: 16,
            memory_bytes_max: 256 * 1024 * 1024,
            cache_bytes_max: 64 * 1024 * 1024,
        }
    }
}
