//! Why the requests of a switched app cannot be counted, and what to change.

use serde::{Deserialize, Serialize};

/// Why requests cannot be counted. Nodes send it to each other with postcard, so new variants go last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, thiserror::Error)]
pub enum Flaw {
    /// The nodes of 0.8.0 cannot store points.
    #[error("its points are cumulative, and these count only once all nodes are upgraded")]
    Cumulative,
    /// Such a point has all requests since its process began.
    #[error(
        "a point has no start time: remove the processor cumulative_to_delta, or its `initial_value: keep`, which \
         repeats all history after a restart"
    )]
    NoStartTime,
    /// It has only a count and a sum.
    #[error(
        "its points have no buckets: in Spring Boot, set \
         management.metrics.distribution.percentiles-histogram.http.server.requests=true"
    )]
    NoBuckets,
    /// Neither the unit nor the name says what the numbers mean.
    #[error("its unit is unknown: use s, ms, us or ns, or end its name in _seconds")]
    UnknownUnit,
    /// See [`hourmark_model::domain::BucketBounds::WIDTH_MAX`].
    #[error("a bucket ends more than 100 times as high as it begins: use more buckets")]
    TooWide,
    /// It is over a limit.
    #[error("a point has more than 100 million requests, or more than 16,384 buckets")]
    TooLarge,
    /// No requests can have such numbers.
    #[error("a point is malformed, or its count, sum, times and buckets contradict each other")]
    Invalid,
    /// Its requests may have counted already. Only a cluster with repetitions may send this variant and the later ones.
    #[error(
        "a point covers more than an hour, as when a Collector repeats history after failed scrapes: export \
         at least once a minute, and let each delta begin where the last one ended"
    )]
    LongInterval,
    /// Its time does not say whether its app was switched.
    #[error("a point has no timeUnixNano, or its times are not in nanoseconds since 1970")]
    NoTime,
    /// The write path has rejected its events.
    #[error(
        "a point is too far ahead of the node's clock, or older than event_age_max or the retention allow: \
         synchronize the clocks"
    )]
    TimeOutOfRange,
    /// It has requests in the negative buckets of an exponential histogram.
    #[error("a point has negative durations: measure them with a monotonic clock")]
    Negative,
    /// Counting both metrics could count requests twice.
    #[error(
        "a second request histogram has requests that the first one lacks, and may repeat others: give both the \
         same name if they describe two servers, or else choose one with `hourmark otlp histograms --metric`"
    )]
    SecondMetric,
    /// An instance sends HTTP spans, and no node has a request histogram of it.
    #[error(
        "its app is switched to histograms, and it sends HTTP spans but no request histogram: export that histogram \
         with the same resource attributes as the spans, or switch only the apps that send one"
    )]
    OnlySpans,
    /// An instance sends what looks like a request histogram, and none that is read.
    #[error("its request histogram has an unknown name: name it with `hourmark otlp histograms --metric`")]
    OtherMetric,
    /// They are in the first point of a stream, and may have counted before.
    #[error(
        "their stream was more than five minutes old when it was first seen, or had no start time, so they may have counted before; \
         its later requests count"
    )]
    Unproven,
    /// Their counters have fallen without a restart.
    #[error(
        "several processes report under one name, so only the busiest counts: give each worker its own address or \
         service.instance.id, or let the workers share their metrics"
    )]
    Shared,
    /// The table of points cannot store their stream.
    #[error(
        "there are too many processes or streams to store their last points: drop labels with many values, or send deltas"
    )]
    NoRoom,
    /// Their point spans the moment at which their app went from spans to histograms, or back.
    #[error(
        "its app has begun or stopped to send spans, which may have counted them. While any instance of an app sends spans, only spans \
         count; to count its histograms instead, run `hourmark otlp histograms --app APP`"
    )]
    BesideSpans,
    /// A source has had to skip their target.
    #[error("its target has too many series to be read: drop labels with many values, or leave it out with --select")]
    TooManySeries,
    /// Their source is so far behind that the points are forgotten.
    #[error("their source is more than a day behind, so they may have counted before; its later requests count")]
    Forgotten,
    /// A counter has them, and no histogram with its labels does.
    #[error("only the request counter has them: observe each request in the histogram too, with the same labels")]
    NoHistogram,
}

impl Flaw {
    /// Returns the [cause](hourmark_model::domain::Loss::cause) of its losses. It is stored, so it must not change.
    pub fn code(self) -> &'static str {
        match self {
            Flaw::Cumulative => "cumulative",
            Flaw::NoStartTime => "no_start_time",
            Flaw::NoBuckets => "no_buckets",
            Flaw::UnknownUnit => "unknown_unit",
            Flaw::TooWide => "too_wide",
            Flaw::TooLarge => "too_large",
            Flaw::Invalid => "invalid",
            Flaw::LongInterval => "long_interval",
            Flaw::NoTime => "no_time",
            Flaw::TimeOutOfRange => "time_out_of_range",
            Flaw::Negative => "negative",
            Flaw::SecondMetric => "second_metric",
            Flaw::OnlySpans => "only_spans",
            Flaw::OtherMetric => "other_metric",
            Flaw::Unproven => "unproven",
            Flaw::Shared => "shared",
            Flaw::NoRoom => "no_room",
            Flaw::BesideSpans => "beside_spans",
            Flaw::TooManySeries => "too_many_series",
            Flaw::Forgotten => "forgotten",
            Flaw::NoHistogram => "no_histogram",
        }
    }

    /// Returns the flaw with a [code](Flaw::code); `None` if only a later release knows it.
    pub fn of_code(code: &str) -> Option<Flaw> {
        Some(match code {
            "cumulative" => Flaw::Cumulative,
            "no_start_time" => Flaw::NoStartTime,
            "no_buckets" => Flaw::NoBuckets,
            "unknown_unit" => Flaw::UnknownUnit,
            "too_wide" => Flaw::TooWide,
            "too_large" => Flaw::TooLarge,
            "invalid" => Flaw::Invalid,
            "long_interval" => Flaw::LongInterval,
            "no_time" => Flaw::NoTime,
            "time_out_of_range" => Flaw::TimeOutOfRange,
            "negative" => Flaw::Negative,
            "second_metric" => Flaw::SecondMetric,
            "only_spans" => Flaw::OnlySpans,
            "other_metric" => Flaw::OtherMetric,
            "unproven" => Flaw::Unproven,
            "shared" => Flaw::Shared,
            "no_room" => Flaw::NoRoom,
            "beside_spans" => Flaw::BesideSpans,
            "too_many_series" => Flaw::TooManySeries,
            "forgotten" => Flaw::Forgotten,
            "no_histogram" => Flaw::NoHistogram,
            _ => return None,
        })
    }
}
