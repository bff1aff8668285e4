//! The routes that erase hours of apps.

use super::commands::{self, command, key, response};
use super::settings;
use crate::admin::commands::CommandSender;
use crate::admin::settings::SettingsStore;
use axum::Json;
use hourmark_admin_api::{EraseRequest, EraseResponse, RANGES_MAX};
use hourmark_auth::Permission;
use hourmark_model::domain::{APP_ID_BYTES_MAX, AppId, ErasedSeries, EventTime, Hour, ProducerId, Route, Selection};
use hourmark_query::request::time_range::TimeRange;
use hourmark_server::access::{Caller, hashed_name};
use hourmark_server::api::{
    Access, BAD_PARAMETER, Endpoint, Endpoints, Given, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, read_json};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The audit names the first so many ranges of a request.
const AUDITED_RANGES_MAX: usize = 20;

const APP_IN_PATH: Parameter = Parameter::text("app_id", "The app, percent-encoded").in_path().example("checkout");
const FROM: Parameter = Parameter::text("from", "The start of the first hour to erase");
const TO: Parameter = Parameter::text("to", "The end of the last hour to erase");
const ROUTE: Parameter = Parameter::text(
    "route",
    "Erase only the route with exactly this name. Its events move to `(other)`, and the totals stay",
);
const LABEL: Parameter = Parameter::text(
    "label",
    "Erase only one value of a label (`NAME:VALUE`), or all its values (`NAME`). Their events move to `(other)`, and \
     the totals stay",
);
const LOSSES: Parameter = Parameter::flag("losses", "Erase only the record of lost requests, and keep all events");
const DRY_RUN: Parameter = Parameter::flag("dry_run", "Count what would be erased, without erasing it");
const IDEMPOTENCY_KEY: Parameter = Parameter::text(
    "Idempotency-Key",
    "Makes the request safe to retry: identical requests with the same key erase only once",
)
.in_header();
const PREFIX: Parameter = Parameter::text("prefix", "Select the apps whose names start with this prefix");
const ALL: Parameter = Parameter::flag("all", "Select all apps. Use this instead of `prefix`");

