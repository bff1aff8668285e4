//! Holds the events of a request against the scope and the quotas of its key, and against the cluster's limit of apps.

use super::request::Request;
use hourmark_auth::{Denied, KnownApps, RequestQuota};
use hourmark_model::domain::{is_companion, owner_of};
use hourmark_model::format::Batch;
use hourmark_readers::Rejections;

/// Counts the request if it may be stored. It is refused as a whole, so that a retry with another key has the same events.
pub async fn check(
    request: &Request,
    events: u64,
    allowance: &RequestQuota,
    known: Option<&KnownApps>,
) -> Result<(), Denied> {
    check_apps(|| apps(request), events, allowance, known).await
}

/// Like [`check`] for a request that has these apps.
pub async fn check_apps<'a, Apps: Iterator<Item = &'a str>>(
    apps: impl Fn() -> Apps,
    events: u64,
    allowance: &RequestQuota,
    known: Option<&KnownApps>,
) -> Result<(), Denied> {
    check_scope_of(apps(), allowance)?;
    allowance.count_events(events)?;
    let Some(known) = known else { return Ok(()) };
    let unknown = known.unknown(apps().filter(|app| !is_companion(app)));
    if unknown.is_empty() {
        return Ok(());
    }
    // Boxed, because it is large and few requests have new apps.
    Box::pin(known.admit(unknown, allowance)).await.inspect_err(|_| allowance.refund_events(events))
}

/// Checks only that the key is for all of its apps.
pub fn check_scope(request: &Request, allowance: &RequestQuota) -> Result<(), Denied> {
    check_scope_of(apps(request), allowance)
}

fn check_scope_of<'a>(mut apps: impl Iterator<Item = &'a str>, allowance: &RequestQuota) -> Result<(), Denied> {
    allowance.scope().map_or(Ok(()), |_| apps.try_for_each(|app| allowance.check_app(owner_of(app))))
}

/// Counts refused lines of apps outside the scope without their names: a key must not blame others in the metrics.
pub fn unname_others(rejections: &mut Rejections, allowance: &RequestQuota) {
    let Some(scope) = allowance.scope() else { return };
    for ((app, reason), count) in std::mem::take(&mut rejections.tallies) {
        *rejections.tallies.entry((if scope.has(&app) { app } else { String::new() }, reason)).or_default() += count;
    }
}

fn apps(request: &Request) -> impl Iterator<Item = &str> {
    request.partitions.iter().flat_map(|part| Batch::apps_of_own(&part.batch))
}
