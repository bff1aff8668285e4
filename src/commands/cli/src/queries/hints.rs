//! Suggests what to type next when a query finds nothing. The work is bounded, and a hint is omitted if its lookup fails.

use super::client::QueryClient;
use super::flags::{Compare, Filter, Parameters, Selection, as_flags};
use super::notes;
use futures::future::{join, join_all};
use hourmark_console::output::times::Clock;
use hourmark_console::process::quoted;
use hourmark_model::domain::{Label, LabelName, LabelValue, Route};
use hourmark_query::response::AppResponse;
use hourmark_query::response::labels::{LabelValuesResponse, LabelsResponse};
use hourmark_query::response::overview::TopResponse;
use jiff::ToSpan as _;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long a hint may keep people from the failure that it belongs to.
const TIME_MAX: Duration = Duration::from_secs(3);

/// Pages of 1000 apps that are read for the newest events.
const PAGES_MAX: usize = 5;

const NEIGHBOURS_MAX: usize = 3;

/// Lines for an app that has no events in a range: when it has some, or which apps have names like it. Each begins with its line break.
pub async fn for_app(client: &QueryClient<'_>, name: &str, clock: &Clock) -> String {
    let hint = async {
        if let Some(AppResponse { first_hour, last_hour, .. }) = client.app(name).await.ok()? {
            let end = clock.at(&last_hour).saturating_add(1.hour()).timestamp().to_string();
            let (from, to) = (clock.minute(&first_hour), clock.minute(&end));
            return Some(format!("\nThe app has events in the hours from {from} to {to} {}.", clock.zone()));
        }
        let near = suggestion(name, &candidates(client, name).await);
        Some(near.unwrap_or_else(|| format!("\nTo list all apps:\n  {}", client.command("apps"))))
    };
    tokio::time::timeout(TIME_MAX, hint).await.ok().flatten().unwrap_or_default()
}

/// Like [`for_app`], for a query with a filter. If the app has events in the range, the lines say why none of them passed the filter.
pub async fn for_events(
    client: &QueryClient<'_>,
    app: &str,
    filter: &Filter,
    range: Parameters,
    clock: &Clock,
) -> String {
    if !filter.is_empty()
        && let Ok(Some(hint)) = tokio::time::timeout(TIME_MAX, for_filter(client, app, filter, range)).await
    {
        return hint;
    }
    for_app(client, app, clock).await
}

/// Returns `None` if the app has no events in the range at all.
async fn for_filter(client: &QueryClient<'_>, app: &str, filter: &Filter, mut range: Parameters) -> Option<String> {
    // Ranking the routes of all time would be slow.
    if range.iter().all(|(name, value)| *name == "tz" || value.is_none()) {
        range = vec![("from", Some(client.app(app).await.ok()??.last_hour))];
    }
    let ranking =
        [vec![("app_id", Some(app.to_owned())), ("group_by", Some("route".to_owned()))], range.clone()].concat();
    let size = vec![("by", Some("count".to_owned())), ("limit", Some("1000".to_owned()))];
    let found: TopResponse = client.get("top", [ranking.clone(), size].concat()).await.ok()?;
    if found.total?.numbers.outcome_count.is_none() && filter.outcome.is_some() {
        return Some("\nThe app's events have neither a status nor an error field.".to_owned());
    }
    for label in &filter.labels {
        if let Some(hint) = for_value(client, app, label, &range).await {
            return Some(hint);
        }
    }
    let mut route = String::new();
    Route::write_name("", filter.route.as_deref().unwrap_or_default(), &mut route);
    let names: BTreeSet<String> = found.routes.into_iter().flatten().map(|row| row.route).collect();
    if route.is_empty() || names.contains(&route) {
        return Some(String::new());
    }
    if names.is_empty() {
        return Some("\nThe app's events have no route field.".to_owned());
    }
    let near = suggestion(&route, &names).unwrap_or_default();
    let overflow =
        notes::overflow(found.overflowed, &Filter::default(), None).map(|note| format!("\n{note}")).unwrap_or_default();
    let command = client.command(&format!("top{}", as_flags(&ranking)));
    Some(format!("{near}{overflow}\nTo list the app's routes:\n  {command}"))
}

