//! The limits of one query, and the reasons to reject it. `docs/reference/limits.md` lists these numbers.

/// Bytes of a query.
pub const QUERY_BYTES_MAX: usize = 16 * 1024;

/// Operators and opening parentheses of a query. This bounds the depth of its tree, which is cloned, walked and dropped by recursion.
pub const OPERATORS_MAX: usize = 128;

/// Selectors of a query, each of which is a scan, and its regular expressions.
pub const SELECTORS_MAX: usize = 16;

/// The labels of events that a query names. Each is a bit in a set of names.
pub const EVENT_NAMES_MAX: usize = u64::BITS as usize;

/// The scans of one selector that divides by routes and versions, or by several labels. They cost as much as two queries with the most
/// selectors.
pub const PASSES_MAX: usize = 2 * SELECTORS_MAX;

/// The estimated time to compile all regular expressions of a request, in microseconds. It allows `\w{200}`, which is nearly the
/// largest expression that the parser compiles, or a list of names that fills a whole query.
pub const REGEX_COST_MAX: u64 = 300_000;

/// Steps of a range, as in Prometheus.
pub const STEPS_MAX: i64 = 11_000;

/// The hours in which one selector reads minutes: a chart of two days. Such an hour costs up to 60 times as much as a whole one.
pub const MINUTE_HOURS_MAX: usize = 50;

/// Times and durations stay below this, so that their sums cannot overflow: some 30,000 years.
pub const TIME_MS_MAX: i64 = 1_000_000_000_000_000;

/// Series that the selectors of a query hold: two statistics of 100,000 apps, some 50 MB.
const SERIES_MAX: usize = 250_000;

/// Series times columns that they hold, with 16 bytes each.
const SAMPLES_MAX: usize = 2_000_000;

/// Samples that a query looks at: about a second of computing.
const WORK_MAX: usize = 100_000_000;

/// Bytes of a response.
pub const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// Memory of a series besides its samples, and of a sample.
const SERIES_BYTES: usize = 206;
const SAMPLE_BYTES: usize = size_of::<Option<f64>>();

/// Bytes of a series' labels and of a sample in a response, for usual names and numbers.
const SERIES_TEXT_BYTES: usize = 130;
const SAMPLE_TEXT_BYTES: usize = 30;

/// Series or values of a label in a list.
pub const LISTED_MAX: usize = 100_000;

/// Why a query failed, as one of two Prometheus error types.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PromqlError {
    /// It is wrong, or not supported, whatever the data.
    #[error("{0}")]
    BadData(String),
    /// It fails on this data.
    #[error("{0}")]
    Execution(String),
}

/// Rejects a query regardless of the data.
pub fn bad<T>(why: impl Into<String>) -> Result<T, PromqlError> {
    Err(PromqlError::BadData(why.into()))
}

/// Rejects a query that takes more than `limit` of `what`.
pub fn too_much(limit: usize, what: &str) -> PromqlError {
    PromqlError::Execution(format!(
        "the query exceeds the limit of {limit} {what}: select fewer apps with app_id, wrap the selector directly in \
         topk(10, ...), or use a shorter time range or a longer step"
    ))
}

/// What a query has taken so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Budget {
    series: usize,
    work: usize,
}

impl Budget {
    /// Whether there is room for so many more series.
    pub fn check(&self, series: usize, columns: usize) -> Result<(), PromqlError> {
        match self.series + series {
            all if all > SERIES_MAX => Err(too_much(SERIES_MAX, "series")),
            all if all * columns > SAMPLES_MAX => Err(too_much(SAMPLES_MAX, "samples")),
            _ => Ok(()),
        }
    }

    /// Counts series that stay until the query ends.
    pub fn hold(&mut self, series: usize, columns: usize) -> Result<(), PromqlError> {
        self.check(series, columns)?;
        self.series += series;
        Ok(())
    }

    /// Estimates the memory that the query needs for the series that it holds, `more` others, their evaluation and the response.
    pub fn bytes(&self, more: usize, columns: usize, steps: usize) -> usize {
        let series = self.series + more;
        // Operators make a new copy of their input.
        let evaluation = 2 * series * (SERIES_BYTES + columns * SAMPLE_BYTES);
        evaluation + RESPONSE_BYTES_MAX.min(series * (SERIES_TEXT_BYTES + steps * SAMPLE_TEXT_BYTES))
    }

    /// Counts samples that are about to be looked at.
    pub fn work(&mut self, samples: usize) -> Result<(), PromqlError> {
        self.work += samples;
        if self.work > WORK_MAX { Err(too_much(WORK_MAX, "evaluation steps")) } else { Ok(()) }
    }
}
