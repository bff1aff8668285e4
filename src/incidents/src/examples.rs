//! Adds a failed or slow request to notifications. It is read at delivery, so that no message enters the metadata.

use futures::future::{BoxFuture, join_all};
use hourmark_detect::{Finding, Problem};
use hourmark_model::domain::{EventTime, ExemplarKind, Minute, Route};
use hourmark_notify::{Event, Example, Notification};
use hourmark_scan::{ExemplarSelection, FoundExemplar};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// A page without an example is better than a late one.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Only the most severe incidents of a message get an example.
const EXAMPLES_MAX: usize = 10;

/// The example of a long incident is from its last minutes.
const RECENT_MINUTES: u32 = 15;
const CANDIDATES_MAX: usize = 100;

/// Reads exemplars. A read that fails finds none.
pub type ReadExemplars = Arc<dyn Fn(ExemplarSelection) -> BoxFuture<'static, Vec<FoundExemplar>> + Send + Sync>;

/// Gives the notifications of open incidents an example, if one is found in time.
pub async fn add(batch: &mut [Notification], read: &ReadExemplars, links: &[String], now: EventTime) {
    let mut open: Vec<_> = batch
        .iter_mut()
        .filter(|one| {
            one.incident.closure.is_none()
                && one.event != Event::Acknowledged
                && one.incident.finding.notice().is_none()
        })
        .collect();
    open.sort_by(|one, other| one.incident.finding.by_severity(&other.incident.finding));
    open.truncate(EXAMPLES_MAX);
    let mut reads = Vec::new();
    for Notification { incident, example, .. } in open {
        reads.push(async move { *example = find(&incident.finding, read, links, now).await });
    }
    let _ = timeout(READ_TIMEOUT, join_all(reads)).await;
}

async fn find(finding: &Finding, read: &ReadExemplars, links: &[String], now: EventTime) -> Option<Example> {
    let kinds: &[ExemplarKind] = match finding.problem {
        Problem::Failing => &[ExemplarKind::Failed],
        Problem::Slower => &[ExemplarKind::Slowest],
        Problem::Burning => &ExemplarKind::ALL,
        _ => &[],
    };
    let end = Minute::at(now).0 + 1;
    let period = finding.start.max(Minute(end.saturating_sub(RECENT_MINUTES)))..Minute(end);
    for &kind in kinds {
        let selection = ExemplarSelection {
            app: finding.app.clone(),
            kind,
            period: period.clone(),
            route: finding.route.clone(),
            label: None,
            limit: CANDIDATES_MAX,
        };
        // The failure with the lowest rank is a uniform sample, so it most likely has the most frequent message.
        if let Some(best) = read(selection).await.iter().min_by_key(|found| found.get().rank(kind)) {
            return Some(Example::new(
                finding.app.as_str(),
                best.route.as_ref().map_or("", Route::as_str),
                best.get(),
                links.iter(),
            ));
        }
    }
    None
}
