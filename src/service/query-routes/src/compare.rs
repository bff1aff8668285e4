//! `GET /v1/compare`: compares two groups of an app's events, route by route.

use super::app;
use super::parameters::{
    AFTER, CONSISTENCY, DATE, DAYS, FROM, HOUR, HOURS, IF_NONE_MATCH, LABEL, LAST, REQUIRED_APP, TO, TZ, consistency,
    schedule, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_model::domain::{EventTime, LabelError, LabelName, LabelValue, MS_PER_HOUR, Resolution};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::Error;
use hourmark_query::pair::{CompareResponse, Division, GroupPair, Groups};
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query::request::{Consistency, parse_labels};
use hourmark_query::response::AsOf;
use hourmark_query::response::body::Body;
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::time::Duration;

/// A requested comparison.
struct Compare {
    groups: Groups,
    range: TimeRange,
    consistency: Consistency,
    returns_rollups: bool,
}

const VERSION: Parameter =
    Parameter::text("version", "The new version. It is short for `value` with `group_by=version`.").example("1.5.0");
const GROUP_BY: Parameter =
    Parameter::text("group_by", "The label whose values are compared, such as `instance`. Default: `version`.");
const VALUE: Parameter = Parameter::text("value", "The value of `group_by` to judge.");
const BASELINE: Parameter = Parameter::text("baseline", "The version or value to compare it with.").example("1.4.2");
const AT: Parameter = Parameter::text(
    "at",
    "Compare the events after this time with those before it, instead of two values. It has the forms of `from`. The\n\
     window that it lies within belongs to neither. Without a time range, each side is at most an hour.",
);
/// With `true`, the response is a [`GroupPair`], for `hourmark compare`.
const ROLLUPS: Parameter = Parameter::hidden("rollups");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/compare",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "compare",
    summary: "Compares two versions of an app, two values of any label, or the times before and after a moment.",
    description: "It needs either `at`, or `baseline` with `version` or `value`. The statistics of a group without events \
                  are null. The groups are also compared route by route, unless a label other than `version` selects them.",
    parameters: &[
        REQUIRED_APP,
        VERSION,
        BASELINE,
        FROM.noting("Default: a day before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        DATE,
        HOUR,
        HOURS,
        DAYS,
        GROUP_BY,
        VALUE,
        AT,
        LABEL,
        ROLLUPS,
    ],
    payload: None,
    replies: &[
        cacheable::<CompareResponse>("The statistics of both groups, and their differences"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        TIMED_OUT,
    ],
    handler: |query, request| boxed(compare(query, request.into())),
}];

async fn compare(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let request = Compare::parse(&query, &caller, &parameters.read()?)?;
        let sketch = query.settings().sketch.clone();
        let measures = Measures::parse(None, &MeasureParameters::default(), &sketch)?;
        let found = query.in_equal_windows(&request.range, None, |window| request.read(&query, window)).await;
        let (pair, as_of) = found.map_err(|error| to_problem(&error))?;
        let encoding = exchange.encoding;
        let body = match request.returns_rollups {
            true => query.compute(move || Body::Json(SerializedResponse::of(&pair))).await,
            false => query.compute(move || encoding.write(&CompareResponse::new(pair, &measures, &sketch))).await,
        };
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

impl Compare {
    fn parse(query: &Query, caller: &Caller, given: &Given) -> Result<Compare, Problem> {
        let app = app(caller, None, given.owned(&REQUIRED_APP))?;
        let labels = parse_labels(given.all(&LABEL))?;
        let mut range = time_range(query, given)?;
        let division = match given.get(&AT) {
            Some(text) => {
                if let Some(other) = [VERSION, GROUP_BY, VALUE, BASELINE].iter().find(|other| given.has(other)) {
                    return Err(Problem::bad_parameter("at", format!("cannot be combined with `{}`", other.name())));
                }
                let now = query.conditions().now();
                let at = TimeRange::parse_time("at", text, given.owned(&TZ), now)?;
                if !range.has_an_end() {
                    range = around(at, given.owned(&TZ), now)?;
                }
                Division::At(at)
            }
            None => parse_values(given)?,
        };
        let range = range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&schedule(given))?;
        let period = range.period(Resolution::Minute);
        match &division {
            Division::At(at) if !(period.start.start() < *at && *at <= period.end.start()) => {
                let why =
                    format!("{at} is not within the time range, which is from {} to {}", period.start, period.end);
                return Err(Problem::bad_parameter("at", why));
            }
            Division::Values(name, _) if labels.iter().any(|label| label.name == *name) => {
                return Err(Problem::bad_parameter("label", "names the label whose values are compared"));
            }
            _ => {}
        }
        Ok(Compare {
            groups: Groups { app, labels, division },
            range,
            consistency: consistency(query, given)?,
            returns_rollups: given.get(&ROLLUPS) == Some("true"),
        })
    }

    async fn read(&self, query: &Query, window: Resolution) -> Result<(GroupPair, Option<AsOf>), Error> {
        query.group_pair(&self.groups, &self.range, window, &self.consistency).await
    }
}

fn parse_values(given: &Given) -> Result<Division, Problem> {
    if given.has(&VERSION) && (given.has(&GROUP_BY) || given.has(&VALUE)) {
        return Err(Problem::bad_parameter("version", "cannot be combined with `group_by` or `value`"));
    }
    let name = given.get(&GROUP_BY).unwrap_or(LabelName::VERSION).parse();
    let name = name.map_err(|error| Problem::bad_parameter("group_by", error))?;
    let parse = |parameter: &Parameter| {
        let text = given.get(parameter).ok_or_else(|| Problem::bad_parameter(parameter.name(), "is missing"))?;
        LabelValue::new(text).ok_or_else(|| Problem::bad_parameter(parameter.name(), LabelError::Value))
    };
    let current = parse(if given.has(&GROUP_BY) || given.has(&VALUE) { &VALUE } else { &VERSION })?;
    let baseline = parse(&BASELINE)?;
    if current == baseline {
        return Err(Problem::bad_parameter("baseline", "must differ from what it is compared with"));
    }
    Ok(Division::Values(name, [baseline, current]))
}

/// Returns the hour before a moment, and the hour after it as far as that has passed. Over a longer time, a change would be blamed for the
/// course of the day.
fn around(at: EventTime, tz: Option<String>, now: EventTime) -> Result<TimeRange, Problem> {
    if at > now {
        return Err(Problem::bad_parameter("at", format!("{at} is in the future; without `tz`, times are in UTC")));
    }
    let from = Resolution::Minute.floor(EventTime(at.0.saturating_sub(MS_PER_HOUR)));
    let to = Resolution::Minute.ceil(EventTime(at.0 + MS_PER_HOUR));
    let to = (to.start() < now).then(|| to.to_string());
    Ok(TimeRange::parse(&RangeParameters { from: Some(from.to_string()), to, tz, ..RangeParameters::default() }, now)?)
}
