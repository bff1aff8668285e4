//! The released signatures of `hourmark::domain` and `hourmark::zone`.

use hourmark::domain::{
    Acceptance, AppId, AppIdError, Below, Bounded, Coverage, DedupResult, DedupResults, Details, Erased, Estimate,
    Event, EventTime, Expiry, Hour, Identity, KafkaSequence, Minute, MinuteRetention, Outcome, OutcomeKind, ProducerId,
    QUARTERS, Quantile, QuarterHour, Resolution, ResponseTime, Retention, Rollup, Route, Selection, Sequence, Sketch,
    SketchConfig, Statistic, TimeLimits, Values, Weight, Window,
};
use hourmark::zone::Zone;
use hourmark::{domain, zone};
use jiff::tz::TimeZone;
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const _: usize = domain::APP_ID_BYTES_MAX;
const _: u32 = domain::BINS_MAX;
const _: u64 = domain::CLOCK_AHEAD_MAX_MS;
const _: u16 = domain::COVERAGE_PARTITIONS_MAX;
const _: usize = domain::EXACT_VALUES_MAX;
const _: u32 = domain::MINUTES;
const _: u64 = domain::MS_PER_HOUR;
const _: u64 = domain::MS_PER_MINUTE;
const _: u64 = domain::NS_PER_MS;
const _: usize = domain::PRODUCER_ID_BYTES_MAX;
const _: usize = domain::QUARTERS;
const _: f64 = domain::RELATIVE_ACCURACY_DEFAULT;
const _: usize = domain::ROUTES_MAX;
const _: usize = domain::ROUTE_BYTES_MAX;
const _: u16 = domain::SLOTS;
const _: u16 = domain::STATUS_MAX;
const _: fn(i64) -> (i64, u32, u32) = domain::civil_from_days;
const _: fn(i64, u32, u32) -> i64 = domain::days_from_civil;
const _: fn(i64, u32) -> u32 = domain::days_in_month;
const _: fn(usize) -> String = domain::format_bytes;
const _: fn(Duration) -> String = domain::format_duration;
const _: fn(&[u8]) -> Option<(u64, &[u8])> = domain::fraction_ms;
const _: fn(i64) -> bool = domain::is_leap_year;
const _: fn(u128) -> f64 = domain::ms_from_ns;
const _: fn(&str) -> Option<usize> = domain::parse_bytes;
const _: fn(&str) -> Option<Duration> = domain::parse_duration;
const _: fn(&[u8]) -> Option<(i64, u64)> = domain::parse_rfc3339;
const _: fn(&str) -> u16 = domain::slot_of;
const _: fn(&str) -> Option<i32> = zone::offset_seconds;

const _: fn(&[DedupResult]) -> Acceptance = Acceptance::of;
const _: fn(&Acceptance, usize) -> bool = Acceptance::counts;

const _: fn(&str) -> Result<AppId, AppIdError> = AppId::new;
const _: fn(&str) -> Result<(), AppIdError> = AppId::check;
const _: fn(&AppId) -> &str = AppId::as_str;
const _: fn(&AppId) -> u16 = AppId::slot;

const _: fn(u16, u16) -> Coverage = Coverage::of;
const _: fn(u64) -> Option<Coverage> = Coverage::from_offset;
const _: fn(Coverage) -> u64 = Coverage::to_offset;
const _: fn(Coverage, Coverage) -> Coverage = Coverage::union;
const _: fn(Coverage, u16) -> Option<bool> = Coverage::covers;

const _: fn() -> EventTime = EventTime::end;
const _: fn(EventTime) -> Hour = EventTime::hour;

const _: fn(&Expiry, &[u8]) -> Hour = Expiry::horizon;
const _: fn(&Expiry) -> EventTime = Expiry::all_kept_from;
const _: fn(&Expiry, &Expiry) -> bool = Expiry::may_follow;
const _: fn(&Expiry, &Expiry) -> bool = Expiry::is_due_after;