/// Returns `None` if the app has events with this label in the range.
async fn for_value(client: &QueryClient<'_>, app: &str, label: &Label, range: &Parameters) -> Option<String> {
    let name = label.name.as_str();
    let values = label_texts(client, app, Some(name), range).await?;
    if values.contains(label.value.as_str()) {
        return None;
    }
    if values.is_empty() {
        return Some(for_label(client, app, name, range).await);
    }
    let near = suggestion(label.value.as_str(), &values).unwrap_or_default();
    let overflow = notes::overflow(Some(values.contains(LabelValue::OTHER)), &Filter::default(), Some(name));
    let overflow = overflow.map(|note| format!("\n{note}")).unwrap_or_default();
    let command = client.command(&format!("labels {} {}{}", quoted(app), quoted(name), as_flags(range)));
    Some(format!("{near}{overflow}\nTo list the label's values:\n  {command}"))
}

/// Returns lines that help to find the right label, unless the app has the label `name` in the range. Each begins with its line break.
pub async fn for_label(client: &QueryClient<'_>, app: &str, name: &str, range: &Parameters) -> String {
    match tokio::time::timeout(TIME_MAX, label_texts(client, app, None, range)).await {
        Ok(Some(names)) if names.is_empty() => "\nThe app has no events with labels in this range.".to_owned(),
        Ok(Some(names)) if !names.contains(name) => {
            let near = suggestion(name, &names).unwrap_or_default();
            let command = client.command(&format!("labels {}{}", quoted(app), as_flags(range)));
            let limit =
                notes::label_limit(names.iter().map(String::as_str)).filter(|_| !LabelName::STANDARD.contains(&name));
            let limit = limit.map(|note| format!("\n{note}")).unwrap_or_default();
            format!("{near}{limit}\nTo list the app's labels:\n  {command}")
        }
        _ => String::new(),
    }
}

async fn label_texts(
    client: &QueryClient<'_>,
    app: &str,
    name: Option<&str>,
    range: &Parameters,
) -> Option<BTreeSet<String>> {
    if name.is_some() {
        let list: LabelValuesResponse = client.labels(app, name, range.clone()).await.ok()?;
        return Some(list.values.into_iter().map(|entry| entry.value).collect());
    }
    let list: LabelsResponse = client.labels(app, None, range.clone()).await.ok()?;
    Some(list.labels.into_iter().map(|entry| entry.name).collect())
}

/// Lines for a range in which no selected app has events: when the newest are, and the command `words` for that day, or week if it
/// compares weeks. Each begins with its line break.
pub async fn for_range(
    client: &QueryClient<'_>,
    selection: &Selection,
    clock: &Clock,
    compare: Option<Compare>,
    words: &str,
) -> String {
    let Ok(Some((newest, is_sure))) = tokio::time::timeout(TIME_MAX, newest(client, selection)).await else {
        return String::new();
    };
    let Some(hour) = newest else {
        return match (is_sure, selection.prefix.is_some() || selection.contains.is_some()) {
            (true, false) => {
                format!("\nThe cluster has no events yet. To send a file:\n  {}", client.command("send FILE"))
            }
            _ => format!("\nTo list all apps:\n  {}", client.command("apps")),
        };
    };
    let end = clock.at(&hour).date().saturating_add(1.day());
    let start = end.saturating_sub(if compare == Some(Compare::Week) { 7.days() } else { 1.day() });
    let range: Parameters = vec![("from", Some(start.to_string())), ("to", Some(end.to_string()))];
    let which = if is_sure { "The newest events are" } else { "There are events" };
    let command = client.command(&format!("{words}{}", as_flags(&range)));
    format!("\n{which} in the hour starting {} {}. To show them:\n  {command}", clock.minute(&hour), clock.zone())
}

/// The last hour of the selected apps, and whether all of them were looked at.
async fn newest(client: &QueryClient<'_>, selection: &Selection) -> Option<(Option<String>, bool)> {
    let (mut newest, mut cursor) = (None, None);
    let mut has_gaps = false;
    for _ in 0..PAGES_MAX {
        let page = client.apps(selection.prefix.as_deref(), cursor).await.ok()?;
        has_gaps |= !page.caveats.gaps.is_empty();
        let selected = page.apps.into_iter().filter(|app| selection.is_contained_in(&app.app_id));
        (newest, cursor) = (newest.max(selected.map(|app| app.last_hour).max()), page.next);
        if cursor.is_none() {
            break;
        }
    }
    Some((newest, cursor.is_none() && !has_gaps))
}

