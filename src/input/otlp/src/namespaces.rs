//! Notices when services of different namespaces count for one app. A `service.name` is unique only within its `service.namespace`.

use std::collections::BTreeMap;
use std::sync::Mutex;

/// Beyond this many apps, a node forgets what it has seen, and begins again.
pub const SERVICES_MAX: usize = 10_000;

/// A resource that has a namespace.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Service {
    /// The stored name, which is what the scope of a key applies to.
    pub app: String,
    /// Staging and production are often namespaces too, and the label already tells them apart.
    pub environment: String,
    pub namespace: String,
}

/// The namespace from which each app has last sent spans to this node.
#[derive(Debug, Default)]
pub struct Namespaces(Mutex<BTreeMap<(String, String), Seen>>);

#[derive(Debug)]
struct Seen {
    namespace: String,
    changes: u64,
}

impl Namespaces {
    /// Returns a warning if an app has come from another namespace than before. SDKs log each warning, so they become ever rarer.
    pub(crate) fn observe(&self, services: impl IntoIterator<Item = Service>) -> Option<String> {
        let mut warning = None;
        for Service { app, environment, namespace } in services {
            let mut all = self.0.lock().expect("nothing panics while it holds the lock");
            if all.len() >= SERVICES_MAX {
                all.clear();
            }
            let seen = all
                .entry((app.clone(), environment))
                .or_insert_with(|| Seen { namespace: namespace.clone(), changes: 0 });
            if seen.namespace == namespace {
                continue;
            }
            seen.changes += 1;
            if seen.changes.is_power_of_two() {
                warning = Some(format!(
                    "the services of the namespaces {:?} and {namespace:?} count as one app, {app:?}; to separate them, send the header \
                     Hourmark-App: {{service.namespace}}/{{service.name}}",
                    seen.namespace
                ));
            }
            seen.namespace = namespace;
        }
        warning
    }
}
