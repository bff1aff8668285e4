//! Writes a cluster's state as a file for `hourmark apply`. No response has a secret, so the file names a variable for each.

use hourmark_admin_api::{LinkList, ObjectiveList, ReceiverKind, ReceiverList, ReceiverStatus, TemplatesResponse};
use hourmark_client::Client;
use hourmark_console::connection::DEFAULT_TIMEOUT;
use hourmark_console::escape::needs_escape;
use hourmark_console::failure::Failure;
use std::collections::BTreeSet;
use toml::{Table, Value};

/// A PagerDuty receiver at this host needs no URL.
const PAGERDUTY_HOST: &str = "events.pagerduty.com";

pub async fn text(client: &Client) -> Result<String, Failure> {
    let TemplatesResponse { templates, .. } = client.ask("/v1/templates", DEFAULT_TIMEOUT).await?;
    let ReceiverList { receivers, .. } = client.ask("/v1/receivers", DEFAULT_TIMEOUT).await?;
    let ObjectiveList { objectives, .. } = client.ask("/v1/objectives", DEFAULT_TIMEOUT).await?;
    let LinkList { links } = client.ask("/v1/links", DEFAULT_TIMEOUT).await?;
    let mut text = "templates = [\n".to_owned();
    text.extend(templates.into_iter().map(|template| format!("  {},\n", written(&template.into()))));
    text += "]\n";
    let mut variables = BTreeSet::new();
    text.extend(receivers.into_iter().map(|one| receiver(one, &mut variables)));
    for one in objectives.into_iter().map(|status| status.definition) {
        let fields = [
            ("app_id", one.app_id.map(Value::from)),
            ("prefix", one.prefix.map(Value::from)),
            ("route", one.route.map(Value::from)),
            ("environment", one.environment.map(Value::from)),
            ("objective", Some(one.objective.into())),
            ("below_ms", one.below_ms.map(Value::from)),
            ("service_hours", one.service_hours.and_then(|hours| Value::try_from(hours).ok())),
        ];
        text += &table("objectives", &fields);
    }
    text.extend(
        links
            .into_iter()
            .map(|link| table("links", &[("name", Some(link.name.into())), ("url", Some(link.url.into()))])),
    );
    Ok(text)
}

fn receiver(one: ReceiverStatus, variables: &mut BTreeSet<String>) -> String {
    let mut stem = format!("RECEIVER_{}", one.name.to_uppercase().replace(['-', '.'], "_"));
    // `on-call` and `on_call` must not share a secret.
    while !variables.insert(stem.clone()) {
        stem.push('_');
    }
    let variable = |suffix: &str| Table::from_iter([("env".to_owned(), format!("{stem}_{suffix}").into())]).into();
    let has_url = one.kind != ReceiverKind::PagerDuty || one.host != PAGERDUTY_HOST;
    let has_secret = matches!(one.kind, ReceiverKind::Webhook | ReceiverKind::PagerDuty);
    let fields = [
        ("name", Some(one.name.into())),
        ("kind", Some(one.kind.to_string().into())),
        ("url", has_url.then(|| variable("URL"))),
        ("secret", has_secret.then(|| variable("SECRET"))),
        ("from", one.from.map(Value::from)),
        ("to", (!one.to.is_empty()).then(|| one.to.into())),
        ("prefix", (!one.prefix.is_empty() && one.apps.is_empty()).then(|| one.prefix.into())),
        ("apps", (!one.apps.is_empty()).then(|| one.apps.into())),
        ("min_severity", (!one.min_severity.is_lowest()).then(|| one.min_severity.to_string().into())),
        ("remind_every", one.remind_every.map(Value::from)),
        ("exemplars", one.exemplars.then(|| true.into())),
        ("dashboard_url", one.dashboard_url.map(Value::from)),
    ];
    table("receivers", &fields)
}

/// Unlike the serializer, this keeps the table of a secret on one line.
fn table(list: &str, fields: &[(&str, Option<Value>)]) -> String {
    let lines: String =
        fields.iter().filter_map(|(name, value)| Some(format!("{name} = {}\n", written(value.as_ref()?)))).collect();
    format!("\n[[{list}]]\n{lines}")
}

/// Writes a value so that no character in it can control a terminal. The serializer leaves most of those as they are.
fn written(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(written).collect::<Vec<_>>().join(", ")),
        Value::String(text) if text.contains(needs_escape) => {
            let escape = |character: char| match needs_escape(character) || matches!(character, '"' | '\\') {
                true => format!("\\u{:04X}", u32::from(character)),
                false => character.to_string(),
            };
            format!("\"{}\"", text.chars().map(escape).collect::<String>())
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_read_back() {
        let value = Value::from(vec!["a\u{9b}2J", "\u{202e}\"\\'", "plain"]);
        let line = format!("names = {}", written(&value));
        assert!(!line.contains(needs_escape), "{line}");
        assert_eq!(line.parse::<Table>().unwrap()["names"], value);
    }
}
