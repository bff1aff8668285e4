//! Finds out which services an export of metrics comes from. The metrics themselves are not decoded.

use crate::namespaces::SERVICES_MAX;
use crate::protocol::Encoding;
use crate::rules::Rules;
use crate::{json, protobuf};
use std::collections::BTreeSet;

/// Returns the apps that the spans of an export's services would count for. Resources without a service, such as hosts, are left out.
pub fn senders_of_metrics(body: &[u8], encoding: Encoding, rules: &Rules) -> BTreeSet<String> {
    let for_each_resource = match encoding {
        Encoding::Protobuf => protobuf::for_each_metrics_resource,
        Encoding::Json => json::for_each_metrics_resource,
    };
    let mut apps = BTreeSet::new();
    for_each_resource(body, rules, &mut |resource| {
        if apps.len() < SERVICES_MAX {
            apps.extend(resource.named_app(rules));
        }
    });
    apps
}
