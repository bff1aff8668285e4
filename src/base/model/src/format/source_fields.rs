//! The keys in a source's `fields` that name no field.
//!
//! Released programs construct the definition and the request of a source, so neither type can get another member. Only this module knows
//! the keys of the [`Credentials`].

pub use cluster_base::Secret;
use std::collections::BTreeMap;

/// Describes the layout that was detected. A source without this key is older than detection, and reads only JSON objects.
pub const LAYOUT: &str = "layout";
/// The masked lines from which each node builds the layout. Without them, the named fields alone give it.
pub const LAYOUT_EXAMPLE: &str = "layout_example";

/// The URL of the schema registry.
pub const REGISTRY: &str = "schema_registry";

/// This and the name of a label are the key of the label's field.
pub const LABEL_PREFIX: &str = "label.";
/// A source has this key while it names apps by their environment.
pub const SPLIT_ENVIRONMENTS: &str = "split_environments";

/// The keys that the cluster sets by detection.
pub const DETECTED: [&str; 2] = [LAYOUT, LAYOUT_EXAMPLE];

/// The keys of the fields of [`Credentials`], in their order.
const CREDENTIAL_KEYS: [&str; 5] =
    ["schema_registry_ca", "schema_registry_user", "schema_registry_password", "kafka_cert", "kafka_cert_key"];

/// How a source authenticates itself and its registry. Like the brokers, these can change while the source keeps its offsets.
///
/// The type can be neither printed nor serialized, so that no response or log contains it by accident.
#[derive(Clone, Default)]
pub struct Credentials {
    /// The CA certificates of the schema registry, in PEM.
    pub registry_ca: Option<String>,
    /// The user name for the registry.
    pub registry_user: Option<String>,
    /// The password for the registry.
    pub registry_password: Option<Secret>,
    /// The client certificate for the brokers, in PEM.
    pub client_certificate: Option<String>,
    /// The private key of that certificate, in PEM.
    pub client_key: Option<Secret>,
}

impl Credentials {
    /// Reads the credentials among the fields of a source.
    pub fn of(fields: &BTreeMap<String, String>) -> Credentials {
        let [registry_ca, registry_user, registry_password, client_certificate, client_key] =
            CREDENTIAL_KEYS.map(|key| fields.get(key).cloned());
        let [registry_password, client_key] = [registry_password, client_key].map(|text| text.map(Secret::new));
        Credentials { registry_ca, registry_user, registry_password, client_certificate, client_key }
    }

    /// Replaces the credentials among the fields of a source.
    pub fn store_in(self, fields: &mut BTreeMap<String, String>) {
        let Credentials { registry_ca, registry_user, registry_password, client_certificate, client_key } = self;
        let revealed = |secret: Option<Secret>| secret.map(|secret| secret.reveal().to_owned());
        let values =
            [registry_ca, registry_user, revealed(registry_password), client_certificate, revealed(client_key)];
        for (key, value) in CREDENTIAL_KEYS.into_iter().zip(values) {
            fields.remove(key);
            fields.extend(value.map(|value| (key.to_owned(), value)));
        }
    }

    /// Returns what a backup may have. The fields are listed, so that a new field does not compile until it is sorted here.
    pub fn without_secrets(self) -> Credentials {
        let Credentials { registry_ca, registry_user, registry_password: _, client_certificate, client_key: _ } = self;
        Credentials { registry_ca, registry_user, registry_password: None, client_certificate, client_key: None }
    }
}

/// Returns whether a key says how to connect, and so has no effect on the events of a source.
pub fn is_connection_key(key: &str) -> bool {
    key == REGISTRY || CREDENTIAL_KEYS.contains(&key)
}

/// Returns the entries that responses and logs may show.
pub fn without_credentials(fields: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut shown = fields.clone();
    Credentials::default().store_in(&mut shown);
    shown
}
