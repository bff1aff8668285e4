//! `GET /v1/compare`: compares two versions of an app, route by route.

use super::app;
use super::parameters::{
    AFTER, CONSISTENCY, DATE, DAYS, FROM, HOUR, HOURS, IF_NONE_MATCH, LAST, REQUIRED_APP, TO, TZ, consistency,
    schedule, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_model::domain::{AppId, Label, LabelName, Resolution};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::Error;
use hourmark_query::request::Consistency;
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::response::AsOf;
use hourmark_query::response::body::Body;
use hourmark_query::versions::{CompareResponse, VersionPair};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Given, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::time::Duration;

/// A requested comparison.
struct Compare {
    app: AppId,
    version: Label,
    baseline: Label,
    range: TimeRange,
    consistency: Consistency,
    returns_rollups: bool,
}

const VERSION: Parameter = Parameter::text("version", "The new version.").required().example("1.5.0");
const BASELINE: Parameter = Parameter::text("baseline", "The version to compare it with.").required().example("1.4.2");
/// With `true`, the response is a [`VersionPair`], for `hourmark compare`.
const ROLLUPS: Parameter = Parameter::hidden("rollups");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/compare",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "compare",
    summary: "Compares two versions of an app, route by route.",
    description: "Both versions are read in the same time range. The statistics of a version without events are \
                  null.",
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
        ROLLUPS,
    ],
    payload: None,
    replies: &[
        cacheable::<CompareResponse>("The statistics of both versions, and their differences"),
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
        let version = parse_version("version", given.get(&VERSION))?;
        let baseline = parse_version("baseline", given.get(&BASELINE))?;
        if version == baseline {
            return Err(Problem::bad_parameter("baseline", "must differ from the new version"));
        }
        let range = time_range(query, given)?;
        Ok(Compare {
            app,
            version,
            baseline,
            range: range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&schedule(given))?,
            consistency: consistency(query, given)?,
            returns_rollups: given.get(&ROLLUPS) == Some("true"),
        })
    }

    async fn read(&self, query: &Query, window: Resolution) -> Result<(VersionPair, Option<AsOf>), Error> {
        let versions = [&self.baseline, &self.version];
        query.version_pair(&self.app, versions, &self.range, window, &self.consistency).await
    }
}

fn parse_version(parameter: &'static str, text: Option<&str>) -> Result<Label, Problem> {
    let text = text.ok_or_else(|| Problem::bad_parameter(parameter, "is missing"))?;
    Label::new(LabelName::VERSION, text).map_err(|error| Problem::bad_parameter(parameter, error))
}
