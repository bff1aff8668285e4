//! `GET /v1/attention`: lists the apps that need attention.

use super::parameters::{AFTER, APP_ID, CONTAINS, IF_NONE_MATCH, PREFIX, consistency};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use super::series::apps;
use axum::response::Response;
use hourmark_attention::{APPS_MAX, Attention, AttentionResponse};
use hourmark_auth::Permission;
use hourmark_model::domain::Hour;
use hourmark_query::Query;
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Tag, Verb, boxed};
use std::time::Duration;
use tokio::time::timeout;

/// How long a list waits to learn whether its apps have quarantined events or lost requests. Leaders respond in milliseconds.
const LACKS_CHECK_MAX: Duration = Duration::from_secs(1);

const APPS_DEFAULT: usize = 20;

const AT: Parameter = Parameter::text(
    "at",
    "Return the list as it was at this time. Accepts RFC 3339, `YYYY-MM-DDThh:mm`, or a relative time such as \
     `-1h`.\n\
     A time in the future is replaced by now.",
)
.example("2026-11-22T20:30");
const TZ: Parameter =
    Parameter::text("tz", "The time zone of `at`, if that has no offset. Default: `UTC`.").example("Europe/Paris");
const LIMIT: Parameter =
    Parameter::int32("limit", "The number of apps to return.").between(1, APPS_MAX).by_default(APPS_DEFAULT);
const CONSISTENCY: Parameter = Parameter::one_of::<ConsistencyName>(
    "consistency",
    "The read consistency of a check: `linearizable` (default) or `local`.",
);

pub(super) const ROUTES: &[Endpoint<(Query, Attention)>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/attention",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "attention",
    summary: "Lists the apps that need attention.",
    description: "The list has the open incidents, and problems that are not recorded yet. The last minutes of \
                  each app are compared with its\n\
                  earlier ones, and with the same time on earlier days. In a large cluster, the list comes from \
                  the latest round of checks, unless the\n\
                  request has `at`, `consistency` or `after`.",
    parameters: &[PREFIX, CONTAINS, APP_ID, AT, TZ, LIMIT, CONSISTENCY, AFTER, IF_NONE_MATCH],
    payload: None,
    replies: &[cacheable::<AttentionResponse>("The apps that need attention"), NOT_MODIFIED, BAD_PARAMETER, TIMED_OUT],
    handler: |state, request| boxed(attention(state, request.into())),
}];

async fn attention(
    (query, attention): (Query, Attention),
    Incoming { caller, parameters, headers, .. }: Incoming,
) -> Response {
    let attention = attention.with_query(query.clone());
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let now = query.conditions().now();
        let at = TimeRange::parse_time("at", given.get(&AT).unwrap_or("now"), given.owned(&TZ), now)?.min(now);
        let limit = given.count(&LIMIT)?;
        let consistency = consistency(&query, &given)?;
        let is_of_one_app = given.has(&APP_ID);
        let apps = apps(&caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?;
        let complete = |list| {
            let mut list = attention.with_records(list, &apps, caller.0.scope(), at);
            let is_all_clear = is_of_one_app && list.problems().is_empty();
            list.caveats.gaps.extend(OutOfScope::Problems.gap(caller.0.scope()).filter(|_| !is_all_clear));
            exchange.encoding.write(&list)
        };
        if !given.has(&AT)
            && !given.has(&CONSISTENCY)
            && !given.has(&AFTER)
            && let Some(mut list) = attention.latest(&apps, caller.0.scope(), limit).await
        {
            // The list names the partitions that do not respond, so it is sent whether or not this check succeeds.
            let hours = Hour(now.hour().0.saturating_sub(1))..Hour(now.hour().0 + 1);
            let check = async {
                query.check_quarantine(apps.clone(), hours, &consistency).await?;
                list.add_losses(&query, &apps, at, &consistency).await
            };
            let _ = timeout(LACKS_CHECK_MAX, check).await;
            return exchange.respond(complete(list), None::<&Vec<AsOf>>);
        }
        let (mut list, as_of) = attention
            .check(apps.clone(), caller.0.scope(), at, limit, &consistency)
            .await
            .map_err(|error| to_problem(&error))?;
        // The list has just named the partitions that do not respond, and the minutes that are missing.
        let _ = timeout(LACKS_CHECK_MAX, list.add_losses(&query, &apps, at, &consistency)).await;
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(complete(list), as_of.as_ref())
    };
    exchange.finish(response.await)
}
