//! Finds out whose points an export of metrics loses. Usually one replica of many has a wrong setting, so its instance matters.

use crate::histograms::{Flaw, Survey, survey};
use crate::protocol::Encoding;
use crate::resource::Resource;
use crate::rules::Rules;
use crate::span::Detail;
use crate::wire::{Fields, bytes_field};
use crate::{json, protobuf};
use hourmark_readers::spans::elements;
use hourmark_readers::spans::json::fields;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const REQUEST_RESOURCE_METRICS: u8 = 1;

/// Enough for a UUID or the name of a pod. Nodes remember an instance for each app.
const INSTANCE_BYTES_MAX: usize = 80;

/// A process whose points are rejected. Nodes send it to each other with postcard.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RejectedSender {
    /// Its label `instance`.
    pub instance: Option<String>,
    /// What is wrong with its points.
    pub flaw: Flaw,
}

/// Returns the first such process of each switched app. `whole` is the survey of `body`.
///
/// This costs nothing without a flawed point, and otherwise about as much as the survey.
pub fn rejected_senders(
    body: &[u8],
    encoding: Encoding,
    rules: &Rules,
    whole: &Survey,
) -> BTreeMap<String, RejectedSender> {
    let mut found = BTreeMap::new();
    let flawed: BTreeSet<&String> = flaws(whole).map(|(app, _)| app).collect();
    if flawed.is_empty() || !whole.has_switched_points() {
        return found;
    }
    for_each_resource(body, encoding, rules, &mut |resource, export| {
        let app = resource.stored_app(rules);
        if flawed.contains(&app)
            && !found.contains_key(&app)
            && let Ok(own) = survey(&export(), encoding, rules)
            && let Some((_, flaw)) = flaws(&own).next().filter(|_| own.has_switched_points())
        {
            let shorten = |name: &str| name[..name.floor_char_boundary(INSTANCE_BYTES_MAX)].to_owned();
            found.insert(app, RejectedSender { instance: resource.instance(rules).map(shorten), flaw });
        }
    });
    found
}

fn flaws(survey: &Survey) -> impl Iterator<Item = (&String, Flaw)> {
    survey.histogram_senders.iter().filter_map(|(app, flaw)| Some((app, (*flaw)?)))
}

/// Gets a resource, and a function that returns an export of only that resource.
type Visitor<'v> = dyn FnMut(&Resource<'_>, &dyn Fn() -> Vec<u8>) + 'v;

/// The survey has already rejected a body that is malformed.
fn for_each_resource(body: &[u8], encoding: Encoding, rules: &Rules, visit: &mut Visitor<'_>) {
    match encoding {
        Encoding::Protobuf => {
            let mut request = Fields(body);
            while let Ok(Some(metrics)) = request.find(REQUEST_RESOURCE_METRICS.into())
                && let Ok(resource) = protobuf::read_resource(metrics, rules, Detail::Requests)
            {
                visit(&resource, &|| bytes_field(REQUEST_RESOURCE_METRICS, metrics));
            }
        }
        Encoding::Json => {
            let [all] = fields(str::from_utf8(body).unwrap_or_default(), ["resourceMetrics"]);
            elements(all, &mut |metrics| {
                let resource = json::read_resource(fields(metrics, ["resource"])[0], rules);
                visit(&resource, &|| format!(r#"{{"resourceMetrics":[{metrics}]}}"#).into_bytes());
            });
        }
    }
}
