//! The labels of series, and what they say about the service that has the requests.

use std::sync::Arc;

/// The labels that name an app, the preferred one first.
pub const APP: &[&str] = &["app_kubernetes_io_name", "app", "application", "service", "job"];

/// The attribute of an OpenTelemetry resource that has its version.
pub const VERSION: &str = "service.version";

/// Attributes of an OpenTelemetry resource, each with the labels that give it.
const RESOURCE: [(&str, &[&str]); 4] = [
    ("service.instance.id", &["pod", "instance"]),
    (VERSION, &["app_kubernetes_io_version", "service_version", "version"]),
    ("deployment.environment.name", &["environment", "env", "namespace", "kubernetes_namespace"]),
    ("cloud.region", &["region"]),
];

/// Prometheus puts this before the name of a service's label if the target has a label of that name.
const RENAMED_PREFIX: &str = "exported_";

/// Names and values, sorted by name. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels(Arc<[(String, String)]>);

impl Labels {
    /// `pairs` must be sorted by name.
    pub fn new<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Labels {
        Labels(pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns an empty text for a missing label, as Prometheus does.
    pub fn get(&self, name: &str) -> &str {
        self.pairs().find(|(own, _)| *own == name).map_or("", |(_, value)| value)
    }

    /// Returns the labels of a series that are not those of its target.
    pub fn without(&self, target: &Labels) -> Labels {
        Labels::new(self.pairs().filter(|(name, value)| target.get(name) != *value))
    }

    /// Returns the labels of a series with the names that its service has given them.
    pub fn as_exposed(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs().map(|(name, value)| (name.strip_prefix(RENAMED_PREFIX).unwrap_or(name), value))
    }
}

/// Returns whether a query can name a label. Prometheus 2 has no syntax for any other name.
pub fn is_plain(name: &str) -> bool {
    name.bytes().all(|letter| letter.is_ascii_alphanumeric() || letter == b'_')
}

/// Returns the resource that has exposed a series with the labels `own`. It also has the target's labels, from which `otlp_labels` can
/// select.
pub fn resource<'a>(target: &'a Labels, own: &'a Labels, app_label: Option<&str>) -> Vec<(&'a str, &'a str)> {
    let value_of = |name: &&str| own.as_exposed().chain(target.pairs()).find(|(other, _)| other == name);
    let first_of = |names: &[&str]| Some(names.iter().find_map(value_of)?.1);
    // The usual names still apply to the targets that lack the chosen label.
    let app = first_of(app_label.as_slice()).or_else(|| first_of(APP));
    let standard = RESOURCE.iter().filter_map(|(key, names)| Some((*key, first_of(names)?)));
    target.pairs().chain(standard).chain(app.map(|app| ("service.name", app))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_of_the_service_come_before_those_of_its_target() {
        let target = Labels::new([("instance", "10.0.0.1:80"), ("job", "pods"), ("pod", "cart-1"), ("team", "shop")]);
        let value = |own: &[(&str, &str)], app_label, key| {
            let own = Labels::new(own.iter().copied());
            resource(&target, &own, app_label).iter().find(|(name, _)| *name == key).map(|(_, value)| value.to_string())
        };
        assert_eq!(value(&[], None, "service.name").unwrap(), "pods");
        assert_eq!(value(&[("application", "cart")], None, "service.name").unwrap(), "cart");
        assert_eq!(value(&[("exported_job", "cart")], None, "service.name").unwrap(), "cart");
        assert_eq!(value(&[("application", "cart")], Some("team"), "service.name").unwrap(), "shop");
        assert_eq!(value(&[], Some("missing"), "service.name").unwrap(), "pods");
        assert_eq!(value(&[], None, "service.instance.id").unwrap(), "cart-1");
        assert_eq!(value(&[], None, "service.version"), None);
    }
}
