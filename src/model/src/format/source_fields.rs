//! The keys in a source's `fields` that name no field. They need [`super::LEVEL_0_5`].
//!
//! Released programs construct the definition and the request of a source, so neither type can get another member.

use std::collections::BTreeMap;

/// Describes the layout that was detected. A source without this key is older than detection, and reads only JSON objects.
pub const LAYOUT: &str = "layout";
/// The masked lines from which each node builds the layout. Without them, the named fields alone give it.
pub const LAYOUT_EXAMPLE: &str = "layout_example";

/// The URL of the schema registry.
pub const REGISTRY: &str = "schema_registry";
/// Its CA certificates, in PEM.
pub const REGISTRY_CA: &str = "schema_registry_ca";
/// The user name for it.
pub const REGISTRY_USER: &str = "schema_registry_user";
/// The password for it.
pub const REGISTRY_PASSWORD: &str = "schema_registry_password";
/// The client certificate for the brokers, in PEM.
pub const CLIENT_CERTIFICATE: &str = "kafka_cert";
/// Its private key, in PEM.
pub const CLIENT_KEY: &str = "kafka_cert_key";

/// The keys that the cluster sets by detection.
pub const DETECTED: [&str; 2] = [LAYOUT, LAYOUT_EXAMPLE];
/// The keys that say how to connect. Like the brokers, they can change while a source keeps its offsets.
pub const CONNECTION: [&str; 6] =
    [REGISTRY, REGISTRY_CA, REGISTRY_USER, REGISTRY_PASSWORD, CLIENT_CERTIFICATE, CLIENT_KEY];
/// The keys that a backup leaves out.
pub const SECRETS: [&str; 2] = [REGISTRY_PASSWORD, CLIENT_KEY];

/// Returns the entries that responses and logs may show.
pub fn without_credentials(fields: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut shown = fields.clone();
    shown.retain(|key, _| key == REGISTRY || !CONNECTION.contains(&key.as_str()));
    shown
}
