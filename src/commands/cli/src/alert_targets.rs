//! Warns about objectives, receivers and mutes that match nothing, or that a change would disconnect. They all select stored names.

use crate::confirm::counted;
use crate::queries::client::with_query;
use crate::queries::flags::{Parameters, describe_apps};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hourmark_admin_api::{Mute, NewReceiver, ObjectiveDefinition, ObjectiveList, ReceiverList, UncoveredApps};
use hourmark_client::{Client, Error};
use hourmark_console::process::tell;
use hourmark_detect::NOTICE_APP;
use hourmark_model::domain::{RouteKind, RouteTemplates};
use hourmark_query::response::labels::LabelValuesResponse;
use hourmark_query::response::overview::TopResponse;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::time::Duration;

/// A cluster can have thousands of targets, and each needs a query.
const QUERIES_AT_ONCE: usize = 4;

/// How many apps a warning names.
const NAMED_MAX: usize = 20;

/// A warning must not hold up a command for long, for example a mute during an outage.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The events that an objective, a receiver or a mute selects.
pub struct Target {
    /// Such as `the objective of app "cart"`.
    description: String,
    app: Option<String>,
    prefix: Option<String>,
    route: Option<String>,
    environment: Option<String>,
}

impl Target {
    pub fn of_objective(objective: &ObjectiveDefinition) -> Target {
        let ObjectiveDefinition { app_id, prefix, route, environment, .. } = objective.clone();
        let target = Target::new("the objective of", app_id, prefix);
        let place = route.as_ref().map(|route| format!(" (route {route})")).unwrap_or_default();
        let place = place + &environment.as_ref().map(|name| format!(" in {name}")).unwrap_or_default();
        Target { description: target.description + &place, route, environment, ..target }
    }

    /// Returns one for each of a receiver's `apps`, or one for its prefix if it has no such list.
    pub fn of_receiver(name: &str, prefix: &str, apps: &[String]) -> Vec<Target> {
        let what = format!("receiver {name} for");
        let of_pattern = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => Target::new(&what, None, Some(prefix.to_owned())),
            None => Target::new(&what, Some(pattern.clone()), None),
        };
        match apps {
            [] => vec![Target::new(&what, None, Some(prefix.to_owned()))],
            _ => apps.iter().map(of_pattern).collect(),
        }
    }

    pub fn of_new_receiver(receiver: &NewReceiver) -> Vec<Target> {
        let NewReceiver { name, prefix, apps, .. } = receiver;
        Target::of_receiver(name, prefix.as_deref().unwrap_or_default(), apps.as_deref().unwrap_or_default())
    }

    pub fn of_mute(mute: &Mute) -> Target {
        let target = Target::new("the mute of", mute.app_id.clone(), mute.prefix.clone());
        let place = mute.route.as_ref().map(|route| format!(" (route {route})")).unwrap_or_default();
        Target { description: target.description + &place, route: mute.route.clone(), ..target }
    }

    pub fn all_of(list: &ReceiverList) -> impl Iterator<Item = Target> {
        let receivers = list.receivers.iter().flat_map(|one| Target::of_receiver(&one.name, &one.prefix, &one.apps));
        receivers.chain(list.mutes.iter().map(Target::of_mute))
    }

    fn new(what: &str, app: Option<String>, prefix: Option<String>) -> Target {
        Target {
            description: format!("{what} {}", describe_apps(app.as_deref(), prefix.as_deref())),
            app,
            prefix,
            route: None,
            environment: None,
        }
    }

    /// Returns the name of its app, or its prefix.
    fn text(&self) -> &str {
        self.app.as_deref().or(self.prefix.as_deref()).unwrap_or_default()
    }

    async fn query<T: DeserializeOwned>(
        &self,
        client: &Client,
        path: &str,
        mut parameters: Parameters,
    ) -> Result<T, Error> {
        parameters.extend([("app_id", self.app.clone()), ("prefix", self.prefix.clone())]);
        client.ask(&with_query(path, parameters), QUERY_TIMEOUT).await
    }

    async fn is_unmatched(&self, client: &Client) -> Result<bool, Error> {
        if [&self.route, &self.environment].into_iter().flatten().any(|name| name == ObjectiveDefinition::HIDDEN_NAME) {
            return Ok(false);
        }
        if let Some(environment) = &self.environment
            && !self.environments(client, "1h").await?.contains(environment)
        {
            return Ok(true);
        }
        if self.route.is_none() && ["", NOTICE_APP].contains(&self.text()) {
            return Ok(false);
        }
        let parameters =
            vec![("route", self.route.clone()), ("last", Some("1h".to_owned())), ("limit", Some("1".to_owned()))];
        Ok(self.query::<TopResponse>(client, "/v1/top", parameters).await?.app_count == 0)
    }

    async fn environments(&self, client: &Client, last: &str) -> Result<Vec<String>, Error> {
        let parameters = vec![("name", Some("environment".to_owned())), ("last", Some(last.to_owned()))];
        let response: LabelValuesResponse = self.query(client, "/v1/labels/values", parameters).await?;
        Ok(response.values.into_iter().map(|entry| entry.value).collect())
    }

    /// Returns whether it would lose events like those of the last day if environments were split, or no longer split.
    async fn is_disconnected(&self, client: &Client, is_split: bool) -> Result<bool, Error> {
        Ok(self.environments(client, "24h").await?.iter().any(|environment| {
            let start = format!("{environment}/");
            let matches_split_names =
                self.text().starts_with(&start) || (self.app.is_none() && start.starts_with(self.text()));
            matches_split_names != is_split
        }))
    }
}