pub(super) const ROUTES: &[Endpoint<Arc<dyn CommandSender>>] = &[
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/apps/{app_id}",
        access: Access::its_apps(Permission::Admin),
        tag: Tag::Erase,
        id: "erase_app",
        summary: "Erases an app, or a time range of an app.",
        description: "All events that were acknowledged before the request are erased. Events that are sent after \
                      the response are kept.",
        parameters: &[APP_IN_PATH, FROM, TO, ROUTE, LABEL, LOSSES, DRY_RUN, IDEMPOTENCY_KEY],
        payload: None,
        replies: &[
            Reply::json::<EraseResponse>(200, "The counts of erased data, which may be zero"),
            BAD_PARAMETER,
            Reply::problem(409, "`cannot_count` or `feature_level`"),
            Reply::problem(503, "`unavailable`: the data may or may not have been erased"),
        ],
        handler: |sender, request| boxed(erase_app(sender, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/apps",
        access: Access::its_apps(Permission::Admin),
        tag: Tag::Erase,
        id: "erase_apps",
        summary: "Erases all apps with a name prefix, or a time range of all apps.",
        description: "",
        parameters: &[PREFIX, ALL, FROM, TO, ROUTE, LABEL, DRY_RUN, IDEMPOTENCY_KEY],
        payload: None,
        replies: &[
            Reply::json::<EraseResponse>(200, "The counts of erased data, which may be zero"),
            BAD_PARAMETER,
            Reply::problem(409, "`cannot_count`"),
            Reply::problem(503, "`unavailable`: the data may or may not have been erased"),
        ],
        handler: |sender, request| boxed(erase_apps(sender, request.into())),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/erase",
        access: Access::its_apps(Permission::Admin),
        tag: Tag::Erase,
        id: "erase_ranges",
        summary: "Erases a list of time ranges of any apps.",
        description: "",
        parameters: &[ROUTE, LABEL, LOSSES, DRY_RUN, IDEMPOTENCY_KEY],
        payload: Some(Payload::json::<EraseRequest>()),
        replies: &[
            Reply::json::<EraseResponse>(200, "The counts of erased data, which may be zero"),
            BAD_PARAMETER,
            Reply::problem(409, "`cannot_count` or `feature_level`"),
            Reply::problem(503, "`unavailable`: the data may or may not have been erased"),
        ],
        handler: |sender, request| boxed(erase_ranges(sender, request.into())),
    },
];

/// Returns the routes that erase, and those of the settings, which erase what has expired.
pub fn command_endpoints(sender: Arc<dyn CommandSender>, store: Arc<dyn SettingsStore>) -> Endpoints {
    let parts = settings::Parts { store, sender: sender.clone() };
    Endpoints::new(&[ROUTES], sender).and(Endpoints::new(&[settings::ROUTES], parts))
}

async fn erase_app(
    sender: Arc<dyn CommandSender>,
    Incoming { caller: Caller(allowance), audit, path, parameters, headers, .. }: Incoming,
) -> Result<Json<EraseResponse>, Problem> {
    let name = path.get(&APP_IN_PATH)?;
    let given = commands::read(&parameters)?;
    let series = parse_series(given.get(&ROUTE), given.get(&LABEL))?;
    let (app, hours) = (app(&name)?, hours(given.owned(&FROM), given.owned(&TO))?);
    let (dry_run, key) = (given.flag(&DRY_RUN)?, key(&headers)?);
    allowance.check_app(&name)?;
    let (selection, action) = named([(app, vec![hours.clone()])].into(), series.as_ref(), &given)?;
    audit.begin(&format!("{action} app {}", described(&name, &hours)), dry_run).await?;
    erase(&*sender, selection, series, dry_run, key).await.map(Json)
}

async fn erase_apps(
    sender: Arc<dyn CommandSender>,
    Incoming { caller: Caller(allowance), audit, parameters, headers, .. }: Incoming,
) -> Result<Json<EraseResponse>, Problem> {
    let given = commands::read(&parameters)?;
    let series = parse_series(given.get(&ROUTE), given.get(&LABEL))?;
    if given.has(&PREFIX) == given.flag(&ALL)? {
        return Err(Problem::bad_parameter("prefix", "set either a prefix or all=true"));
    }
    let prefix = given.owned(&PREFIX).unwrap_or_default();
    if prefix.len() > APP_ID_BYTES_MAX {
        return Err(Problem::bad_parameter("prefix", "is longer than the maximum length of an app ID"));
    }
    let (hours, dry_run, key) = (hours(given.owned(&FROM), given.owned(&TO))?, given.flag(&DRY_RUN)?, key(&headers)?);
    allowance.check_prefix(&prefix)?;
    let action = action(series.as_ref());
    audit.begin(&format!("{action} apps with prefix {}", described(&prefix, &hours)), dry_run).await?;
    erase(&*sender, Selection::Prefix(prefix, hours), series, dry_run, key).await.map(Json)
}

async fn erase_ranges(
    sender: Arc<dyn CommandSender>,
    Incoming { caller: Caller(allowance), audit, parameters, headers, body, .. }: Incoming,
) -> Result<Json<EraseResponse>, Problem> {
    let given = commands::read(&parameters)?;
    let series = parse_series(given.get(&ROUTE), given.get(&LABEL))?;
    let EraseRequest { ranges } = read_json(&headers, body).await?;
    if ranges.len() > RANGES_MAX {
        return Err(Problem::bad_parameter(
            "ranges",
            format!("must have at most {RANGES_MAX} entries: split them into several requests"),
        ));
    }
    let mut apps: BTreeMap<AppId, Vec<Range<Hour>>> = BTreeMap::new();
    for range in ranges {
        apps.entry(app(&range.app_id)?).or_default().push(hours(range.from, range.to)?);
    }
    apps.values_mut().for_each(|ranges| ranges.sort_by_key(|range| range.start));
    let (dry_run, key) = (given.flag(&DRY_RUN)?, key(&headers)?);
    apps.keys().try_for_each(|app| allowance.check_app(app.as_str()))?;
    let listed = apps.iter().flat_map(|(app, ranges)| ranges.iter().map(|hours| described(app.as_str(), hours)));
    let listed: Vec<String> = listed.take(AUDITED_RANGES_MAX).collect();
    let count: usize = apps.values().map(Vec::len).sum();
    let app_count = apps.len();
    let (selection, action) = named(apps, series.as_ref(), &given)?;
    audit.begin(&format!("{action} {count} ranges of {app_count} apps: {}", listed.join(", ")), dry_run).await?;
    erase(&*sender, selection, series, dry_run, key).await.map(Json)
}

/// Returns the selection of some apps, or only of their losses, and the [`action`] for the audit.
fn named(
    apps: BTreeMap<AppId, Vec<Range<Hour>>>,
    series: Option<&ErasedSeries>,
    given: &Given,
) -> Result<(Selection, String), Problem> {
    if !given.flag(&LOSSES)? {
        return Ok((Selection::Named(apps), action(series)));
    }
    if series.is_some() {
        return Err(Problem::bad_parameter("losses", "cannot be combined with `route` or `label`"));
    }
    let losses = apps.into_iter().map(|(app, hours)| (app.losses(), hours)).collect();
    Ok((Selection::Named(losses), "erase the losses of".to_owned()))
}

async fn erase(
    sender: &dyn CommandSender,
    selection: Selection,
    series: Option<ErasedSeries>,
    dry_run: bool,
    key: Option<ProducerId>,
) -> Result<EraseResponse, Problem> {
    let incidents = sender.count_incidents(&selection, series.as_ref());
    let outcome = sender.give(command(selection.clone(), dry_run), series.clone(), key).await?;
    let details =
        if dry_run { Some(sender.count_details(&selection, series.as_ref(), &outcome.token).await?) } else { None };
    Ok(EraseResponse { incidents: Some(incidents), details, ..response(outcome, dry_run) })
}

/// A name and its hours, for the audit. No file may keep the name of what is erased whole, so that is given by its hash.
fn described(name: &str, hours: &Range<Hour>) -> String {
    let from = (hours.start > Hour(0)).then(|| format!(" from {}", hours.start));
    let range: String =
        from.into_iter().chain((hours.end < Hour(u32::MAX)).then(|| format!(" to {}", hours.end))).collect();
    match range.is_empty() && !name.is_empty() {
        true => hashed_name(name),
        false => format!("{name:?}{range}"),
    }
}

/// A route or a value is erased because of its text, so the audit has only a hash of that.
fn action(series: Option<&ErasedSeries>) -> String {
    let Some(series) = series else { return "erase".to_owned() };
    let hashed = |text: &Route| hashed_name(text.as_str());
    let name = series.label_name().unwrap_or_default();
    match series {
        ErasedSeries::Route(route) => format!("erase route {} of", hashed(route)),
        ErasedSeries::Value(label) => format!("erase value {} of label {name:?} of", hashed(&label.value)),
        _ => format!("erase all values of label {name:?} of"),
    }
}

fn parse_series(route: Option<&str>, label: Option<&str>) -> Result<Option<ErasedSeries>, Problem> {
    match (route, label) {
        (Some(_), Some(_)) => Err(Problem::bad_parameter("label", "cannot be combined with `route`")),
        (Some(route), None) => Ok(Some(ErasedSeries::Route(parse_route(route)?))),
        (None, label) => label.map(parse_label).transpose(),
    }
}

/// `NAME:` is an error, so that a variable that a script has not set does not erase all values.
fn parse_label(text: &str) -> Result<ErasedSeries, Problem> {
    let parsed = if text.contains(':') {
        text.parse().map(ErasedSeries::Value)
    } else {
        text.parse().map(ErasedSeries::AllValues)
    };
    match parsed.map_err(|error| Problem::bad_parameter("label", error))? {
        ErasedSeries::Value(label) if label.value.as_str() == Route::OTHER => {
            Err(Problem::bad_parameter("label", "the value `(other)` cannot be erased"))
        }
        series => Ok(series),
    }
}

/// The name is not normalized, because earlier releases have stored names that today's rules would change.
fn parse_route(name: &str) -> Result<Route, Problem> {
    Route::new(name).filter(|_| name != Route::OTHER).ok_or_else(|| {
        Problem::bad_parameter(
            "route",
            "must be the exact name of a route, such as `GET /cart/{id}`, and not `(other)`",
        )
    })
}

fn app(name: &str) -> Result<AppId, Problem> {
    AppId::new(name).map_err(|error| Problem::bad_parameter("app_id", error))
}

fn hours(from: Option<String>, to: Option<String>) -> Result<Range<Hour>, Problem> {
    let start = from.map_or(Ok(Hour(0)), |from| border("from", &from))?;
    let end = to.map_or(Ok(Hour(u32::MAX)), |to| border("to", &to))?;
    if start < end { Ok(start..end) } else { Err(Problem::bad_parameter("to", "must be after `from`")) }
}

/// A time within an hour is refused: rounding it either way would erase or keep what was not meant.
fn border(name: &'static str, text: &str) -> Result<Hour, Problem> {
    // With the epoch as the present, relative times are rejected. They would mean other hours when the request is retried.
    let printed = || TimeRange::parse_time(name, text, None, EventTime(0)).ok().filter(|time| time.0 > 0);
    let why = match Hour::parse_border(text).or_else(printed) {
        Some(time) if time.hour().start() == time => return Ok(time.hour()),
        Some(time) => format!("only whole hours can be erased: use {} or {}", time.hour(), time.hour().end().hour()),
        None => format!("{text:?} is not a time such as 2026-11-22, 2026-11-22T20 or 2026-11-22T20:00:00Z"),
    };
    Err(Problem::bad_parameter(name, why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_label_erases_nothing_and_the_audit_has_no_value() {
        for label in ["tenant:", ":acme", "tenant:(other)", "route", ""] {
            assert!(parse_series(None, Some(label)).is_err(), "{label}");
        }
        assert!(parse_series(Some("/"), Some("version:1")).is_err());
        let [all, one] = ["tenant", "tenant:acme"].map(|label| action(parse_label(label).ok().as_ref()));
        assert_eq!(all, r#"erase all values of label "tenant" of"#);
        assert!(one.starts_with("erase value sha256:") && !one.contains("acme"), "{one}");
    }
}
