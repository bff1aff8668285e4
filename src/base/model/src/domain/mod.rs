//! The types that all modules share: apps, event times, hours, rollups, producers. No I/O, no async, no clock.

mod annotation;
mod app_id;
mod below;
mod buckets;
mod calendar;
mod call_site;
mod companion;
mod counts;
mod coverage;
mod distribution;
mod environments;
mod erasure;
mod event;
mod event_settings;
mod exemplar;
mod histogram_period;
mod identity;
mod label;
mod label_settings;
mod link;
mod loss;
mod minute;
mod otlp_settings;
mod outcome;
mod quantile;
mod quarter_hour;
mod ratio;
mod response_time;
mod retention;
mod rfc3339;
mod rollup;
mod route;
mod sketch;
mod statistic;
mod time;
mod trusted_weights;
mod units;

pub use annotation::{Annotation, AnnotationPolicy, TraceId, pattern_of};
pub use app_id::{APP_ID_BYTES_MAX, AppId, AppIdError, SLOTS, slot_of};
pub use below::Below;
pub use buckets::BucketBounds;
pub use calendar::{civil_from_days, days_from_civil, days_in_month, is_leap_year};
pub use call_site::{Attribution, CALL_SITE_LABEL, CALL_SITES_MAX, CallSite, LossRisk};
pub use companion::{AppKind, CALLS_SUFFIX, LOSSES_SUFFIX, is_companion, owner_of};
pub use coverage::{COVERAGE_PARTITIONS_MAX, Coverage};
pub use distribution::{Estimate, table_quantiles};
pub use environments::{Environments, Tier};
pub use erasure::{Erased, ErasedDetails, ErasedSeries, Selection};
pub use event::{Details, Event, Weight};
pub use event_settings::{EventRetention, EventSettings};
pub use exemplar::{Best, Exemplar, ExemplarKind, Rank};
pub use histogram_period::{HistogramPeriod, PeriodSource, SourcePoints};
pub(crate) use identity::SOURCE_PREFIX;
pub use identity::{
    Acceptance, DedupResult, DedupResults, KafkaSequence, PRODUCER_ID_BYTES_MAX, ProducerId, ProducerKind,
    SEQUENCES_KEPT, SEQUENCES_MIN, Sequence,
};
pub use label::{
    EVENT_LABELS_MAX, LABEL_NAME_BYTES_MAX, LABEL_NAMES_MAX, LABEL_SETS_MAX, LABEL_VALUES_MAX, Label, LabelError,
    LabelName, LabelValue, VERSIONS_MAX,
};
pub use label_settings::{LabelSettings, app_in_environment};
pub use link::{LINKS_KEPT, Link, OWN_APP_TARGET};
pub use loss::{CAUSE_LABEL, Loss, LossReason};
pub use minute::{MINUTES, MS_PER_MINUTE, Minute, MinuteRetention, Resolution};
pub use otlp_settings::{OtlpSettings, SamplingRate};
pub use outcome::{GRPC_CODE_MAX, Outcome, OutcomeKind, STATUS_MAX};
pub use quantile::Quantile;
pub use quarter_hour::{QUARTERS, QuarterHour, Window};
pub use response_time::{NS_PER_MS, ResponseTime, ms_from_ns};
pub use retention::{Expiry, Retention};
pub use rfc3339::{fraction_ms, parse_rfc3339};
pub use rollup::{EXACT_VALUES_MAX, Marking, Rollup, Values};
pub use route::{
    CAUSED_BY, MESSAGE_BYTES_MAX, NOT_FOUND_ROUTES_MAX, ROUTE_BYTES_MAX, ROUTES_MAX, Route, RouteKind, RouteTemplates,
    UNMATCHED, Url, error_group, innermost_cause, redact,
};
pub use sketch::{BINS_MAX, RELATIVE_ACCURACY_DEFAULT, Sketch, SketchConfig, value_of_bin};
pub use statistic::{Bounded, Statistic};
pub use time::{CLOCK_AHEAD_MAX_MS, EventTime, Hour, MS_PER_HOUR, TimeLimits};
pub use trusted_weights::{TrustedWeights, WeightLimit};
pub use units::{format_bytes, format_duration, parse_bytes, parse_duration};