/// Warns about each target that has had no events in the last hour.
pub async fn warn_of_unmatched(client: &Client, targets: impl IntoIterator<Item = Target>) {
    match select(targets, async |target| target.is_unmatched(client).await).await {
        Ok(found) => {
            found.iter().for_each(|target| tell(format_args!("warning: {target} matches no events of the last hour")))
        }
        Err(error) => tell(format_args!("warning: cannot check for matching events: {error}")),
    }
}

/// Warns about the apps with recent events whose incidents reach none of the receivers.
pub async fn warn_of_uncovered(client: &Client) {
    match list(client, "/v1/notifications/uncovered").await {
        Ok(UncoveredApps { mut apps, count: count @ 1.., receivers: 1.. }) => {
            apps.truncate(NAMED_MAX);
            let more = if count > apps.len() as u64 { ", …" } else { "" };
            tell(format_args!(
                "warning: no receiver covers {} with traffic: {}{more}",
                counted(count, "app"),
                apps.join(", ")
            ));
        }
        Ok(_) => {}
        Err(error) => tell(format_args!("warning: cannot check which apps have no receiver: {error}")),
    }
}

/// Warns about each target that a change of `--split-environments` disconnects. Returns whether there may be any.
pub async fn warn_of_split(client: &Client, is_split: bool) -> bool {
    let find = async {
        let objectives: ObjectiveList = list(client, "/v1/objectives").await?;
        let receivers: ReceiverList = list(client, "/v1/receivers").await?;
        let all = objectives
            .objectives
            .iter()
            .map(|status| Target::of_objective(&status.definition))
            .chain(Target::all_of(&receivers));
        select(all.filter(|target| !target.text().is_empty()), async |target| {
            target.is_disconnected(client, is_split).await
        })
        .await
    };
    let warnings = match find.await {
        Ok(found) => found
            .iter()
            .map(|target| format!("{target} will not match the new app names; set it again for them"))
            .collect(),
        Err(error) => vec![format!("cannot check which objectives, receivers and mutes will stop matching: {error}")],
    };
    warnings.iter().for_each(|warning| tell(format_args!("warning: {warning}")));
    !warnings.is_empty()
}

/// Warns about each objective whose route a change of the templates has renamed.
pub async fn warn_of_renamed(client: &Client, before: BTreeSet<String>, after: BTreeSet<String>) {
    let check = async {
        let list: ObjectiveList = list(client, "/v1/objectives").await.map_err(|error| error.to_string())?;
        let templates = [RouteTemplates::new(before)?, RouteTemplates::new(after)?];
        for target in list.objectives.iter().map(|status| Target::of_objective(&status.definition)) {
            if let Some(name) = target.route.as_deref().and_then(|route| renamed(route, &templates)) {
                let objective = target.description;
                tell(format_args!(
                    "warning: {objective} may no longer match, because its paths now get a name such as {name}"
                ));
            }
        }
        Ok::<(), String>(())
    };
    if let Err(error) = check.await {
        tell(format_args!("warning: cannot check which objectives have stopped matching: {error}"));
    }
}

/// Returns the name that a path of a route gets from the second templates, if that is a new name and not the route's own.
fn renamed(route: &str, templates: &[RouteTemplates; 2]) -> Option<String> {
    let segments: Vec<&str> =
        route.split('/').map(|segment| if segment.starts_with('{') { "12345" } else { segment }).collect();
    let path = segments.join("/");
    let (method, path) = path.split_once(' ').unwrap_or(("", &path));
    let [before, after] = templates.each_ref().map(|templates| {
        let mut name = String::new();
        templates.write_name(RouteKind::Raw, method, path, &mut name);
        name
    });
    (after != before && after != route).then_some(after)
}

/// Returns the descriptions of the targets that pass a test.
async fn select(
    targets: impl IntoIterator<Item = Target>,
    test: impl AsyncFn(&Target) -> Result<bool, Error>,
) -> Result<Vec<String>, Error> {
    let test = &test;
    let tests = stream::iter(targets)
        .map(|target| async move { Ok::<_, Error>(test(&target).await?.then_some(target.description)) });
    let results: Vec<Option<String>> = tests.buffered(QUERIES_AT_ONCE).try_collect().await?;
    Ok(results.into_iter().flatten().collect())
}

/// A node that is older than a list has an empty one.
async fn list<T: Default + DeserializeOwned>(client: &Client, path: &str) -> Result<T, Error> {
    match client.ask(path, QUERY_TIMEOUT).await {
        Err(Error::Refused(response)) if response.code == "not_found" => Ok(T::default()),
        result => result,
    }
}
