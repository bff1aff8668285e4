//! Fetches schemas by the API of Confluent's Schema Registry, which Redpanda, Karapace and Apicurio offer too.
//!
//! Errors contain neither credentials nor the registry's own text.

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::environment::Environment;
use hourmark_kafka::consumer::SchemaRegistry;
use hourmark_kafka::values::Schema;
use hourmark_model::format::source_fields::{REGISTRY, REGISTRY_CA, REGISTRY_PASSWORD, REGISTRY_USER};
use hourmark_notify::address;
use hourmark_notify::http::{Client, Request};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// Registries store a schema in one Kafka record, which has at most 1 MB by default.
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// It leaves `source add` the time to report it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The decoder holds a decimal in 96 bits.
const DECIMAL_DIGITS_MAX: u64 = 28;

/// Reaches registries over the network of this environment.
pub struct HttpRegistry(pub Environment);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Registered {
    schema: String,
    /// Registries leave it out for Avro.
    schema_type: Option<String>,
}

/// Checks the URL of a source's registry, if it has one. The error does not repeat the URL.
pub fn check(fields: &BTreeMap<String, String>) -> Result<(), String> {
    let Some(text) = fields.get(REGISTRY) else { return Ok(()) };
    let url = address::parse(text).map_err(|why| format!("invalid {REGISTRY}: {why}"))?;
    // The URL is shown, and is kept in backups.
    if !url.username().is_empty() || url.password().is_some() || url.query().is_some() || url.fragment().is_some() {
        return Err(format!(
            "{REGISTRY} must have no login and no query; use --schema-registry-user and --schema-registry-password-file"
        ));
    }
    Ok(())
}

#[async_trait]
impl SchemaRegistry for HttpRegistry {
    async fn schema(&self, fields: &BTreeMap<String, String>, id: u32) -> Result<Schema, String> {
        let text = |key: &str| fields.get(key).map_or("", String::as_str);
        // With this format, the registry includes the schemas that this one refers to.
        let url =
            address::parse(&format!("{}/schemas/ids/{id}?format=resolved", text(REGISTRY).trim_end_matches('/')))?;
        let login =
            fields.get(REGISTRY_USER).map(|user| STANDARD.encode(format!("{user}:{}", text(REGISTRY_PASSWORD))));
        let request = Request {
            headers: Vec::from_iter(login.map(|login| ("authorization", format!("Basic {login}")))),
            json: None,
        };
        let client = Client::with_limits(&self.0, fields.get(REGISTRY_CA).cloned(), RESPONSE_BYTES_MAX, TIMEOUT);
        let response = client.send(&url, request, TIMEOUT).await.map_err(|why| {
            let advice = if url.scheme() == "https" { "; pass a private CA with --schema-registry-ca" } else { "" };
            format!("cannot reach the schema registry: {why}{advice}")
        })?;
        match response.status().as_u16() {
            200 => self.0.tasks.blocking(move || parse(response.body())).await,
            401 | 403 => Err(
                "the schema registry rejected the login; run `hourmark source add` with --schema-registry-user and \
                              --schema-registry-password-file"
                    .to_owned(),
            ),
            404 => Err(format!(
                "the schema registry has no schema {id}; check that --schema-registry is the one of the producers"
            )),
            status => Err(format!("the schema registry responded with status {status}")),
        }
    }
}

fn parse(body: &[u8]) -> Result<Schema, String> {
    let Registered { schema, schema_type } = serde_json::from_slice(body)
        .map_err(|_| "the response is not that of a schema registry, or exceeds 4 MiB; check --schema-registry")?;
    match schema_type.as_deref() {
        Some("JSON") => Ok(Schema::Json),
        Some("PROTOBUF") => Ok(Schema::Protobuf),
        _ => {
            let invalid = "the schema is not valid Avro, or refers to others that the registry does not resolve";
            let mut schema = serde_json::from_str(&schema).map_err(|_| invalid)?;
            drop_wide_decimals(&mut schema);
            Ok(Schema::Avro(schema.to_string().parse().map_err(|_| invalid)?))
        }
    }
}

/// Turns the decimals that the decoder cannot hold into plain bytes. An unused price would otherwise get its whole record rejected.
fn drop_wide_decimals(schema: &mut Value) {
    match schema {
        Value::Array(items) => items.iter_mut().for_each(drop_wide_decimals),
        Value::Object(members) => {
            if members.get("precision").and_then(Value::as_u64) > Some(DECIMAL_DIGITS_MAX) {
                members.remove("logicalType");
            }
            members.values_mut().for_each(drop_wide_decimals);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_with_credentials_is_rejected_without_repeating_them() {
        let checked = |url: &str| check(&[(REGISTRY.to_owned(), url.to_owned())].into());
        assert_eq!(checked("https://localhost:8081/apis/ccompat/v7/"), Ok(()));
        for url in ["http://alice:hunter2@localhost", "http://localhost?token=hunter2", "alice:hunter2@localhost"] {
            assert!(!checked(url).unwrap_err().contains("hunter2"));
        }
    }

    #[test]
    fn only_a_decimal_that_the_decoder_cannot_hold_becomes_bytes() {
        for (precision, is_decimal) in [(28, true), (38, false)] {
            let price =
                serde_json::json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": 18});
            let schema =
                serde_json::json!({"type": "record", "name": "R", "fields": [{"name": "a", "type": ["null", price]}]});
            let parsed = parse(serde_json::json!({"schema": schema.to_string()}).to_string().as_bytes());
            let Ok(Schema::Avro(parsed)) = parsed else { panic!("{parsed:?}") };
            assert_eq!(parsed.json().contains("decimal"), is_decimal);
        }
    }

    #[test]
    fn a_schema_without_a_type_is_avro() {
        assert!(matches!(parse(br#"{"schema":"\"long\""}"#), Ok(Schema::Avro(_))));
        assert!(matches!(parse(br#"{"schema":"syntax","schemaType":"PROTOBUF"}"#), Ok(Schema::Protobuf)));
        assert!(parse(b"<html>").is_err() && parse(br#"{"schema":"\"Other\""}"#).is_err());
    }
}
