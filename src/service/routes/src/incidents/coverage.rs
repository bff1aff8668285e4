//! `/v1/notifications/uncovered`: finds the apps whose incidents would reach nobody.

use super::Shared;
use axum::Json;
use hourmark_admin_api::UncoveredApps;
use hourmark_auth::{Permission, Scope};
use hourmark_query::request::{APPS_MAX, Consistency};
use hourmark_query_routes::replies::TIMED_OUT;
use hourmark_query_routes::respond::to_problem;
use hourmark_scan::AppSelection;
use hourmark_server::api::{Access, Endpoint, Incoming, Reply, Tag, Verb, boxed};
use hourmark_server::http::Problem;

/// The description of [`UncoveredApps`] states this number.
const NAMED_MAX: usize = 100;

pub(super) const ROUTES: &[Endpoint<Shared>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/notifications/uncovered",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Incidents,
    id: "uncovered_apps",
    summary: "Lists the apps with recent events that no receiver covers.",
    description: "It needs only a key that can read, and lists that key's apps. Mutes and `min_severity` are \
                  ignored.",
    parameters: &[],
    payload: None,
    replies: &[Reply::json::<UncoveredApps>(200, "The apps"), TIMED_OUT],
    handler: |state, request| boxed(uncovered_apps(state, request.into())),
}];

async fn uncovered_apps(
    Shared { incidents, query, .. }: Shared,
    Incoming { caller, .. }: Incoming,
) -> Result<Json<UncoveredApps>, Problem> {
    let state = incidents.state();
    let mut uncovered =
        UncoveredApps { receivers: state.notified_recipients().count() as u64, ..UncoveredApps::default() };
    let scope = caller.0.scope().cloned().unwrap_or_else(Scope::all);
    let previous_hour = incidents.now().hour().0.saturating_sub(1);
    let mut selection = AppSelection { prefix: String::new(), after: None, apps_max: APPS_MAX };
    loop {
        let read = query.apps_within(&scope, &selection, &Consistency::Linearizable).await;
        let (page, _) = read.map_err(|error| to_problem(&error))?;
        selection.after = page.apps.last().filter(|_| page.has_more).map(|last| last.app.to_string());
        let state = state.clone();
        let find = move || {
            let active =
                page.apps.into_iter().filter(|found| found.last.0 >= previous_hour).map(|found| found.app.to_string());
            Vec::from_iter(active.filter(|app| !state.notified_recipients().any(|recipient| recipient.covers(app))))
        };
        let found = query.compute(find).await;
        uncovered.count += found.len() as u64;
        uncovered.apps.extend(found);
        uncovered.apps.truncate(NAMED_MAX);
        if selection.after.is_none() {
            return Ok(Json(uncovered));
        }
    }
}