const _: fn(Statistic, &Rollup, &SketchConfig) -> Bounded = Statistic::of;

const _: fn(Hour) -> EventTime = Hour::start;
const _: fn(Hour) -> Hour = Hour::day;
const _: fn(Hour) -> EventTime = Hour::end;
const _: fn(&str) -> Option<Hour> = Hour::parse;
const _: fn(&str) -> Option<EventTime> = Hour::parse_border;
const _: fn(EventTime, EventTime) -> Range<Hour> = Hour::between;

const _: fn(&Identity) -> Identity = Identity::of_remainder;

const _: u64 = KafkaSequence::END;
const _: fn(KafkaSequence, u32) -> KafkaSequence = KafkaSequence::after;

const _: fn(Hour) -> Minute = Minute::of;
const _: fn(Hour) -> Range<Minute> = Minute::all_of;
const _: fn(EventTime) -> Minute = Minute::at;
const _: fn(Minute) -> Hour = Minute::hour;
const _: fn(Minute) -> QuarterHour = Minute::quarter;
const _: fn(Minute) -> u8 = Minute::place;
const _: fn(Minute) -> Hour = Minute::next_hour;
const _: fn(Minute) -> EventTime = Minute::start;

const _: u32 = MinuteRetention::HOURS_MAX;
const _: fn(MinuteRetention, usize) -> MinuteRetention = MinuteRetention::share;
const _: fn(MinuteRetention, Hour) -> Option<Hour> = MinuteRetention::first_hour;

const _: Outcome = Outcome::UNKNOWN;
const _: fn(Option<u64>, Option<bool>) -> Outcome = Outcome::new;
const _: fn(u64) -> Option<Outcome> = Outcome::from_code;
const _: fn(Outcome) -> u16 = Outcome::code;
const _: fn(Outcome) -> Option<OutcomeKind> = Outcome::kind;
const _: fn(Outcome) -> Option<u16> = Outcome::status;

const _: [OutcomeKind; 2] = OutcomeKind::ALL;

const _: fn(&str) -> Option<ProducerId> = ProducerId::new;
const _: fn() -> ProducerId = ProducerId::of_bodies;
const _: fn(&ProducerId) -> bool = ProducerId::is_of_bodies;
const _: fn(i64, i16, u64, i32) -> ProducerId = ProducerId::of_kafka;
const _: fn(&ProducerId) -> bool = ProducerId::is_of_kafka;
const _: fn(&ProducerId) -> bool = ProducerId::is_of_source;
const _: fn(&ProducerId) -> bool = ProducerId::is_reserved;
const _: fn(&ProducerId) -> &str = ProducerId::as_str;
const _: fn(&ProducerId) -> u16 = ProducerId::slot;

const _: Quantile = Quantile::MEDIAN;
const _: fn(f64) -> Option<Quantile> = Quantile::new;
const _: fn(Quantile) -> f64 = Quantile::value;
const _: fn(Quantile, u64) -> (u64, f64) = Quantile::place;

const _: fn(Hour) -> QuarterHour = QuarterHour::of;
const _: fn(EventTime) -> QuarterHour = QuarterHour::at;
const _: fn(QuarterHour) -> Hour = QuarterHour::hour;
const _: fn(QuarterHour) -> u8 = QuarterHour::place;
const _: fn(QuarterHour) -> Hour = QuarterHour::next_hour;
const _: fn(QuarterHour) -> EventTime = QuarterHour::start;

const _: fn(Resolution) -> u32 = Resolution::minutes;
const _: fn(Resolution) -> u64 = Resolution::ms;
const _: fn(Resolution, EventTime) -> Minute = Resolution::floor;
const _: fn(Resolution, EventTime) -> Minute = Resolution::ceil;

const _: ResponseTime = ResponseTime::MAX;
const _: fn(ResponseTime) -> f64 = ResponseTime::as_ms;

