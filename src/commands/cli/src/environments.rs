//! The flag `--split-environments`, and the steps that follow a change of that setting.

use crate::queries::client::with_query;
use hourmark_admin_api::{SourceChange, SourceState, SourceStatus, SourcesResponse};
use hourmark_client::{Client, Error, Method};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_model::format::source_fields;
use hourmark_query::response::labels::{LabelValuesResponse, LabelsResponse};
use hourmark_query::response::overview::TopResponse;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

/// A node that does not know the new setting yet leaves a source as it is. It usually learns of it within one pause.
const ATTEMPTS_MAX: usize = 10;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

/// Parses the value of the flag.
pub fn on_or_off(text: &str) -> Result<bool, &'static str> {
    match text {
        "on" => Ok(true),
        "off" => Ok(false),
        _ => Err("expected on or off"),
    }
}

/// Reads the setting from a list of labels, because a key for some apps cannot read `/v1/settings`. The prefix keeps the list empty.
pub async fn is_split(client: &Client, timeout: Duration) -> Result<bool, Error> {
    match client.ask::<LabelsResponse>("/v1/labels?prefix=~", timeout).await {
        Ok(list) => Ok(list.split_environments),
        // The node is older than the setting.
        Err(Error::Refused(response)) if response.code == "not_found" => Ok(false),
        Err(error) => Err(error),
    }
}

/// Suggests the setting if an app has had both of the two busiest environments in the last hour. A failed query suggests nothing.
pub async fn suggestion(client: &Client, timeout: Duration) -> Option<String> {
    let path = |path: &str, name: &'static str, value: String| {
        with_query(path, vec![(name, Some(value)), ("last", Some("1h".to_owned())), ("limit", Some("1000".to_owned()))])
    };
    let list: LabelValuesResponse =
        client.ask(&path("/v1/labels/values", "name", "environment".to_owned()), timeout).await.ok()?;
    let mut values = (!list.split_environments).then_some(list.values)?;
    values.sort_by_key(|entry| Reverse(entry.count));
    let [first, second] = values.first_chunk()?.each_ref().map(|entry| &entry.value);
    let apps = async |environment: &str| {
        let top: TopResponse =
            client.ask(&path("/v1/top", "label", format!("environment:{environment}")), timeout).await.ok()?;
        Some(BTreeSet::from_iter(top.apps.into_iter().map(|app| app.app_id)))
    };
    let of_first = apps(first).await?;
    let of_second = apps(second).await?;
    Some(format!(
        "note: the numbers of app {:?} mix the environments {first:?} and {second:?}; to keep them apart, run `hourmark settings \
         --split-environments on`, which names new data ENVIRONMENT/APP\n",
        of_first.intersection(&of_second).next()?
    ))
}

/// Says what a value of the setting means.
pub fn explain(is_split: bool) -> String {
    let name = if is_split { "ENVIRONMENT/APP" } else { "APP, not ENVIRONMENT/APP" };
    format!(
        "With this setting, new events with the label environment count for {name}. Stored events keep their apps. \
         The old names are not reported as silent.\n\
         The scopes and quotas of keys, the limit of apps and retention rules apply to the new names; \
         check `hourmark key list`.\n\
         Apps that count from histograms must be switched again under their new names; check `hourmark otlp list`."
    )
}

/// Makes the running sources adopt the setting, and says what to run for the others.
pub async fn update_sources(client: &Client, is_split: bool, timeout: Duration) -> Outcome {
    let mut outcome = Ok(());
    for SourceStatus { name, state, .. } in outdated(client, is_split, timeout).await? {
        let advice = format!("source {name} keeps its app names until you run `hourmark source resume {name}`");
        if matches!(state, SourceState::Paused | SourceState::Stopped) {
            tell(advice);
        } else if let Err(failure) = update(client, &name, is_split, timeout).await {
            tell(format_args!("{advice}: {}", failure.message));
            outcome = Err(Failure::new(Exit::Failed, "the setting has changed, but not for all sources"));
        } else {
            tell(format_args!("source {name} continues at its offsets with the new app names"));
        }
    }
    outcome
}

async fn update(client: &Client, name: &str, is_split: bool, timeout: Duration) -> Outcome {
    for _ in 0..ATTEMPTS_MAX {
        let _: SourceChange = client.change(Method::Post, &format!("/v1/sources/{name}/resume"), timeout).await?;
        tokio::time::sleep(ATTEMPT_PAUSE).await;
        if outdated(client, is_split, timeout).await?.iter().all(|source| source.name != name) {
            return Ok(());
        }
    }
    Err(Failure::new(Exit::Failed, "the node does not have the new setting yet"))
}

/// Returns the sources whose naming differs from the setting.
async fn outdated(client: &Client, is_split: bool, timeout: Duration) -> Result<Vec<SourceStatus>, Failure> {
    let mut all: SourcesResponse = client.ask("/v1/sources", timeout).await?;
    all.sources.retain(|source| source.fields.contains_key(source_fields::SPLIT_ENVIRONMENTS) != is_split);
    Ok(all.sources.into_iter().map(|source| source.status).collect())
}
