//! The `fields` of a source: its field mapping, and its credentials.
//!
//! Stored definitions and requests have both in one map. Only the serialization in this module knows the keys of the [`Credentials`].

pub use cluster_base::Secret;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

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

/// How a source reads its records, and how it authenticates itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, String>", into = "BTreeMap<String, String>")]
pub struct SourceFields {
    /// The field mapping, by the parameter names of `POST /v1/events` and the keys of this module. Responses and logs may show it.
    pub mapping: BTreeMap<String, String>,
    /// What they must not show.
    pub credentials: Credentials,
}

/// How a source authenticates itself and its registry. Like the brokers, these can change while the source keeps its offsets.
///
/// Its `Debug` shows no member.
#[derive(Clone, Default, PartialEq, Eq)]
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
    /// Returns what a backup may have. The fields are listed, so that a new field does not compile until it is sorted here.
    pub fn without_secrets(self) -> Credentials {
        let Credentials { registry_ca, registry_user, registry_password: _, client_certificate, client_key: _ } = self;
        Credentials { registry_ca, registry_user, registry_password: None, client_certificate, client_key: None }
    }

    /// Returns the name that a request has for each credential that is set, and the number of its characters.
    pub fn lengths(&self) -> impl Iterator<Item = (&'static str, usize)> {
        self.revealed().map(|(key, value)| (key, value.chars().count()))
    }

    fn revealed(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let Credentials { registry_ca, registry_user, registry_password, client_certificate, client_key } = self;
        let values = [
            registry_ca.as_deref(),
            registry_user.as_deref(),
            registry_password.as_ref().map(Secret::reveal),
            client_certificate.as_deref(),
            client_key.as_ref().map(Secret::reveal),
        ];
        CREDENTIAL_KEYS.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?)))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl From<BTreeMap<String, String>> for SourceFields {
    fn from(mut mapping: BTreeMap<String, String>) -> SourceFields {
        let [registry_ca, registry_user, registry_password, client_certificate, client_key] =
            CREDENTIAL_KEYS.map(|key| mapping.remove(key));
        let [registry_password, client_key] = [registry_password, client_key].map(|text| text.map(Secret::new));
        let credentials = Credentials { registry_ca, registry_user, registry_password, client_certificate, client_key };
        SourceFields { mapping, credentials }
    }
}

impl From<SourceFields> for BTreeMap<String, String> {
    fn from(SourceFields { mut mapping, credentials }: SourceFields) -> BTreeMap<String, String> {
        mapping.extend(credentials.revealed().map(|(key, value)| (key.to_owned(), value.to_owned())));
        mapping
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_serialized_among_the_fields_under_keys_that_never_change() {
        let map = BTreeMap::from([
            ("app", "service"),
            ("kafka_cert", "certificate"),
            ("kafka_cert_key", "key"),
            ("schema_registry_ca", "ca"),
            ("schema_registry_password", "password"),
            ("schema_registry_user", "user"),
            ("unit", "s"),
        ]);
        let fields = SourceFields {
            mapping: [("app".into(), "service".into()), ("unit".into(), "s".into())].into(),
            credentials: Credentials {
                registry_ca: Some("ca".into()),
                registry_user: Some("user".into()),
                registry_password: Some(Secret::new("password")),
                client_certificate: Some("certificate".into()),
                client_key: Some(Secret::new("key")),
            },
        };
        let bytes = postcard::to_vec(&map).unwrap();
        assert_eq!(postcard::to_vec(&fields).unwrap(), bytes);
        assert_eq!(postcard::from_bytes(&bytes), Ok(fields));
    }
}