/// All apps if they are one page. Else also pages of those that begin as the name does, for a slip after that, and of those with events
/// in the last day that end as it does, for a slip before.
async fn candidates(client: &QueryClient<'_>, name: &str) -> BTreeSet<String> {
    let Ok(first) = client.apps(None, None).await else { return BTreeSet::new() };
    let mut names = BTreeSet::from_iter(first.apps.into_iter().map(|app| app.app_id));
    if first.next.is_none() {
        return names;
    }
    let letters = Vec::from_iter(name.chars());
    let all = letters.len();
    let lengths =
        BTreeSet::from([all - 1, all.saturating_sub(2), all.saturating_sub(3), all * 3 / 4, all / 2, all / 4, 1]);
    let beginnings = lengths.into_iter().filter(|length| *length > 0).map(|length| letters[..length].iter().collect());
    let beginnings: Vec<String> = beginnings.collect();
    let ending = [("by", "name"), ("limit", "1000"), ("last", "24h"), ("q", "1")];
    let ending = ending.into_iter().map(|(name, value)| (name, Some(value.to_owned())));
    let ending = ending.chain([("contains", Some(letters[all / 2..].iter().collect()))]).collect();
    // One that is slow must not cost the others' names.
    let pages = beginnings.iter().map(|prefix| tokio::time::timeout(TIME_MAX / 2, client.apps(Some(prefix), None)));
    let top = tokio::time::timeout(TIME_MAX / 2, client.get::<TopResponse>("top", ending));
    let (pages, top) = join(join_all(pages), top).await;
    names.extend(pages.into_iter().flatten().flatten().flat_map(|page| page.apps).map(|app| app.app_id));
    names.extend(top.into_iter().flatten().flat_map(|top| top.apps).map(|app| app.app_id));
    names
}

/// Returns the line that suggests the nearest names, if any are near.
fn suggestion(name: &str, candidates: &BTreeSet<String>) -> Option<String> {
    let near: Vec<_> = nearest(name, candidates).into_iter().map(quoted).collect();
    Some(match near.split_last()? {
        (only, []) => format!("\nDid you mean {only}?"),
        (last, others) => format!("\nDid you mean {} or {last}?", others.join(", ")),
    })
}

/// The names that are fewest slips away, one in three letters at most; or else those that have the name in them.
fn nearest<'a>(name: &str, candidates: &'a BTreeSet<String>) -> Vec<&'a str> {
    let name = name.to_lowercase();
    let length = name.chars().count();
    let slips_max = (length / 3).clamp(1, 4);
    let distance = |other: &str| {
        let other = other.to_lowercase();
        let slips = (other.chars().count().abs_diff(length) <= slips_max).then(|| strsim::osa_distance(&name, &other));
        slips.filter(|slips| *slips <= slips_max).or(other.contains(&name).then_some(slips_max + 1))
    };
    let harmless = candidates.iter().filter(|other| !other.contains(char::is_control));
    let near: BTreeSet<_> = harmless.filter_map(|other| Some((distance(other)?, other.as_str()))).collect();
    let best = near.first().map(|(distance, _)| *distance);
    near.into_iter()
        .filter(|(distance, _)| Some(*distance) == best)
        .take(NEIGHBOURS_MAX)
        .map(|(_, name)| name)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_names_are_told_and_no_far_ones() {
        let apps = ["cart", "checkout", "checkout-eu", "search", "shop/pay-1", "shop/pay-2"].map(str::to_owned).into();
        for (name, near) in [
            ("chekcout", &["checkout"][..]),
            ("CART", &["cart"]),
            ("xearch", &["search"]),
            ("pay", &["shop/pay-1", "shop/pay-2"]),
            ("billing", &[]),
        ] {
            assert_eq!(nearest(name, &apps), near, "{name}");
        }
    }
}
