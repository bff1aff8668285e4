//! In the end every acked event is counted exactly once, an unknown one at most once, and nothing else is counted.
//!
//! Source: docs/start/guarantees.md, "An ack" and "Exactly once". Every node is asked.

use super::exact::exact;
use super::fresh_reads::fresh_marked;
use super::quantiles::quantiles_bounded;
use super::violation::Violation;
use crate::client::Client;
use crate::oracle::{
    ANNOTATED_PREFIX, COPY_PREFIX, ERASED_PREFIX, FORGOTTEN_PREFIX, JANITOR_PREFIX, Key, LOSSY_PREFIX, Ledger,
    METERED_PREFIX, Markers, OUTAGE_PREFIX, REPLAYED_PREFIX, SCRAPED_PREFIX, SHARED_PREFIX, TEAM_PREFIX, TRACED_PREFIX,
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Compares everything that a node answers with the ledger. Returns how many acked events are missing: always 0 unless
/// `may_miss`, for runs in which entries are quarantined.
pub async fn counted_once(client: &Client, host: &str, ledger: &Ledger, may_miss: bool) -> Result<u64, Violation> {
    let mut found = BTreeMap::new();
    let others = [
        TEAM_PREFIX,
        ANNOTATED_PREFIX,
        REPLAYED_PREFIX,
        TRACED_PREFIX,
        LOSSY_PREFIX,
        METERED_PREFIX,
        SCRAPED_PREFIX,
        ERASED_PREFIX,
        COPY_PREFIX,
        OUTAGE_PREFIX,
        FORGOTTEN_PREFIX,
        JANITOR_PREFIX,
    ];
    let is_in_ledger = |app: &String| !others.iter().any(|prefix| app.starts_with(*prefix));
    for app in apps(client, host).await?.into_iter().filter(is_in_ledger) {
        if !ledger.apps().contains(app.as_str()) {
            return Err(Violation::new(
                "nothing-unsent",
                format!("{host} has events for app {app}, which no client sent"),
            ));
        }
        for hour in client.settled_hours(host, &app).await.map_err(unanswered)? {
            found.insert((app.clone(), hour.hour), hour);
        }
    }
    let mut missing = 0;
    for (key, account) in &ledger.shared {
        let place = place(host, key);
        let answer = found.remove(key);
        let count = answer.as_ref().map_or(0, |answer| answer.count);
        if may_miss && count < account.acked.count {
            missing += account.acked.count - count;
            continue;
        }
        match answer {
            None if account.acked.count == 0 => {}
            None => {
                let detail = format!("{place}: {} acknowledged events are missing", account.acked.count);
                return Err(Violation::new("counted-once", detail));
            }
            Some(answer) => {
                if answer.count != account.acked.count {
                    let detail = format!(
                        "{place}: count is {}, but {} events were acknowledged",
                        answer.count, account.acked.count
                    );
                    return Err(Violation::new("counted-once", detail));
                }
                exact(&place, &answer, &account.acked)?;
                let mut sorted = account.values.clone();
                sorted.sort_unstable();
                quantiles_bounded(&place, &answer, &sorted)?;
            }
        }
    }
    if !may_miss {
        ranges_merge(client, host, ledger).await?;
    }
    for (key, markers) in &ledger.markers {
        let answer = found.remove(key);
        let before = if may_miss { &Markers::default() } else { markers };
        fresh_marked(&place(host, key), answer.as_ref(), before, markers)?;
    }
    match found.first_key_value() {
        Some((key, _)) => {
            Err(Violation::new("nothing-unsent", format!("{} has events that no client sent", place(host, key))))
        }
        None => Ok(missing),
    }
}

/// The summary of all hours of an app equals the sum of the hours, and so does its row among all apps.
async fn ranges_merge(client: &Client, host: &str, ledger: &Ledger) -> Result<(), Violation> {
    let apps: BTreeSet<&str> = ledger.shared.keys().map(|(app, _)| app.as_str()).collect();
    let top = client.settled_top(host).await.map_err(unanswered)?;
    for app in apps {
        let mut whole = ledger.whole(app);
        if whole.values.is_empty() {
            continue;
        }
        let place = format!("{host}, {app}, all hours");
        let answer = client.settled_summary(host, app).await.map_err(unanswered)?;
        exact(&place, &answer.whole, &whole.acked)?;
        let hours = ledger.hours_acked(app);
        if answer.hours != hours {
            let detail = format!("{place}: {} hours have events, expected {hours}", answer.hours);
            return Err(Violation::new("exact-numbers", detail));
        }
        whole.values.sort_unstable();
        quantiles_bounded(&place, &answer.whole, &whole.values)?;
        if app.starts_with(SHARED_PREFIX) {
            let place = format!("{host}, {app} in the ranking");
            let row = top.apps.get(app).ok_or_else(|| Violation::new("counted-once", format!("{place} is missing")))?;
            exact(&place, row, &whole.acked)?;
            quantiles_bounded(&place, row, &whole.values)?;
        }
    }
    Ok(())
}

/// All apps that a node lists.
async fn apps(client: &Client, host: &str) -> Result<Vec<String>, Violation> {
    let (mut apps, mut cursor) = (Vec::new(), String::new());
    loop {
        let path = format!("/v1/apps?limit=500{cursor}");
        let answer = client.settled(host, &path).await.map_err(unanswered)?;
        let page = answer["apps"].as_array().map(Vec::as_slice).unwrap_or_default();
        apps.extend(page.iter().filter_map(|app| app["app_id"].as_str()).map(str::to_owned));
        match &answer["next"] {
            Value::String(next) => cursor = format!("&cursor={next}"),
            _ => return Ok(apps),
        }
    }
}

fn place(host: &str, (app, hour): &Key) -> String {
    format!("{host}, {app} {}", crate::answer::hour_text(*hour))
}

fn unanswered(error: String) -> Violation {
    Violation::new("serves-again", error)
}
