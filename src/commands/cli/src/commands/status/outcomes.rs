//! Finds the apps whose errors cannot be seen, because none of their recent requests has an outcome.
//!
//! The outcome of an event is optional, so this is a note, and no warning of the cluster.

use hourmark_client::Client;
use serde::Deserialize;
use std::time::Duration;

/// Unlike a ranking, an export has all apps.
const PATH: &str = "/v1/export?format=ndjson&last=5m&q=0.5";

/// A fleet may send no outcomes at all.
const NAMED_APPS_MAX: usize = 10;

#[derive(Deserialize)]
struct Row {
    app_id: String,
    outcome_count: Option<u64>,
}

/// Returns the apps by name; `None` if the cluster does not tell.
pub async fn fetch(client: &Client, timeout: Duration) -> Option<Vec<String>> {
    let mut download = client.download(PATH, timeout).await.ok()?;
    let mut body = Vec::new();
    while let Some(part) = download.next().await.ok()? {
        body.extend_from_slice(&part);
    }
    let rows: Vec<Row> = serde_json::Deserializer::from_slice(&body).into_iter().collect::<Result<_, _>>().ok()?;
    let mut apps = Vec::from_iter(rows.into_iter().filter(|row| row.outcome_count.is_none()).map(|row| row.app_id));
    apps.sort_unstable();
    Some(apps)
}

/// Returns a note that begins with its line break, if there are any such apps.
pub fn note(apps: &[String]) -> Option<String> {
    let named = Vec::from_iter(apps.iter().take(NAMED_APPS_MAX).map(|app| format!("{app:?}"))).join(", ");
    let more = match apps.len().saturating_sub(NAMED_APPS_MAX) {
        0 => String::new(),
        count => format!(" and {count} more (see -o json)"),
    };
    (!apps.is_empty()).then(|| {
        format!(
            "\nnote: the errors of {named}{more} cannot be seen and open no incident, because no request of the last 5 minutes has \
             an outcome; send `status` or `error` with each event, or add a label `status` to the request histogram"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_note_names_only_the_first_apps() {
        let apps = Vec::from_iter((0..1000).map(|number| format!("app-{number}")));
        assert!(note(&apps).unwrap().contains(r#""app-9" and 990 more"#));
        assert!(note(&apps[..1]).unwrap().contains(r#"the errors of "app-0" cannot be seen"#));
        assert_eq!(note(&[]), None);
    }
}
