//! Identifies a process, and decides whether its spans and its histograms can be told from those of other processes.

use crate::resource::Resource;
use crate::rules::Rules;
use xxhash_rust::xxh3::xxh3_64;

/// Stand for any instance of an app, and for one whose spans may have another name. No app has a control character.
const ANY: &str = "\u{1}";
const UNNAMED: &str = "\u{2}";

/// A process of an app.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    /// The name under which its events are stored.
    pub app: String,
    /// Its label `instance`.
    pub name: Option<String>,
}

/// An instance of a switched app that has sent a request histogram.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reporter {
    /// Who has sent it.
    pub instance: Instance,
    /// Whether its spans would have the same instance.
    pub is_named_like_spans: bool,
}

impl Instance {
    pub(crate) fn of(resource: &Resource<'_>, rules: &Rules) -> Instance {
        Instance { app: resource.stored_app(rules), name: resource.instance(rules).map(str::to_owned) }
    }

    /// Returns whether it has sent a request histogram. `is_known` accepts the [`Reporter::ids`] that have been seen.
    pub(crate) fn is_reporter(&self, is_known: impl Fn(u64) -> bool) -> bool {
        is_known(self.own_id())
    }

    /// Returns whether any request histogram may have the requests of its spans.
    pub(crate) fn may_be_reporter(&self, is_known: impl Fn(u64) -> bool) -> bool {
        is_known(self.own_id()) || is_known(self.id(if self.name.is_some() { UNNAMED } else { ANY }))
    }

    fn own_id(&self) -> u64 {
        self.id(&format!("\0{}", self.name.as_deref().unwrap_or_default()))
    }

    /// Nodes send these hashes to each other, so they must not change.
    fn id(&self, suffix: &str) -> u64 {
        xxh3_64([&self.app, suffix].concat().as_bytes())
    }
}

impl Reporter {
    pub(crate) fn of(instance: Instance, metric: &str) -> Reporter {
        // A Collector names a scraped target by its address, and can merge the instances of span metrics.
        let is_address = |name: &str| name.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        let is_of_sdk = metric.contains('.') && !metric.starts_with("traces.");
        let is_named_like_spans = is_of_sdk && instance.name.as_deref().is_some_and(|name| !is_address(name));
        Reporter { instance, is_named_like_spans }
    }

    /// Returns what a node remembers of it.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        let unnamed = (!self.is_named_like_spans).then(|| self.instance.id(UNNAMED));
        [self.instance.own_id(), self.instance.id(ANY)].into_iter().chain(unnamed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_missed_only_if_the_histograms_certainly_come_from_other_instances() {
        const SDK: &str = "http.server.request.duration";
        let instance = |app: &str, name: Option<&str>| Instance { app: app.to_owned(), name: name.map(str::to_owned) };
        for (of_spans, app, of_histogram, metric, is_reported) in [
            (Some("pod-1"), "shop", Some("pod-1"), SDK, true),
            (Some("pod-1"), "shop", Some("pod-2"), SDK, false),
            (Some("pod-1"), "mail", Some("pod-1"), SDK, false),
            (Some("pod-1"), "shop", None, SDK, true),
            (Some("pod-1"), "shop", Some("10.0.0.1:8000"), SDK, true),
            (Some("pod-1"), "shop", Some("target"), "http_request_duration_seconds", true),
            (None, "shop", Some("pod-2"), SDK, true),
            (None, "mail", None, SDK, false),
        ] {
            let ids = Vec::from_iter(Reporter::of(instance(app, of_histogram), metric).ids());
            let found = instance("shop", of_spans).may_be_reporter(|id| ids.contains(&id));
            assert_eq!(found, is_reported, "{of_spans:?} {app} {of_histogram:?}");
        }
    }
}
