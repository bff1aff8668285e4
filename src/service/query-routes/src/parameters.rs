//! The parameters that several routes share, and the functions that read groups of them.

#![allow(missing_docs, reason = "each parameter has its description")]

use hourmark_model::domain::EVENT_LABELS_MAX;
use hourmark_query::Query;
use hourmark_query::error::InvalidParameter;
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_query::request::time_range::{RangeParameters, ScheduleParameters, TimeRange};
use hourmark_query::request::{Consistency, ConsistencyName, FilterParameters, several_groups};
use hourmark_query::scan::EventFilter;
use hourmark_server::api::{Given, Parameter, QueryString};
use hourmark_server::http::Problem;
use hourmark_server::http::parameters::repeated;

pub const APP_ID: Parameter = Parameter::text("app_id", "Select only this app.");
pub const PREFIX: Parameter = Parameter::text("prefix", "Filter apps by name prefix.");
pub const CONTAINS: Parameter =
    Parameter::text("contains", "Filter apps by a substring of the name, ignoring the case of ASCII letters.");
pub const FROM: Parameter = Parameter::text(
    "from",
    "Windows that start at or after this time are included. Accepts RFC 3339, `YYYY-MM-DD`, `YYYY-MM-DDThh`,\n\
     `YYYY-MM-DDThh:mm`, `hh:mm` of today, `today`, `yesterday`, `now`, or a relative time such as `-1h`.",
)
.example("2026-11-22");
pub const TO: Parameter =
    Parameter::text("to", "Windows that start before this time are included.").example("2026-11-23T00");
pub const LAST: Parameter =
    Parameter::text("last", "A time range that ends now, rounded to whole windows. Use it instead of `from` and `to`.")
        .example("24h");
pub const TZ: Parameter = Parameter::text(
    "tz",
    "The time zone for dates, for times without an offset, and for day boundaries. Default: `UTC`.",
)
.example("Europe/Paris");
pub const DATE: Parameter = Parameter::text(
    "date",
    "`YYYY-MM-DD`, `today`, `yesterday`, `last-week` (Monday to Sunday) or `last-month`. Use it instead of `from` \
     and `to`.",
);
pub const HOUR: Parameter = Parameter::int32("hour", "One hour of `date`, or of today.").between(0, 23);
pub const AFTER: Parameter = Parameter::text(
    "after",
    "The `token` from the response to a write. With `consistency=local`, the query waits until the result includes\n\
     that write.",
);
pub const IF_NONE_MATCH: Parameter = Parameter::text(
    "If-None-Match",
    "The `ETag`s of responses that the client has cached. If one is still current, the status is `304`",
)
.in_header();
pub const QUANTILES: Parameter =
    Parameter::text("q", "Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.")
        .example("0.5,0.99");
pub const CONSISTENCY: Parameter =
    Parameter::one_of::<ConsistencyName>("consistency", "The read consistency: `linearizable` (default) or `local`.");
pub const REQUIRED_APP: Parameter = Parameter::text("app_id", "The app.").required().example("checkout");
pub const HOURS: Parameter = Parameter::text(
    "hours",
    "Select only these hours of the day in `tz`, such as `9-17`, `22-6` or `9-12,13-17`. The end is exclusive.",
);
pub const DAYS: Parameter =
    Parameter::text("days", "Select only these days of the week in `tz`, such as `mon-fri` or `sat,sun`.");
pub const BELOW: Parameter =
    Parameter::text("below", "Count the events that took less than this number of milliseconds.").example("300");
pub const APDEX: Parameter =
    Parameter::text("apdex", "Compute the Apdex score for this target, in milliseconds.").example("300");
pub const SLO: Parameter = Parameter::text(
    "slo",
    "Compute the error budget for this objective, such as `0.999` or `99.9`: the fraction of events that should be\n\
     faster than `below` and not fail.",
);
pub const ROUTE: Parameter = Parameter::text(
    "route",
    "Select only the events of this route, such as `GET /cart/{id}`. IDs are replaced as they are in events, so\n\
     `GET /cart/7` selects the same route.",
);
pub const OUTCOME: Parameter = Parameter::text(
    "outcome",
    "Select only the successes (`ok`) or only the failures (`error`). Events without an outcome are neither.",
)
.matching("^(ok|error)$");
pub const LABEL: Parameter = Parameter::text(
    "label",
    "Select only the events with this label, written as `NAME:VALUE`, such as `version:1.5.0`. If it is repeated, an\n\
     event must have all labels. Only `version` can be combined with the route.",
)
.repeatable(EVENT_LABELS_MAX);
pub const COMPARE: Parameter = Parameter::text(
    "compare",
    "Compare with the same time range one `hour`, `day` or `week` earlier, or with the `previous` range of equal \
     length.",
)
.matching("^(previous|hour|day|week)$");
pub const HISTOGRAM: Parameter = Parameter::flag(
    "histogram",
    "Add `histogram`, the distribution of the response times, to each set of statistics. CSV omits it.",
);

/// Reads the query string of a route that breaks events down, and says what to do instead of repeating `group_by`.
pub fn read_breakdown(parameters: &QueryString) -> Result<Given, Problem> {
    parameters.read().map_err(|problem| if problem == repeated("group_by") { several_groups().into() } else { problem })
}

/// Reads the time range.
pub fn time_range(query: &Query, given: &Given) -> Result<TimeRange, InvalidParameter> {
    let [from, to, last, tz, date, hour] =
        [&FROM, &TO, &LAST, &TZ, &DATE, &HOUR].map(|parameter| given.owned(parameter));
    TimeRange::parse(&RangeParameters { from, to, last, tz, date, hour }, query.conditions().now())
}

/// Returns the selected hours and days, for [`TimeRange::with_selected`].
pub fn schedule(given: &Given) -> ScheduleParameters {
    ScheduleParameters { hours: given.owned(&HOURS), days: given.owned(&DAYS) }
}

/// Reads the quantiles and the optional statistics.
pub fn measures(query: &Query, given: &Given) -> Result<Measures, InvalidParameter> {
    let [below, apdex, slo] = [&BELOW, &APDEX, &SLO].map(|parameter| given.owned(parameter));
    Measures::parse(given.get(&QUANTILES), &MeasureParameters { below, apdex, slo }, &query.settings().sketch)
}

/// Reads the parameters that select some of an app's events.
pub fn event_filter(given: &Given) -> Result<EventFilter, InvalidParameter> {
    let [route, outcome] = [&ROUTE, &OUTCOME].map(|parameter| given.owned(parameter));
    FilterParameters { route, outcome, labels: given.all(&LABEL).map(str::to_owned).collect() }.parse()
}

/// Reads `consistency` and `after`.
pub fn consistency(query: &Query, given: &Given) -> Result<Consistency, InvalidParameter> {
    super::parse_consistency(query, given.get(&CONSISTENCY), given.get(&AFTER))
}