const _: fn(&Retention) -> Option<u32> = Retention::shortest;

const _: fn(&Rollup, &[Quantile], &SketchConfig) -> Vec<Estimate> = Rollup::quantiles;
const _: fn(&Rollup, ResponseTime, &SketchConfig) -> Below = Rollup::below;
const _: fn(&Rollup, OutcomeKind) -> Option<&Rollup> = Rollup::part;
const _: fn(&Rollup, OutcomeKind) -> Option<Rollup> = Rollup::only;
const _: fn(&Rollup, OutcomeKind) -> u64 = Rollup::count_of;
const _: fn(&Rollup) -> u64 = Rollup::outcome_count;
const _: fn(&Rollup) -> Option<u64> = Rollup::error_count;
const _: fn(&Rollup) -> Option<f64> = Rollup::error_rate;
const _: fn(&Rollup) -> &[(Outcome, u64)] = Rollup::statuses;
const _: fn(u64, Vec<u64>) -> Option<Rollup> = Rollup::of_exact;
const _: fn(u64, u128, ResponseTime, ResponseTime, Sketch) -> Option<Rollup> = Rollup::of_sketch;
const _: fn([Rollup; QUARTERS], Option<Sketch>) -> Option<Rollup> = Rollup::of_quarters;
const _: fn(ResponseTime, Weight, Outcome, bool, &SketchConfig) -> Rollup = Rollup::weighted;
const _: fn(&mut Rollup, ResponseTime, bool, &SketchConfig) = Rollup::record;
const _: fn(&mut Rollup, &Rollup, &SketchConfig) = Rollup::merge;
const _: fn(&mut Rollup, Option<u8>, &Rollup, &SketchConfig) = Rollup::merge_in;
const _: fn(&mut Rollup, &Rollup, &SketchConfig) = Rollup::merge_whole;
const _: fn(&Rollup) -> u64 = Rollup::count;
const _: fn(&Rollup) -> u64 = Rollup::events;
const _: fn(&Rollup) -> bool = Rollup::is_estimated;
const _: fn(&Rollup) -> bool = Rollup::has_minutes;
const _: fn(&mut Rollup, bool) = Rollup::set_has_minutes;
const _: fn(&Rollup) -> u64 = Rollup::late;
const _: fn(&Rollup) -> u128 = Rollup::sum_ns;
const _: fn(&Rollup) -> ResponseTime = Rollup::min;
const _: fn(&Rollup) -> ResponseTime = Rollup::max;
const _: fn(&Rollup) -> &Values = Rollup::values;
const _: fn(&Rollup) -> Option<&[Rollup; QUARTERS]> = Rollup::quarters;
const _: fn(&Rollup) -> bool = Rollup::has_own_sketch;
const _: fn(&Rollup) -> f64 = Rollup::average_ms;
const _: fn(&Rollup) -> usize = Rollup::memory_bytes;
fn rollup_record_in(
    a: &mut Rollup,
    b: Option<u8>,
    c: impl ExactSizeIterator<Item = ResponseTime> + Clone,
    d: usize,
    e: &SketchConfig,
) {
    Rollup::record_in(a, b, c, d, e)
}
fn rollup_record_with(
    a: &mut Rollup,
    b: Outcome,
    c: impl ExactSizeIterator<Item = ResponseTime> + Clone,
    d: usize,
    e: &SketchConfig,
) {
    Rollup::record_with(a, b, c, d, e)
}

const _: &str = Route::OTHER;
const _: fn(&str) -> Option<Route> = Route::new;
const _: fn() -> Route = Route::other;
const _: fn(&str) -> bool = Route::is_valid;
const _: fn(&Route) -> &str = Route::as_str;
const _: fn(&str, &str, &mut String) = Route::write_name;

