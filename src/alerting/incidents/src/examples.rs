//! Adds a failed or slow request to notifications. It is read at delivery, so that no message enters the metadata.

use futures::future::{BoxFuture, join_all};
use hourmark_detect::{Finding, Problem};
use hourmark_model::domain::{EventTime, Exemplar, ExemplarKind, Minute, Route};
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
    let status = [finding.latest, finding.peak].into_iter().find_map(|reading| reading?.status);
    for &kind in kinds {
        let selection = ExemplarSelection {
            app: finding.app.clone(),
            kind,
            period: period.clone(),
            route: finding.route.clone(),
            labels: Vec::new(),
            limit: CANDIDATES_MAX,
        };
        if let Some(best) = read(selection).await.iter().min_by_key(|found| preference(found.get(), kind, status)) {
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

/// Orders the candidates. A failure should have the `status` that the message names. Among those, the lowest rank is a uniform sample,
/// which most likely has the most frequent message.
fn preference(exemplar: Exemplar<'_>, kind: ExemplarKind, status: Option<u16>) -> impl Ord {
    let is_unusual = kind == ExemplarKind::Failed && status.is_some() && exemplar.outcome.status() != status;
    (is_unusual, exemplar.rank(kind))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{Outcome, ResponseTime, TraceId};

    #[test]
    fn the_quoted_failure_has_the_status_that_the_message_names() {
        let failure = |status: u16| Exemplar {
            time: EventTime(status.into()),
            response_time: ResponseTime(1),
            outcome: Outcome::new(Some(status.into()), None),
            trace_id: TraceId::NONE,
            message: "failed",
            labels: "",
        };
        for named in (500..505).map(Some) {
            let quoted = (500..505).min_by_key(|status| preference(failure(*status), ExemplarKind::Failed, named));
            assert_eq!(quoted, named);
        }
    }
}