const _: fn(&Selection, &str, Hour) -> Option<Range<Hour>> = Selection::next_hours;
const _: fn(&Selection, &str, Hour) -> bool = Selection::contains;
const _: fn(&Selection, &str, &Range<Hour>) -> bool = Selection::overlaps;

const _: fn(&mut Sketch, ResponseTime, &SketchConfig) = Sketch::add;
const _: fn(&mut Sketch, &Sketch) = Sketch::merge;
const _: fn(&Sketch) -> u64 = Sketch::zeros;
const _: fn(&Sketch) -> usize = Sketch::width;
const _: fn(&Sketch) -> u64 = Sketch::count;
const _: fn(u64) -> Sketch = Sketch::of_zeros;
const _: fn(&Sketch) -> usize = Sketch::memory_bytes;
fn sketch_bins(a: &Sketch) -> impl Iterator<Item = (i32, u64)> + '_ {
    Sketch::bins(a)
}
fn sketch_of_bins(a: u64, b: (i32, u64), c: impl Iterator<Item = (u64, u64)> + Clone) -> Option<Sketch> {
    Sketch::of_bins(a, b, c)
}

const _: f64 = SketchConfig::RELATIVE_ACCURACY_MIN;
const _: f64 = SketchConfig::RELATIVE_ACCURACY_MAX;
const _: fn(f64) -> Option<SketchConfig> = SketchConfig::new;
const _: fn(&SketchConfig) -> f64 = SketchConfig::relative_accuracy;
const _: fn(&SketchConfig, ResponseTime) -> Option<i32> = SketchConfig::bin;

const _: TimeLimits = TimeLimits::NONE;

const _: Weight = Weight::ONE;
const _: fn(f64, u64, EventTime, ResponseTime) -> Weight = Weight::rounded;
const _: fn(Weight) -> u16 = Weight::get;

const _: fn(Window) -> u64 = Window::ms;
const _: fn(Window, EventTime) -> QuarterHour = Window::floor;
const _: fn(Window, EventTime) -> QuarterHour = Window::ceil;

const _: fn() -> Zone = Zone::utc;

fields! {
    Below { count: u64, low: u64, high: u64 }
    Bounded { value: f64, low: f64, high: f64 }
    DedupResults { offset: u64, parts: Vec<DedupResult> }
    Details<'static> { method: &'static str, route: &'static str, outcome: Outcome, weight: Weight }
    Erased { apps: u64, hours: u64, events: u64 }
    Estimate { value_ms: f64, low_ms: f64, high_ms: f64, exact: Option<ResponseTime> }
    Event<'static> { app_id: &'static str, time: EventTime, response_time: ResponseTime, details: Details<'static> }
    EventTime { 0: u64 }
    Expiry { revision: u64, retention: Retention, now: Hour }
    Hour { 0: u32 }
    Identity { producer: ProducerId, sequence: Sequence, body_hash: u64, limits: TimeLimits }
    KafkaSequence { first: u32, run: u32 }
    Minute { 0: u32 }
    MinuteRetention { hours: u32, bytes_max: u64 }
    QuarterHour { 0: u32 }
    ResponseTime { 0: u64 }
    Retention { 0: BTreeMap<String, Option<u32>> }
    Sequence { 0: u64 }
    TimeLimits { earliest: EventTime, latest: EventTime }
    Weight { 0: NonZeroU16 }
    Zone { rules: TimeZone }
}

variant_fields! {
    Acceptance => Some { 0: Arc<[bool]> }
    DedupResult => Duplicate { offset: u64, limits: TimeLimits }
    Statistic => Quantile { 0: Quantile }
    Statistic => Below { 0: u64 }
    Statistic => Apdex { 0: u64 }
    Selection => Named { 0: BTreeMap<AppId, Vec<Range<Hour>>> }
    Selection => Prefix { 0: String, 1: Range<Hour> }
    Selection => Expired { 0: Expiry }
    Values => Exact { 0: Vec<u64> }
    Values => Sketch { 0: Sketch }
}
